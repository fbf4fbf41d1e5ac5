// Package volumepeer connects the volume roles of different daemons. Service serves a
// server.Server over gRPC, and Client calls it.
//
// There are twelve methods. Replicate is the stream between two copies of one volume, opened by the
// primary. Write forwards a write or deletion to the primary, Store many small new files, and
// Delete many deletions. Confirm, Has and Verify ask a copy what it has, and Fetch reads one of its
// records. Foreign reads SeaweedFS's files, to adopt them. Coded queries and reads the shards of a
// volume that SeaweedFS erasure-coded; Part does the same for a volume in shards of weedd.
// Progress asks why another call takes long. The long payloads of Replicate and Write take a bypass where there is one.
//
// Every call has a deadline for the first sign of life, because a process in trouble keeps its
// sockets open. A server sends its headers before it does anything else, and Write sends its body
// only after they have arrived. So a write that fails before that was certainly not done. After
// that, calls report their progress to the caller's context (package progress). A request whose
// caller has given up is dropped.
package volumepeer

import (
	"encoding/binary"
	"encoding/json"
	"fmt"

	"weedd/volume"
	"weedd/volume/base/bypass"
	"weedd/volume/base/peercall"
	"weedd/volume/needle"
	"weedd/volume/replica"
	"weedd/volume/server/holders"
)

// service is the name of the gRPC service.
const service = "weedd.Volume"

const (
	methodConfirm peercall.Method[confirmRequest, confirmResponse]                   = service + "/Confirm"
	methodHas     peercall.Method[hasRequest, struct{}]                              = service + "/Has"
	methodCoded   peercall.Method[holders.ForeignShardRequest, foreignShardResponse] = service + "/Coded"
	methodPart    peercall.Method[holders.ShardRequest, shardResponse]               = service + "/Part"

	streamReplicate peercall.Stream[linkMessage, replica.Message]                = service + "/Replicate"
	streamWrite     peercall.Stream[writeFrame, writeResponse]                   = service + "/Write"
	streamDelete    peercall.Stream[deletions, deletionOutcomes]                 = service + "/Delete"
	streamStore     peercall.Stream[newFile, newFileResponse]                    = service + "/Store"
	streamProgress  peercall.Stream[struct{}, progressResponse]                  = service + "/Progress"
	streamVerify    peercall.Stream[holders.VerifyRequest, holders.Verification] = service + "/Verify"
	streamFetch     peercall.Stream[fetchRequest, writeFrame]                    = service + "/Fetch"
	streamForeign   peercall.Stream[foreignRequest, peercall.Bytes]              = service + "/Foreign"
)

// maxFrame is the most bytes of data in one message.
const maxFrame = 1 << 20

// Each use has a connection of its own, so that bulk data does not delay
// small requests.
const (
	useStream  = "copies"
	useWrite   = "writes"
	useControl = peercall.UseControl
)

// writeFrame is one message of a Write: the first has the header and the
// start of the data, others only data. On the wire it is the length of the
// header (4 bytes, big endian; 0 for none), the header as JSON, and the data.
type writeFrame struct {
	Header *writeHeader
	Data   []byte
	memory *needle.Frame // in which a receiver has Data; nil if they are few
}

// Memory implements peercall.Pooled.
func (f *writeFrame) Memory() **needle.Frame { return &f.memory }

// writeHeader says what to write or delete.
type writeHeader struct {
	Volume     volume.ID     `json:"volume"`
	Key        volume.Key    `json:"key"`
	Cookie     volume.Cookie `json:"cookie"`
	CreateOnly bool          `json:"create_only,omitempty"`
	After      volume.Epoch  `json:"after,omitempty"` // the epoch of an earlier attempt with an unknown outcome
	Delete     bool          `json:"delete,omitempty"`
	Flags      needle.Flags  `json:"flags,omitempty"`
	Name       []byte        `json:"name,omitempty"`
	Mime       []byte        `json:"mime,omitempty"`
	Pairs      []byte        `json:"pairs,omitempty"`
	Modified   uint64        `json:"modified,omitempty"`
	Stamped    bool          `json:"stamped,omitempty"`
	Restored   bool          `json:"restored,omitempty"`
	TTL        volume.TTL    `json:"ttl"`
	Size       int64         `json:"size"`            // bytes of data
	Ticket     bypass.Ticket `json:"ticket,omitzero"` // for all of the data, unless that is in the frames
}

// writeResponse is the result of a Write.
type writeResponse struct {
	Put     volume.PutResult `json:"put"`
	Deleted int64            `json:"deleted,omitempty"`
}

// Frame implements peercall.Framed.
func (f *writeFrame) Frame() (header, payload []byte) {
	if f.Header == nil {
		return make([]byte, 4), f.Data
	}
	return jsonHeader(f.Header), f.Data
}

// Unframe implements peercall.Framed.
func (f *writeFrame) Unframe(b []byte) (err error) {
	*f = writeFrame{}
	f.Data, err = parseJSONHeader(b, &f.Header)
	return err
}

// needle returns the needle that the header describes, without its data.
func (h *writeHeader) needle() *needle.Needle {
	return &needle.Needle{Key: h.Key, Cookie: h.Cookie, Flags: h.Flags, Name: h.Name, Mime: h.Mime, Pairs: h.Pairs,
		Modified: h.Modified, Stamped: h.Stamped, Restored: h.Restored, TTL: h.TTL}
}

func (h *writeHeader) id() volume.FileID {
	return volume.FileID{Volume: h.Volume, Key: h.Key, Cookie: h.Cookie}
}

// confirmRequest asks the primary for the committed length of an epoch.
type confirmRequest struct {
	Volume volume.ID     `json:"volume"`
	Epoch  volume.Epoch  `json:"epoch"`
	From   volume.Holder `json:"from"` // the copy that asks
}

type confirmResponse struct {
	Committed int64 `json:"committed"`
}

// hasRequest asks a copy whether it has a file.
type hasRequest struct {
	File volume.FileID `json:"file"`
}

// fetchRequest asks a copy for one record.
type fetchRequest struct {
	Volume volume.ID         `json:"volume"`
	Record holders.RecordRef `json:"piece"`
}

// maxRecordOverhead is the most that a record has in addition to its data: header,
// name, pairs.
const maxRecordOverhead = 128 << 10

// jsonHeader returns the header of a message that is followed by data: the length of its
// JSON (4 bytes, big endian), and the JSON.
func jsonHeader(message any) []byte {
	b, err := json.Marshal(message)
	if err != nil {
		panic(fmt.Sprintf("volumepeer: cannot encode a header: %v", err))
	}
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...)
}

// parseJSONHeader decodes a header that jsonHeader has made into message, and returns the data after it. A
// header of length 0 leaves message as it is.
func parseJSONHeader(b []byte, message any) (data []byte, err error) {
	if len(b) < 4 || uint64(binary.BigEndian.Uint32(b)) > uint64(len(b)-4) {
		return nil, fmt.Errorf("%w: truncated frame (%d bytes)", volume.ErrBadRequest, len(b))
	}
	n := 4 + int(binary.BigEndian.Uint32(b))
	if n == 4 {
		return b[n:], nil
	}
	if err := json.Unmarshal(b[4:n], message); err != nil {
		return nil, fmt.Errorf("%w: malformed header of a frame: %w", volume.ErrBadRequest, err)
	}
	return b[n:], nil
}
