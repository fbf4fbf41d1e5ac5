//go:build e2e

package drill

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/metadata"
)

// This file has the steps that put a rewind at the worst moments.

// applying is in the request with which a rewind begins to change objects.
const applying = `"apply":true`

// A tripwire holds up one request of a command that has some text, until a function has returned.
type tripwire struct {
	text   string
	spares int64 // so many such requests come before it
	do     func()
	seen   atomic.Int64
}

type trippingConn struct {
	net.Conn
	*tripwire
}

// dialer also takes a nil t.
func (t *tripwire) dialer(o *operator) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := o.dial(ctx, network, addr)
		if err != nil || t == nil {
			return conn, err
		}
		return trippingConn{conn, t}, nil
	}
}

func (c trippingConn) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte(c.text)) && c.seen.Add(1) == c.spares+1 {
		c.do()
	}
	return c.Conn.Write(p)
}

// afterAccident runs f beside the next steps, unless a fault spoils the accident: a new plot has had objects at the moment
// good, and has lost all their versions since. The channel is closed at the end.
func (w *world) afterAccident(pick int, f func(p *plot, good moment)) <-chan struct{} {
	done := make(chan struct{})
	if w.team.trash == nil || w.team.trash.chapter.Load() == nil {
		close(done)
		return done
	}
	p, r := w.team.trash.newPlot(w.team.trash.chapter.Load(), choose(pick, w.addresses.Load().gateways...)), w.s3.newRandom()
	w.operator.running.Go(func() {
		defer close(done)
		if good, ok := p.fillAndDestroy(r); ok {
			f(p, good)
		}
	})
	return done
}

func (p *plot) fillAndDestroy(r *rand.Rand) (good moment, ok bool) {
	for i := range folderKeys {
		p.put(fmt.Sprint(p.prefix, modelPrefix, i), drawBody(r), i == 0)
	}
	if !p.observe() || !p.addMoment() {
		if !p.w.chapter.has(^cause(0)) && p.w.skipped.Load() == 0 {
			p.w.fail(checkTrash, "the store's time stands still without any fault")
		}
		return good, false
	}
	p.destroy()
	return p.moments[0], !p.isInDoubt
}

// destroy deletes the versions that were last observed.
func (p *plot) destroy() {
	for _, v := range p.versions {
		p.write(s3Request{method: http.MethodDelete, path: versionPath(v)})
	}
}

// raceDelay returns when a rival strikes, from before a rewind's request arrives until after it is answered.
func raceDelay(pick int) time.Duration { return time.Duration(pick%8) * lan.Delay }

// rewindAtRelease empties the trash at each moment of a rewind. What has not come back by then never does.
func rewindAtRelease(w *world, _ *host, s step) {
	leader := w.host(-1)
	if !leader.responsive() || leader.process.Daemon() == nil {
		return
	}
	store := leader.process.Daemon().Store()
	for pick := range 8 {
		w.afterAccident(s.pick, func(p *plot, good moment) {
			ctx, cancel := context.WithTimeout(context.Background(), impatience)
			defer cancel()
			var emptying sync.WaitGroup
			p.emptied = w.now()
			p.rewind(good, &tripwire{text: applying, do: func() {
				emptying.Go(func() {
					time.Sleep(raceDelay(pick))
					all := &metadata.EmptyTrash{TrashScope: metadata.TrashScope{Prefix: p.prefix}}
					_, err := store.Do(ctx, metadata.Command{Caller: admincall.Admin, Bucket: metadata.BucketRef{Name: trashBucket}, ChangeTrash: &metadata.ChangeTrash{Empty: all}})
					w.journal.note("empty the trash of %s: %v", p.prefix, err)
				})
			}})
			emptying.Wait()
			if p.observe() {
				p.empty()
				p.rewind(good, nil)
			}
		})
	}
}

// rewindAtFailover kills the leader of the metadata while it has the request of a rewind.
func rewindAtFailover(w *world, h *host, s step) {
	isSent := make(chan struct{})
	done := w.afterAccident(slices.Index(w.masters(), w.master(h))+1, func(p *plot, good moment) {
		p.rewind(good, &tripwire{text: applying, do: func() { close(isSent) }})
	})
	select {
	case <-isSent:
	case <-done:
	}
	time.Sleep(raceDelay(s.pick))
	kill(w, h, s)
}

// rewindDuringBackup brings objects back just before a backup reads the metadata. After that they are deleted and erased, and
// the backup goes on only when their blobs would have been collected.
func rewindDuringBackup(w *world, _ *host, s step) {
	w.afterAccident(s.pick, func(p *plot, good moment) {
		b := w.backups
		b.mu.Lock()
		defer b.mu.Unlock()
		b.saveLocked(attempt{limit: commandLimit, stalls: &stalls{
			operator:       w.operator,
			beforeMetadata: func() { p.rewind(good, nil) },
			afterMetadata: func() {
				p.destroy()
				p.command(nil, "s3", "trash", p.url(), "--empty", "--yes")
				time.Sleep(collectionTime)
			},
		}})
	})
}

// rewindDuringReseal uses a new key, and brings objects with an older one back when the resealing has passed them.
func rewindDuringReseal(w *world, _ *host, s step) {
	w.addEncryptionKey()
	h := w.masters()[0]
	<-w.afterAccident(s.pick, func(p *plot, good moment) {
		if !p.put(p.prefix+"stays", []byte(p.prefix), false) || !w.useKey() {
			return
		}
		w.encryption.hasResealed.Store(true)
		wire := &tripwire{text: admincall.Path + "/reseal", spares: 1, do: func() { p.rewind(good, nil) }} // the first is for the secrets
		if _, _, succeeded := p.command(wire, "s3", "encryption", "reseal"); !succeeded {
			return
		}
		items, _ := h.tryExport()
		active := allKeys.IDs()[len(w.encryption.lines)-1]
		for _, item := range items {
			for _, blob := range slices.Concat(item.Blobs...) {
				if strings.HasPrefix(item.Object.Key, p.prefix) && blob.Seal.Key != active {
					w.fail(checkSealed, "resealing has succeeded, and %s has come back meanwhile without the active key", item.Object.Key)
				}
			}
		}
	})
}
