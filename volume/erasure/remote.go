package erasure

import (
	"context"
	"slices"
	"time"

	"weedd/volume/base/progress"
)

// Remote reads shards that are not here, for one read. Safe for concurrent use.
type Remote interface {
	// Has reports whether a shard can be asked for.
	Has(shard int) bool
	// ReadShard is File.ReadShard, of at most MaxPiece. It returns soon after ctx has ended.
	ReadShard(ctx context.Context, p []byte, shard int, at int64, check bool) error
}

// A TimedRemote is a Remote that knows how long its reads have lately taken. Hedges and time limits then go by that.
type TimedRemote interface {
	Remote
	Yardstick() *progress.Yardstick
}

// yardstick returns that of the remote, or nil.
func (f *File) yardstick() *progress.Yardstick {
	if timed, ok := f.remote.(TimedRemote); ok {
		return timed.Yardstick()
	}
	return nil
}

// MaxPiece is the largest read that is requested from a shard on another node.
const MaxPiece = 1 << 20

const (
	// remoteParts is how many pieces of .dat are read at once if some are elsewhere.
	remoteParts = 4
	// hedgeAfter is how long to wait for one shard elsewhere before others are asked
	// as well.
	hedgeAfter = 250 * time.Millisecond
	// stallTimeout is how long to wait for it while it makes no progress.
	stallTimeout = 16 * hedgeAfter
)

// With returns a view of f for one read, which gets from remote what is not here. Close
// closes f.
func (f *File) With(ctx context.Context, remote Remote) *File {
	return &File{localShards: f.localShards, remote: remote, ctx: ctx, check: f.check}
}

// Checked returns a view of f for a reader whose bytes failed their check. Blocks of
// shards are compared with their checksums, if there are any, before they are used.
// Close closes f.
func (f *File) Checked() *File {
	return &File{localShards: f.localShards, remote: f.remote, ctx: f.ctx, check: true}
}

func (f *File) isRemote(shard int, without []int) bool {
	return f.remote != nil && f.remote.Has(shard) && !slices.Contains(without, shard)
}

// readRemote reads p from a shard on another node. If that fails, the bytes are computed from the
// other shards. If it takes longer than hedgeAfter, both ways run at once and the first success
// counts. The direct read has a buffer of its own, since the computation writes to p. Both have ended
// when readRemote returns.
func (f *File) readRemote(p []byte, shard int, at int64, without []int) error {
	ctx, cancel := progress.LimitBy(f.ctx, f.yardstick(), stallTimeout)
	defer cancel()
	direct, read := make([]byte, len(p)), make(chan error, 1)
	go func() { read <- f.remote.ReadShard(ctx, direct, shard, at, f.check) }()
	slow := time.NewTimer(f.yardstick().Hedge(hedgeAfter))
	defer slow.Stop()
	select {
	case err := <-read:
		if err == nil {
			copy(p, direct)
			return nil
		}
		return f.computeAll(p, shard, at, without)
	case <-slow.C:
	}
	computing, stop := context.WithCancel(f.ctx)
	defer stop()
	computed := make(chan error, 1)
	go func() { computed <- f.With(computing, f.remote).computeAll(p, shard, at, without) }()
	select {
	case err := <-computed:
		if err == nil {
			cancel()
			<-read
			return nil
		}
		if <-read != nil {
			return err
		}
	case err := <-read:
		if err != nil {
			return <-computed
		}
		stop()
		<-computed // it writes to p
	}
	copy(p, direct)
	return nil
}

// gatherRemote reads the n bytes from position at of need different shards on other nodes, and returns
// them by shard. It asks that many at first, and all that it can once one fails or is slow. It returns
// fewer if too few answer, and ends all requests before it returns.
func (f *File) gatherRemote(n int, at int64, need int, without []int) (got map[int][]byte, failed []error) {
	type response struct {
		shard int
		b     []byte
		err   error
	}
	var candidates []int
	for i, s := range f.shards {
		if s == nil && f.isRemote(i, without) {
			candidates = append(candidates, i)
		}
	}
	if len(candidates) < need {
		return nil, nil
	}
	ctx, cancel := context.WithCancel(f.ctx)
	responses := make(chan response, len(candidates))
	asked, heard := 0, 0
	defer func() {
		cancel()
		for ; heard < asked; heard++ {
			<-responses
		}
	}()
	slow := time.NewTimer(f.yardstick().Hedge(hedgeAfter))
	defer slow.Stop()
	got = map[int][]byte{}
	for most := need; ; {
		for ; asked < min(most, len(candidates)); asked++ {
			go func(shard int) {
				b := make([]byte, n)
				responses <- response{shard, b, f.remote.ReadShard(ctx, b, shard, at, f.check)}
			}(candidates[asked])
		}
		if len(got) == need || heard == asked {
			return got, failed
		}
		select {
		case <-slow.C:
			most = len(candidates)
		case a := <-responses:
			heard++
			if a.err == nil {
				got[a.shard] = a.b
			} else {
				failed = append(failed, a.err)
				most = len(candidates)
			}
		}
	}
}
