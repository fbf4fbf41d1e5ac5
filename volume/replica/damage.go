package replica

import (
	"fmt"

	"weedd/volume"
	"weedd/volume/needle"
)

// A follower refuses a damaged record. If the primary cannot repair it, a joining copy gets what it lacks in pieces,
// which it appends whatever their bytes are (rule R32). A message announces each piece, and batches carry its bytes.

// maxFruitlessWelcomes is how often a joining copy attaches without its log having grown before it gets pieces. That takes
// about ten seconds, in which another copy may repair the primary.
const maxFruitlessWelcomes = 15

// compareLocked reports whether the follower p, which has sent the Welcome m, has the bytes of this log, and decides
// whether it gets pieces. own says what this log has there. An error means that this cannot be told yet.
func (p *peer) compareLocked(m *Message, own comparison) (same bool, err error) {
	r := p.primary
	inSync, _ := r.core.Entry().Names(p.holder)
	if inSync || m.End != p.welcomedAt {
		p.welcomedAt, p.fruitlessWelcomes = m.End, 0
	}
	p.fruitlessWelcomes++
	isStuck := p.fruitlessWelcomes > maxFruitlessWelcomes
	isStuckInDamage := isStuck && m.TakesPieces && own.hasDamage // the follower then counts as different, and a new copy replaces it
	if own.err != nil && !isStuckInDamage {
		return false, own.err
	}
	coding := r.core.Entry().Coding
	needsShards := coding != nil && m.End < coding.End // what is in shards is repaired from other shards, not by pieces
	p.needsPieces = m.TakesPieces && !inSync && m.End < r.core.end && !needsShards && (own.hasDamage || isStuck || r.copyDiffered)
	p.pieceEnd = m.End
	r.copyDiffered = r.copyDiffered || !own.same
	return own.same, nil
}

// comparison is what the primary's log says about the end and the checksum of a follower.
type comparison struct {
	same      bool
	err       error // why same is not known
	hasDamage bool  // anywhere in the log
}

func compareWithLog(l Log, welcome *Message) comparison {
	sum, err := l.Checksum(welcome.End)
	if err != nil && l.Resembles(welcome.End, welcome.Checksum) {
		sum, err = welcome.Checksum, nil
	}
	return comparison{same: err == nil && sum == welcome.Checksum, err: err, hasDamage: l.HasDamage()}
}

// announcePiece returns the message that announces the piece at the offset from to the follower p, or nil if
// its stream has ended meanwhile. The last piece is the first that ends the backlog with an exact checksum.
func (p *peer) announcePiece(stream uint64, from int64) (*Message, error) {
	piece, err := p.primary.opts.Log.Piece(from)
	p.primary.mu.Lock()
	defer p.primary.mu.Unlock()
	if err != nil || p.stream != stream || !p.attached || !p.primary.core.Leading() {
		return nil, err
	}
	p.pieceEnd, p.needsPieces = piece.End, !piece.Exact || piece.End < p.backlogEnd
	return &Message{Kind: KindPiece, Stream: stream, Piece: &piece}, nil
}

// completeLength returns how many of the bytes b, which belong at the offset at, the follower can append: whole
// records, or the whole piece. committed is the primary's committed length, so no valid record crosses it.
func (f *followerStream) completeLength(b []byte, at, committed int64) (int, error) {
	if f.piece != nil {
		if at+int64(len(b)) < f.piece.End {
			return 0, nil
		}
		return len(b), nil
	}
	n, err := completeRecordsLength(b)
	if start := at + int64(n); err == nil && len(b)-n >= needle.HeaderSize && start < committed {
		if size := needle.ParseHeader(b[n:]).Size; start+needle.Length(size, needle.V3) > committed { // its rest would never come
			return 0, fmt.Errorf("%w: a record has the invalid body size %d", volume.ErrCorrupt, size)
		}
	}
	return n, err
}

// appendTo appends bytes that completeLength has counted.
func (f *followerStream) appendTo(l Log, records []byte) error {
	piece := f.piece
	if piece == nil {
		return l.Append(records)
	}
	f.piece = nil
	return l.AppendPiece(*piece, records)
}
