package metagroup

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/volume/base/testkit"
	"weedd/volume/base/vnet/faultnet"
)

// degrade sets the links between one master and others, in both directions.
func (m *master) degrade(l faultnet.Link, to ...*master) {
	for _, o := range to {
		m.net.SetLink(m.ip, o.ip, l)
		m.net.SetLink(o.ip, m.ip, l)
	}
}

// upload asks and writes, as a gateway does for an upload, ten times a second, and returns the longest time.
func upload(t *testing.T, d time.Duration, at ...*master) (slowest time.Duration) {
	var all sync.WaitGroup
	var mu sync.Mutex
	for i := range int(d / (100 * time.Millisecond)) {
		all.Go(func() {
			m, began := at[i%len(at)], time.Now()
			_, err := m.client().Ask(t.Context(), metadata.Query{Caller: admin, Summary: &struct{}{}})
			if err == nil {
				err = m.do(remove(fmt.Sprint(i)))
			}
			if err != nil {
				t.Error(err)
			}
			mu.Lock()
			defer mu.Unlock()
			slowest = max(slowest, time.Since(began))
		})
		time.Sleep(100 * time.Millisecond)
	}
	all.Wait()
	return slowest
}

func TestALeaderWithAPoorNetworkIsReplaced(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, second, third *master) {
		leader.degrade(faultnet.Link{Delay: 120 * time.Millisecond}, second, third) // raft alone would keep it
		if slowest := upload(t, 2*time.Second, second, third); slowest > 5*time.Second {
			t.Errorf("an upload took %v", slowest)
		}
		time.Sleep(6 * time.Second)
		if slowest := upload(t, time.Second, second, third); slowest > 50*time.Millisecond {
			t.Errorf("an upload still takes %v", slowest)
		}
	})
}

func TestALeaderThatLosesPacketsIsReplaced(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, second, third *master) {
		leader.degrade(faultnet.Link{Delay: time.Millisecond, Loss: 0.3}, second, third)
		testkit.AwaitTrue(t, "another leads", func() bool { return leader.leader() != leader })
	})
}

// Another leader would do no better, or a majority is quick as it is.
func TestALeaderStaysUnlessOnlyItIsLate(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, second, third *master) {
		slow, term := faultnet.Link{Delay: 120 * time.Millisecond}, leader.member().Group().Term()
		leader.degrade(slow, second)
		time.Sleep(4 * time.Second)
		second.degrade(slow, third)
		leader.degrade(slow, third)
		time.Sleep(4 * time.Second)
		if now := leader.member().Group().Term(); now != term {
			t.Errorf("the leader of term %d now leads in term %d", term, now)
		}
	})
}

// The backlog of a majority that cannot keep up ends with the requests that wait for it.
func TestTheMetadataRecoversFromOverload(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes hundreds of requests to overload the masters")
	}
	withMasters(t, func(t *testing.T, leader, second, third *master) {
		narrow := faultnet.Link{Delay: time.Millisecond, Rate: 8 << 10}
		leader.degrade(narrow, second, third)
		second.degrade(narrow, third)
		var all sync.WaitGroup
		var failed atomic.Int32
		for i := range 300 {
			all.Go(func() {
				began := time.Now()
				if second.do(put(fmt.Sprintf("%01000d", i), 1000+i, metadata.Condition{})) != nil {
					failed.Add(1)
				}
				if took := time.Since(began); took > hold {
					t.Errorf("a request waited for %v", took)
				}
			})
		}
		all.Wait()
		if failed.Load() == 0 {
			t.Fatal("this is no overload")
		}
		leader.heal()
		testkit.AwaitWithin(t, 2*hold, "uploads are quick", func() error {
			if slowest := upload(t, time.Second, second, third); slowest > 50*time.Millisecond {
				return fmt.Errorf("one takes %v", slowest)
			}
			return nil
		})
	})
}
