package volumegrpc

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/snapshot"
	"weedd/volume/volumepb"
)

// tailPollEvery is how often a tail checks for new records.
var tailPollEvery = 2 * time.Second

// VolumeTailSender sends the records that were appended after a time, and then new ones as
// they come. In a round without any it sends a message without a record. If the client
// names a number of such rounds, the tail ends after more of them in a row.
func (s *Service) VolumeTailSender(q *volumepb.VolumeTailSenderRequest, stream grpc.ServerStreamingServer[volumepb.VolumeTailSenderResponse]) error {
	ctx, id := stream.Context(), volume.ID(q.VolumeId)
	t := &tail{s: s, id: id, stream: timedStream[volumepb.VolumeTailSenderResponse]{stream, sendTimeout}, since: q.SinceNs}
	err := t.run(ctx, q.IdleTimeoutSeconds)
	s.opts.Files.RepairIfCorrupt(id, err)
	return fileError(id, errors.Join(err, t.close()))
}

// tail tracks how much of a volume has been sent to one client.
type tail struct {
	s      *Service
	id     volume.ID
	stream grpc.ServerStreamingServer[volumepb.VolumeTailSenderResponse]

	snap  *snapshot.Snapshot // nil before the volume was opened, and after its files were replaced
	since uint64             // records appended up to this time are skipped when snap is opened
	pos   int64              // in .dat, of what was not sent yet

	header       []byte // of the record at hand, as far as it was read
	bodyLeft     int64  // of its body
	lastRecordAt int64  // where the last record begins; 0 for none
}

func (t *tail) run(ctx context.Context, idleRounds uint32) error {
	tick := time.Tick(tailPollEvery)
	for idle := uint32(0); ; {
		sent, err := t.sendNew(ctx)
		if err != nil {
			return err
		}
		if sent {
			idle = 0
		} else {
			idle++
			if idleRounds > 0 && idle > idleRounds {
				return nil
			}
			if err := t.stream.Send(&volumepb.VolumeTailSenderResponse{IsLastChunk: true, Version: uint32(t.snap.Version)}); err != nil {
				return err
			}
		}
		select {
		case <-tick:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// sendNew sends the records that were committed since the last call, and reports whether there were any. If a
// compaction has replaced the files, it finishes the old ones, and continues in the new ones after the append time
// of the last record sent.
func (t *tail) sendNew(ctx context.Context) (sent bool, err error) {
	for {
		if t.snap == nil {
			if t.snap, err = t.s.openSnapshot(ctx, t.id); err != nil {
				return false, err
			}
			if t.pos, err = t.snap.After(ctx, t.since); err != nil {
				return false, err
			}
		}
		sameFiles, err := t.snap.Grow()
		if err != nil {
			return false, err
		}
		sent = sent || t.pos < t.snap.Dat
		if err := t.snap.ReadDat(t.pos, func(p []byte) error { return t.sendRecords(ctx, p) }); err != nil {
			return false, err
		}
		if sameFiles {
			return sent, nil
		}
		if t.lastRecordAt > 0 {
			if t.since, err = t.snap.Appended(t.lastRecordAt); err != nil {
				return false, err
			}
		}
		if err := t.close(); err != nil {
			return false, err
		}
	}
}

// sendRecords sends p, the next bytes of the .dat, which may begin and end within a record. It collects each
// record's header, and sends the body in pieces that each carry that header.
func (t *tail) sendRecords(ctx context.Context, p []byte) error {
	t.s.opts.Files.Throttle(ctx, int64(len(p)))
	for len(p) > 0 {
		if t.bodyLeft == 0 {
			n := min(needle.HeaderSize-len(t.header), len(p))
			t.header = append(t.header, p[:n]...)
			p, t.pos = p[n:], t.pos+int64(n)
			if len(t.header) < needle.HeaderSize {
				return nil
			}
			size := needle.ParseHeader(t.header).Size
			t.lastRecordAt = t.pos - needle.HeaderSize
			if size < 0 {
				return &volume.CorruptError{Volume: t.id, Offset: t.lastRecordAt, Reason: "its header gives an impossible size"}
			}
			t.bodyLeft = needle.Length(size, t.snap.Version) - needle.HeaderSize
		}
		n := min(t.bodyLeft, int64(len(p)))
		t.bodyLeft -= n
		if n == 0 {
			return nil // the body begins in the next piece
		}
		m := &volumepb.VolumeTailSenderResponse{NeedleHeader: t.header, NeedleBody: p[:n], IsLastChunk: t.bodyLeft == 0, Version: uint32(t.snap.Version)}
		if err := t.stream.Send(m); err != nil {
			return err
		}
		p, t.pos = p[n:], t.pos+n
		if t.bodyLeft == 0 {
			t.header = t.header[:0]
		}
	}
	return nil
}

func (t *tail) close() error {
	if t.snap == nil {
		return nil
	}
	err := t.snap.Close()
	t.snap, t.lastRecordAt = nil, 0
	return err
}
