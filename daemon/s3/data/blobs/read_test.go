package blobs_test

import (
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
)

func TestAnyRangeIsReadFromAnyNode(t *testing.T) {
	t.Parallel()
	for _, holder := range []volume.NodeID{"a", "b"} {
		synctest.Test(t, func(t *testing.T) {
			l, data, random := newLab(t, 1024, holder), randomBytes(4500), rand.New(rand.NewPCG(1, 2))
			list := l.write(data)
			for _, r := range [][2]int{{0, 4500}, {1024, 1024}, {1023, 2}, {4499, 1}, {4500, 0}} {
				l.expect(list, data, r[0], r[1])
			}
			for range 30 {
				offset := random.IntN(len(data))
				l.expect(list, data, offset, random.IntN(len(data)-offset))
			}
			if err := l.Read(t.Context(), io.Discard, list, 4000, 501); !errors.Is(err, volume.ErrBadRequest) {
				t.Errorf("beyond the end: %v", err)
			}
		})
	}
}

func TestTheLocalCopyComesFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, data := newLab(t, 1024, "b", "a", "c"), randomBytes(20<<10)
		l.expect(l.write(data), data, 0, len(data))
		if n := l.nodes["b"].reads.Load() + l.nodes["c"].reads.Load(); n != 0 {
			t.Errorf("other nodes were asked %d times", n)
		}
	})
}

// The faulty node stays among the holders, as when only the gateway is cut off from it.
func TestAFaultyNodeDelaysAReadOnce(t *testing.T) {
	t.Parallel()
	faults := map[string]func(*fakeNode){
		"is damaged":            func(n *fakeNode) { n.getErr = &volume.ElsewhereError{Damaged: true} },
		"is behind":             func(n *fakeNode) { n.getErr = &volume.ElsewhereError{Behind: true} },
		"lacks memory":          func(n *fakeNode) { n.getErr = volume.ErrBusy },
		"has a disk that hangs": func(n *fakeNode) { n.delay = 30 * time.Second },
		"fails within a blob":   func(n *fakeNode) { n.afterSome = func() error { return volume.ErrCorrupt } },
	}
	remoteFaults := map[string]func(*fakeNode){
		"is killed":             func(n *fakeNode) { n.host.Kill() },
		"is frozen":             func(n *fakeNode) { n.host.Freeze(true) },
		"freezes within a blob": func(n *fakeNode) { n.afterSome = func() error { n.host.Freeze(true); return nil } },
	}
	try := func(faulty volume.NodeID, faults map[string]func(*fakeNode)) {
		for name, fault := range faults {
			t.Run(string(faulty)+" "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l, data := newLab(t, 16<<10, faulty, "c"), randomBytes(60*16<<10)
					list := l.write(data)
					fault(l.nodes[faulty])
					began := time.Now()
					l.expect(list, data, 0, len(data))
					if took, asked := time.Since(began), l.nodes[faulty].reads.Load(); took > 3*time.Second || asked > 1 {
						t.Errorf("the read took %v, and asked the node %d times", took, asked)
					}
				})
			})
		}
	}
	try("a", faults)
	try("b", faults)
	try("b", remoteFaults)
}

func TestASlowOnlyCopyIsAwaited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, data := newLab(t, 1024, "b"), randomBytes(3000)
		list := l.write(data)
		l.nodes["b"].delay = 8 * time.Second
		l.expect(list, data, 0, len(data))
	})
}

func TestACopyThatRecoversIsAskedAgainWhileAnotherIsSilent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, data, began := newLab(t, 1024, "b", "c"), randomBytes(100), time.Now()
		list := l.write(data)
		l.nodes["b"].host.Freeze(true)
		l.nodes["c"].upAt = began.Add(time.Second)
		l.expect(list, data, 0, len(data))
		if time.Since(began) > 3*time.Second {
			t.Errorf("the read took %v", time.Since(began))
		}
	})
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestTheClientIsNoFaultOfACopy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1<<20, "b", "c")
		list, errGone, written := l.write(randomBytes(300<<10)), errors.New("gone"), 0
		err := l.Read(t.Context(), writerFunc(func(p []byte) (int, error) {
			time.Sleep(30 * time.Second)
			if written > 200<<10 {
				return 0, errGone
			}
			written += len(p)
			return len(p), nil
		}), list, 0, 300<<10)
		if reads := l.nodes["b"].reads.Load() + l.nodes["c"].reads.Load(); err != errGone || reads != 1 {
			t.Errorf("%v after %d reads", err, reads)
		}
	})
}

func TestAReadWithoutAGoodCopyFails(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		fault  func(*lab)
		want   error
		within time.Duration
	}{
		"the blob is missing":  {func(l *lab) { clear(l.master.files) }, volume.ErrNotFound, time.Second},
		"it has another size":  {func(l *lab) { n := l.master.files[1]; n.Data = n.Data[1:]; l.master.files[1] = n }, volume.ErrCorrupt, time.Second},
		"all nodes are killed": {func(l *lab) { l.nodes["b"].host.Kill(); l.nodes["c"].host.Kill() }, volume.ErrUnavailable, 10 * time.Second},
		"all nodes are frozen": {func(l *lab) { l.nodes["b"].host.Freeze(true); l.nodes["c"].host.Freeze(true) }, volume.ErrUnavailable, 10 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 1024, "b", "c")
			list := l.write(randomBytes(100))
			c.fault(l)
			began := time.Now()
			if err := l.Read(t.Context(), io.Discard, list, 0, 50); !errors.Is(err, c.want) || time.Since(began) > c.within {
				t.Errorf("%s: %v after %v", name, err, time.Since(began))
			}
		})
	}
}
