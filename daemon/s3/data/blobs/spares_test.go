package blobs_test

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/s3/data/blobs"
	"weedd/volume"
)

// withSpares returns a lab in which only b is in sync, and a has no copy.
func withSpares(t *testing.T) *lab {
	l := newLab(t, 1024, "b")
	l.master.living = []volume.NodeID{"b", "a", "c"}
	l.nodes["a"].getErr = volume.ErrUnavailable
	return l
}

func TestAnyLivingCopyServesWhatTheHoldersCannot(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*lab){
		"is killed":      func(l *lab) { l.nodes["b"].host.Kill() },
		"is frozen":      func(l *lab) { l.nodes["b"].host.Freeze(true) },
		"is not known":   func(l *lab) { l.master.holders, l.master.living = nil, l.master.living[1:] },
		"lacks the blob": func(l *lab) { l.nodes["b"].getErr = volume.ErrNotFound },
		"is damaged":     func(l *lab) { l.nodes["b"].getErr = volume.ErrCorrupt },
	} {
		t.Run("the holder "+name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, data := withSpares(t), randomBytes(20<<10)
				list := l.write(data)
				fault(l)
				began := time.Now()
				l.expect(list, data, 100, len(data)-200)
				if took := time.Since(began); took > time.Second {
					t.Errorf("20 blobs took %v", took)
				}
			})
		})
	}
}

func TestASpareIsNotAskedWhileAHolderAnswers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, data := withSpares(t), randomBytes(3000)
		l.expect(l.write(data), data, 0, len(data))
		if n := l.nodes["a"].reads.Load() + l.nodes["c"].reads.Load(); n != 0 {
			t.Errorf("the spares were asked %d times", n)
		}
	})
}

func TestTheMissOfASpareIsNeverFinal(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*fakeNode){
		"returns": func(n *fakeNode) { n.upAt = time.Now().Add(5 * time.Second) },
		"is slow": func(n *fakeNode) { n.delay = 8 * time.Second },
	} {
		t.Run("the holder "+name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, data := withSpares(t), randomBytes(100)
				list := l.write(data)
				l.nodes["a"].getErr, l.nodes["c"].getErr = volume.ErrNotFound, volume.ErrCorrupt
				fault(l.nodes["b"])
				l.expect(list, data, 0, len(data))
				if n := l.nodes["c"].reads.Load(); n == 0 || n > 6 {
					t.Errorf("a spare was asked %d times", n)
				}
			})
		})
	}
}

// A repair takes ErrNotFound and ErrCorrupt for a loss, and ErrUnavailable for a reason to wait.
func TestOnlyTheHoldersDecideThatABlobIsLost(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		fault func(*lab)
		want  error
	}{
		"the holder is down":    {func(l *lab) { l.nodes["b"].host.Kill() }, volume.ErrUnavailable},
		"no holder is known":    {func(l *lab) { l.master.holders, l.master.living = nil, l.master.living[1:] }, volume.ErrUnavailable},
		"the holder has a miss": {func(*lab) {}, volume.ErrNotFound},
		"and a spare is silent": {func(l *lab) { l.nodes["c"].host.Freeze(true) }, volume.ErrNotFound},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := withSpares(t)
			list := l.write(randomBytes(100))
			clear(l.master.files)
			c.fault(l)
			if err := l.Read(t.Context(), io.Discard, list, 0, 100); !errors.Is(err, c.want) {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestARepairSeesOnlyTheCopiesInSync(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := withSpares(t)
		list := l.write(randomBytes(100))
		l.nodes["b"].getErr = volume.ErrNotFound
		if err := l.Read(blobs.OnlyInSync(t.Context()), io.Discard, list, 0, 100); !errors.Is(err, volume.ErrNotFound) {
			t.Error(err)
		}
	})
}

func TestAChangedCopyIsPassedOverAmongSparesToo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, data := withSpares(t), randomBytes(500)
		l.useKey()
		list, flip := l.write(data), func(b []byte) []byte { b[0] ^= 1; return b }
		l.nodes["b"].change = flip
		l.expect(list, data, 0, len(data))

		l.nodes["b"].change, l.nodes["c"].change = nil, flip
		l.nodes["b"].upAt = time.Now().Add(5 * time.Second)
		l.expect(list, data, 0, len(data))
	})
}
