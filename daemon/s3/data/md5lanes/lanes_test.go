package md5lanes

import (
	"crypto/md5"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// withEachPass runs test in fake time, with lanes for each pass that this processor has. bytes is what their passes
// have covered, for one lane.
func withEachPass(t *testing.T, test func(t *testing.T, l *Lanes, bytes func() int)) {
	if New() == nil {
		t.Skip("NOT CHECKED: the lanes of MD5, which this processor lacks")
	}
	for _, p := range passes() {
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			covered := 0
			counting := func(s *states, inputs *[laneCount]*byte, length int) {
				p(s, inputs, length)
				mu.Lock()
				defer mu.Unlock()
				covered += length
			}
			test(t, &Lanes{pass: counting}, func() int { return covered })
		})
	}
}

// fastHashes returns the hashes of so many fast uploads.
func fastHashes(l *Lanes, count int) (all []*Hash) {
	for range count {
		h := l.NewHash()
		h.SetFast(true)
		all = append(all, h)
	}
	return all
}

var random = func() []byte {
	b := make([]byte, 4*minShared)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}()

func FuzzSumsAreThoseOfCryptoMD5(f *testing.F) {
	for seed := range uint8(6) {
		f.Add(uint64(seed), 1+4*seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64, uploads uint8) {
		withEachPass(t, func(t *testing.T, l *Lanes, _ func() int) {
			var all sync.WaitGroup
			for i, h := range fastHashes(l, int(uploads%24)) {
				all.Go(func() {
					defer h.Close()
					r, want := rand.New(rand.NewPCG(seed, uint64(i))), md5.New()
					for range 1 + r.IntN(3) {
						length := []int{r.IntN(200), minShared, minShared + r.IntN(200), minShared + r.IntN(minShared)}[r.IntN(4)]
						p := random[r.IntN(minShared):][:length]
						time.Sleep(time.Duration(r.IntN(3)) * patience / 2)
						h.Write(p)
						want.Write(p)
						if got, want := h.Sum(nil), want.Sum(nil); string(got) != string(want) {
							t.Errorf("upload %d, after %d bytes: %x, want %x", i, h.length, got, want)
						}
					}
				})
			}
			all.Wait()
		})
	})
}

func TestHalfOfTheFastUploadsShareAPass(t *testing.T) {
	for uploads, groups := range map[int]int{4: 2, 12: 2, 24: 3} {
		withEachPass(t, func(t *testing.T, l *Lanes, bytes func() int) {
			var all sync.WaitGroup
			for _, h := range fastHashes(l, uploads) {
				all.Go(func() { h.Write(random) })
				time.Sleep(time.Millisecond)
			}
			all.Wait()
			if bytes() != groups*len(random) {
				t.Errorf("%d uploads took %d bytes of passes, want %d groups", uploads, bytes(), groups)
			}
		})
	}
}

func TestWhoWaitsForLanes(t *testing.T) {
	stall := func(l *Lanes) { fastHashes(l, 12) }
	for _, row := range []struct {
		name   string
		others func(*Lanes)
		isFast bool
		waits  time.Duration // in ten writes
	}{
		{"a lone upload", func(*Lanes) {}, true, 0},
		{"one of three", func(l *Lanes) { fastHashes(l, 2) }, true, 0},
		{"a slow one among fast ones", stall, false, 0},
		{"one after others have ended or become slow", func(l *Lanes) {
			for _, h := range fastHashes(l, 12) {
				h.Close()
			}
		}, true, 0},
		{"one among stalled ones", stall, true, maxLonelyGroups * patience},
	} {
		withEachPass(t, func(t *testing.T, l *Lanes, _ func() int) {
			row.others(l)
			h, began := l.NewHash(), time.Now()
			h.SetFast(row.isFast)
			for range 10 {
				h.Write(random[:minShared])
			}
			if waited := time.Since(began); waited != row.waits {
				t.Errorf("%s has waited %v, want %v", row.name, waited, row.waits)
			}
		})
	}
}
