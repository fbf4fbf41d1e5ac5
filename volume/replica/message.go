package replica

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store"
)

// Kind says which of its fields a Message uses.
type Kind byte

// The kinds of messages between two copies of one volume. Hello, Batch, Piece, Compact,
// FinishCompaction and AbortCompaction go from the primary to a follower, the
// others back.
const (
	KindHello   Kind = 1 + iota // Stream, Entry, From, To, Epochs, End, Committed, Timed, AsksRoom, Yields
	KindWelcome                 // Stream, End, Checksum, Leaving, TakesPieces
	KindRefusal                 // Stream, Code, Reason, Entry (the newest known, if any), End; with CodeMore also Common, Committed
	KindBatch                   // Stream, Seq, Offset, Bytes, Committed
	KindAck                     // Stream, Seq, Durable, Synced if the Hello was Timed, Room if it AsksRoom

	KindCompact          // Stream, Attempt, Compaction, Committed
	KindFinishCompaction // Stream, Attempt, End (of the log, all committed)
	KindAbortCompaction  // Stream, Attempt
	KindBuilt            // Stream, Attempt
	KindReady            // Stream, Attempt, End and Checksum (of the new .dat)
	KindCompactionFailed // Stream, Attempt, Reason

	KindLeaving // Stream
	KindPiece   // Stream, Piece; only to a follower that TakesPieces
)

var kindNames = map[Kind]string{
	KindHello: "hello", KindWelcome: "welcome", KindRefusal: "refusal", KindBatch: "batch", KindAck: "ack",
	KindCompact: "compact", KindFinishCompaction: "finish compaction", KindAbortCompaction: "abort compaction",
	KindBuilt: "built", KindReady: "ready", KindCompactionFailed: "compaction failed", KindLeaving: "leaving", KindPiece: "piece",
}

func (k Kind) String() string {
	if name, ok := kindNames[k]; ok {
		return name
	}
	return fmt.Sprintf("message of kind %d", byte(k))
}

// Code says why a follower refuses a Hello.
type Code string

// The codes of a Refusal.
const (
	CodeStale     Code = "stale"      // it knows a newer entry, which it sends along when it can
	CodeBusy      Code = "busy"       // it is changing its files; try again
	CodeWrongCopy Code = "wrong_copy" // the copy addressed is not, or no longer, the one here
	CodeDiverged  Code = "diverged"   // it cannot match the primary's log without truncating bytes that it knows are committed
	CodeBehind    Code = "behind"     // it counts as in sync and yet lacks what is committed; it may catch up as a joining copy
	CodeAhead     Code = "ahead"      // it has more bytes of this very epoch than the Hello says the primary has
	CodeFailed    Code = "failed"     // its log accepts no more writes (rule R5)
	CodeMore      Code = "more"       // it has bytes past the common end that are committed, or may be (rule R25)
)

// Message is sent between two copies of a volume. Stream identifies the stream that
// it belongs to. The primary picks a new stream id for every Hello, and never uses
// one twice.
type Message struct {
	Kind   Kind   `json:"-"`
	Stream uint64 `json:"stream"`

	Entry  volume.Entry        `json:"entry,omitzero"`
	From   volume.Holder       `json:"from,omitzero"`
	To     volume.Holder       `json:"to,omitzero"`
	Epochs []volume.EpochStart `json:"epochs,omitempty"`
	End    int64               `json:"end,omitempty"` // bytes of .dat: of the primary (Hello), or of the follower, all durable (Welcome)

	Checksum uint32 `json:"checksum,omitempty"` // of .dat[0:End)
	Code     Code   `json:"code,omitempty"`
	Reason   string `json:"reason,omitempty"`
	Leaving  bool   `json:"leaving,omitempty"`   // this copy is about to be stopped as planned
	Timed    bool   `json:"timed,omitempty"`     // the primary traces, and wants to know how long the follower's fsyncs take; older versions never set it
	AsksRoom bool   `json:"asks_room,omitempty"` // the primary wants to know the follower's room; older versions never set it
	Yields   bool   `json:"yields,omitempty"`    // the primary hands over to a copy in sync that is merely longer (rule R25)
	Common   int64  `json:"common,omitempty"`    // where the logs of both copies part

	TakesPieces bool         `json:"takes_pieces,omitempty"` // older versions never set it
	Piece       *store.Piece `json:"piece,omitempty"`        // whose bytes the next batches carry (rule R32)

	Attempt    uint64            `json:"attempt,omitempty"` // at a compaction; counted by the primary within its epoch
	Compaction volume.Compaction `json:"compaction,omitzero"`

	Seq       uint64 `json:"-"` // rises with every Batch; in an Ack the highest one processed
	Offset    int64  `json:"-"` // of Bytes in .dat
	Bytes     []byte `json:"-"` // of the log, split anywhere; none in a barrier, heartbeat or notice
	Committed int64  `json:"committed,omitempty"`
	Durable   int64  `json:"-"` // fsynced by the follower

	Synced time.Duration `json:"-"` // how long that fsync took; 0 if it is not known
	Room   volume.Room   `json:"-"` // of the follower, after Durable; never Taken

	memory *needle.Frame // in which Bytes lie; nil if they are few
}

