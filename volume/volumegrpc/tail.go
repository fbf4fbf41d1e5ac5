package volumegrpc

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store"
	"weedd/volume/volumepb"
)

// tailRound is how often a tail looks for new records.
var tailRound = 2 * time.Second

// VolumeTailSender sends the records that were appended after a time, and then new ones as
// they come. In a round without any it sends a message without a record. If the client
// names a number of such rounds, the tail ends after more of them in a row.
func (s *Service) VolumeTailSender(q *volumepb.VolumeTailSenderRequest, stream grpc.ServerStreamingServer[volumepb.VolumeTailSenderResponse]) error {
	ctx, id := stream.Context(), volume.ID(q.VolumeId)
	t := &tail{s: s, id: id, stream: patient[volumepb.VolumeTailSenderResponse]{stream, patience}, since: q.SinceNs}
	err := t.run(ctx, q.IdleTimeoutSeconds)
	s.opts.Files.Suspect(id, err)
	return fileError(id, errors.Join(err, t.close()))
}

// tail tracks how much of a volume has been sent to one client.
type tail struct {
	s      *Service
	id     volume.ID
	stream grpc.ServerStreamingServer[volumepb.VolumeTailSenderResponse]

	now   *store.Snapshot // nil before the volume was opened, and after its files were replaced
	since uint64          // records appended up to this time are skipped when now is opened
	pos   int64           // in .dat, of what was not sent yet

	head []byte // of the record at hand, as far as it was read
	left int64  // of its body
	at   int64  // where the last record begins; 0 for none
}

func (t *tail) run(ctx context.Context, idleRounds uint32) error {
	tick := time.NewTicker(tailRound)
	defer tick.Stop()
	for idle := uint32(0); ; {
		sent, err := t.round(ctx)
		if err != nil {
			return err
		}
		if sent {
			idle = 0
		} else if idle++; idleRounds > 0 && idle > idleRounds {
			return nil
		} else if err := t.stream.Send(&volumepb.VolumeTailSenderResponse{IsLastChunk: true, Version: uint32(t.now.Version)}); err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// round sends what is new, and reports whether anything was.
func (t *tail) round(ctx context.Context) (sent bool, err error) {
	for {
		if t.now == nil {
			if t.now, err = t.s.open(ctx, t.id); err != nil {
				return false, err
			}
			if t.pos, err = t.now.After(ctx, t.since); err != nil {
				return false, err
			}
		}
		goesOn, err := t.now.Grow()
		if err != nil {
			return false, err
		}
		sent = sent || t.pos < t.now.Dat
		if err := t.now.ReadDat(t.pos, func(p []byte) error { return t.take(ctx, p) }); err != nil {
			return false, err
		}
		if goesOn {
			return sent, nil
		}
		if t.at > 0 {
			if t.since, err = t.now.Appended(t.at); err != nil {
				return false, err
			}
		}
		if err := t.close(); err != nil {
			return false, err
		}
	}
}

// take sends the records that p is a piece of.
func (t *tail) take(ctx context.Context, p []byte) error {
	t.s.opts.Files.Paced(ctx, int64(len(p)))
	for len(p) > 0 {
		if t.left == 0 {
			n := min(needle.HeaderSize-len(t.head), len(p))
			t.head, p, t.pos = append(t.head, p[:n]...), p[n:], t.pos+int64(n)
			if len(t.head) < needle.HeaderSize {
				return nil
			}
			size := needle.ParseHeader(t.head).Size
			t.at = t.pos - needle.HeaderSize
			if size < 0 {
				return &volume.CorruptError{Volume: t.id, Offset: t.at, Reason: "its header gives an impossible size"}
			}
			t.left = needle.Length(size, t.now.Version) - needle.HeaderSize
		}
		n := min(t.left, int64(len(p)))
		t.left -= n
		if n == 0 {
			return nil // the body begins in the next piece
		}
		m := &volumepb.VolumeTailSenderResponse{NeedleHeader: t.head, NeedleBody: p[:n], IsLastChunk: t.left == 0, Version: uint32(t.now.Version)}
		if err := t.stream.Send(m); err != nil {
			return err
		}
		p, t.pos = p[n:], t.pos+n
		if t.left == 0 {
			t.head = t.head[:0]
		}
	}
	return nil
}

func (t *tail) close() error {
	if t.now == nil {
		return nil
	}
	err := t.now.Close()
	t.now, t.at = nil, 0
	return err
}
