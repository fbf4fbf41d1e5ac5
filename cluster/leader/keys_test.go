package leader_test

import (
	"io"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
)

func (l *lab) grantKeys() catalog.Block {
	l.t.Helper()
	b, err := l.current().ReserveKeys(l.t.Context(), 100)
	if err != nil {
		l.t.Fatal(err)
	}
	return b
}

// writeKey lets the copy of volume 1 on a report that it got this key now.
func (l *lab) writeKey(key volume.Key) {
	s := l.server("a")
	s.mu.Lock()
	c := s.copies[1]
	s.mu.Unlock()
	c.MaxKey, c.Modified = key, time.Now()
	s.set(c)
}

func TestKeysThatARestoredMasterForgotAreNotGivenOutAgain(t *testing.T) {
	for name, late := range map[string]bool{"the server is up": false, "the server returns late": true} {
		t.Run(name, func(t *testing.T) {
			in(t, func(t *testing.T) {
				l := grown(t, 0, "a")
				l.setMasters(cluster.ViewMaster{})
				snapshot := l.cat()
				used := l.grantKeys().From + 7
				l.writeKey(used)
				if late {
					l.kill("a")
				}
				time.Sleep(2 * time.Second)
				l.log.set(snapshot)
				l.elect()
				b := l.grantKeys()
				if late {
					l.start("a")
					l.within(time.Second, "the block is void", func() bool { return l.cat().KeyFloor() >= b.To })
					b = l.grantKeys()
				}
				if b.From <= used || b.From < l.cat().KeyFloor() {
					t.Errorf("granted %+v, though key %d is in use and the floor is %d", b, used, l.cat().KeyFloor())
				}
			})
		})
	}
}

func TestKeysDoNotSkipAfterAnOrdinaryRestart(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 0, "a")
		l.writeKey(l.grantKeys().From)
		l.elect()
		l.kill("a")
		b := l.grantKeys()
		l.writeKey(b.From)
		l.start("a")
		time.Sleep(5 * time.Second)
		if next := l.grantKeys(); next.From != b.To {
			t.Errorf("%+v follows %+v", next, b)
		}
	})
}

func TestKeysAreCheckedInAllPartsOfAFullReport(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 0, "a")
		used := l.grantKeys().To + 1_000_000
		l.writeKey(used)
		l.kill("a")
		time.Sleep(time.Second)
		last := l.server("a").report(false)
		parts := []volume.Report{{Node: "a", Full: true, More: true}, {Node: "a", More: true}, last}
		_ = l.current().ServeHeartbeat(t.Context(), func() (r volume.Report, err error) {
			if len(parts) == 0 {
				return r, io.EOF
			}
			r, parts = parts[0], parts[1:]
			return r, nil
		}, func(volume.Orders) error { return nil })
		if b := l.grantKeys(); b.From <= used {
			t.Errorf("granted %+v, though key %d is in use", b, used)
		}
	})
}