// Memory implements peercall.Pooled.
func (m *Message) Memory() **needle.Frame { return &m.memory }

// The binary forms, big-endian: a Batch is kind, stream, seq, offset,
// committed, then Bytes; an Ack is kind, stream, seq, durable, and synced unless it
// is 0; with a limited room it has synced, and the room now and soon. All other kinds are the kind followed by JSON.
const (
	batchHeader   = 1 + 4*8
	ackLength     = 1 + 3*8
	longAckLength = ackLength + 3*8
)

// Frame returns the bytes to send as a header and a payload. The payload is
// m.Bytes itself, not a copy.
func (m *Message) Frame() (header, payload []byte) {
	be := binary.BigEndian
	switch m.Kind {
	case KindBatch:
		b := append(make([]byte, 0, batchHeader), byte(m.Kind))
		b = be.AppendUint64(b, m.Stream)
		b = be.AppendUint64(b, m.Seq)
		b = be.AppendUint64(b, uint64(m.Offset))
		return be.AppendUint64(b, uint64(m.Committed)), m.Bytes
	case KindAck:
		b := append(make([]byte, 0, longAckLength), byte(m.Kind))
		b = be.AppendUint64(b, m.Stream)
		b = be.AppendUint64(b, m.Seq)
		b = be.AppendUint64(b, uint64(m.Durable))
		if m.Synced > 0 || m.Room.Limited { // the optional fields are known by their position, so Room needs Synced before it
			b = be.AppendUint64(b, uint64(m.Synced))
		}
		if m.Room.Limited {
			b = be.AppendUint64(b, uint64(m.Room.Now))
			b = be.AppendUint64(b, uint64(m.Room.Soon))
		}
		return b, nil
	}
	text, err := json.Marshal(m)
	if err != nil {
		panic(fmt.Sprintf("replica: cannot encode a message: %v", err))
	}
	return append([]byte{byte(m.Kind)}, text...), nil
}

// Unframe reads what Frame wrote, header and payload joined. b belongs to the
// message from then on. Errors are volume.ErrBadRequest.
func (m *Message) Unframe(b []byte) error {
	bad := func(why string) error {
		return fmt.Errorf("%w: message between copies: %s", volume.ErrBadRequest, why)
	}
	if len(b) == 0 {
		return bad("empty")
	}
	field := func(i int) uint64 { return binary.BigEndian.Uint64(b[1+8*i:]) } // the 8-byte fields follow the kind
	switch kind := Kind(b[0]); kind {
	case KindBatch:
		if len(b) < batchHeader {
			return bad("short batch")
		}
		*m = Message{Kind: kind, Stream: field(0), Seq: field(1), Offset: int64(field(2)), Committed: int64(field(3)), Bytes: b[batchHeader:]}
	case KindAck: // it may end after Durable, after Synced, or after Room
		if len(b) != ackLength && len(b) != ackLength+8 && len(b) != longAckLength {
			return bad("acknowledgement has the wrong length")
		}
		*m = Message{Kind: kind, Stream: field(0), Seq: field(1), Durable: int64(field(2))}
		if len(b) > ackLength {
			m.Synced = time.Duration(field(3))
		}
		if len(b) == longAckLength {
			m.Room = volume.Room{Limited: true, Now: int64(field(4)), Soon: int64(field(5))}
		}
	case KindHello, KindWelcome, KindRefusal, KindCompact, KindFinishCompaction, KindAbortCompaction, KindBuilt, KindReady, KindCompactionFailed, KindLeaving, KindPiece:
		*m = Message{}
		if err := json.Unmarshal(b[1:], m); err != nil {
			return fmt.Errorf("%w: message between copies: %w", volume.ErrBadRequest, err)
		}
		m.Kind = kind
	default:
		return bad(fmt.Sprintf("unknown kind %d", kind))
	}
	if m.Offset < 0 || m.Committed < 0 || m.Durable < 0 || m.Synced < 0 || m.Room.Now < 0 || m.Room.Soon < 0 || m.End < 0 || m.Common < 0 || m.Compaction.At < 0 {
		return bad("negative offset")
	}
	return nil
}
