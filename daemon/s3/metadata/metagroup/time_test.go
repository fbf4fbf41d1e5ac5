package metagroup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster"
	"weedd/cluster/clock"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

const farOff = 1000 * 24 * time.Hour

func trueTime() time.Time { return time.Now().AddDate(30, 0, 0) }

// site is a cluster as its leader's clock sees it. Each letter of a layout is a node on the host of that
// letter; capitals are masters, and the first one leads.
type site struct {
	layout    string
	wrongHost byte
	off       time.Duration
	down      byte // a master
	removed   bool // it is no voter either
}

func (s *site) clockOf(node byte) time.Time {
	if node|0x20 == s.wrongHost {
		return trueTime().Add(s.off)
	}
	return trueTime()
}

func (s *site) setClock(ctx context.Context, c *clock.Clock) {
	var nodes []cluster.Node
	for _, n := range []byte(s.layout) {
		role := cluster.RoleVolume
		if n < 'a' {
			role = cluster.RoleMaster
		}
		nodes = append(nodes, cluster.Node{ID: cluster.NodeID(rune(n)), Roles: role, Internal: fmt.Sprintf("%c:%d", n|0x20, n), Alive: n != s.down})
	}
	c.Set(ctx, "A", nodes, func(_ context.Context, n cluster.Node) (clock.Reading, error) {
		return clock.Reading{Now: s.clockOf(n.ID[0]).UnixNano()}, nil
	})
}

func (s *site) voters() (voters []voter) {
	for _, n := range []byte(s.layout) {
		if n < 'a' && (n != s.down || !s.removed) {
			voters = append(voters, voter{string(rune(n)), n == 'A', func(context.Context) (Health, error) {
				if n == s.down {
					return Health{}, errors.New("down")
				}
				return Health{Clock: s.clockOf(n)}, nil
			}})
		}
	}
	return voters
}

// leaderOf starts a term, as far as its time goes.
func leaderOf(t *testing.T, s *site) *term {
	leader := &term{clock: clock.New(func() time.Time { return s.clockOf('A') }), hosts: newHosts(s.voters)}
	s.setClock(t.Context(), leader.clock)
	go leader.hosts.run(t.Context())
	synctest.Wait()
	return leader
}

// Rule N12.
func TestOneHostsWrongClockNeverSetsTheStoresTime(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		site
		restarted bool // the leader, after that master went down
		inDoubt   bool
	}{
		{layout: "Abc"},
		{layout: "Aabc"},
		{layout: "AB", inDoubt: true},
		{layout: "ABab", inDoubt: true},
		{layout: "ABc"},
		{layout: "ABc", down: 'B', removed: true},
		{layout: "ABC"},
		{layout: "ABC", down: 'C'},
		{layout: "ABC", down: 'C', removed: true},
		{layout: "ABCa", down: 'C'},
		{layout: "ABCb", down: 'C'},
		{layout: "ABC", down: 'C', restarted: true, inDoubt: true},
		{layout: "ABCa", down: 'C', removed: true, restarted: true, inDoubt: true},
		{layout: "ABCd", down: 'C', restarted: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			for _, wrongHost := range []byte("ab") {
				for _, off := range []time.Duration{farOff, -farOff} {
					s := &site{layout: c.layout, wrongHost: wrongHost, off: off}
					if c.restarted {
						s.down, s.removed = c.down, c.removed
					}
					leader := leaderOf(t, s)
					s.down, s.removed = c.down, c.removed
					time.Sleep(time.Minute)
					s.setClock(t.Context(), leader.clock)
					now, certain := leader.now(t.Context())
					if ahead := now.Sub(trueTime()); ahead > 0 || certain && ahead < 0 || certain == c.inDoubt {
						t.Errorf("%+v, restarted %v: the time is off by %v; certain: %v", *s, c.restarted, ahead, certain)
					}
				}
			}
		})
	}
}

func TestReadingsOfClocksCountOnlyWhileTheyAreOfThePresentVoters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		founding := &site{layout: "A", wrongHost: 'a', off: farOff}
		founder := leaderOf(t, founding)
		founding.layout = "AB"
		if now, _ := founder.now(t.Context()); !now.Equal(trueTime()) {
			t.Errorf("the founder has set %v, although another master votes", now)
		}
		sole := &site{layout: "A", wrongHost: 'a', off: farOff}
		leader := leaderOf(t, sole)
		sole.off = 0
		time.Sleep(time.Minute)
		if now, certain := leader.now(t.Context()); !now.Equal(trueTime()) || !certain {
			t.Errorf("a minute after its clock was set, a sole master has %v", now)
		}
	})
}

func TestARetentionOutlastsOneWrongClockWithAMasterDown(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits five times for the readings of the clocks to expire")
	}
	withMasters(t, func(t *testing.T, leader, second, third *master) {
		lock := metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled), Lock: &metadata.BucketLock{Mode: metadata.Compliance, Days: 1}}
		must(t, second.do(metadata.Command{Caller: admin, Bucket: bucket, UpdateBucket: &lock}))
		written, err := second.client().Do(t.Context(), put("k", 1, metadata.Condition{}))
		must(t, err)
		removal := remove("k")
		removal.DeleteObjects.Objects[0].Version = written.Object.Version
		third.kill()
		for i, wrong := range slices.Repeat([]*master{leader, second}, 2) {
			wrong.skew.Store(int64(farOff) * int64(1-i&2))
			time.Sleep(2 * maxReadingAge)
			if result, err := leader.client().Do(t.Context(), removal); err != nil || len(result.Refused) != 1 {
				t.Fatalf("case %d: the locked version was removed: %+v, %v", i, result, err)
			}
			if err := leader.do(put("new", 2+i, metadata.Condition{})); s3error.CodeOf(err) != s3error.ServiceUnavailable {
				t.Errorf("case %d: a retention has begun at a time that is in doubt: %v", i, err)
			}
			wrong.skew.Store(0)
		}
		time.Sleep(2 * maxReadingAge)
		leader.mustPut("new", 9)
	})
}

// Rule N12: the clocks may fall into doubt while a command waits for its entry.
func TestAnEntryHasTheTimeThatWasCertainWhenItsCommandArrived(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, second, third *master) {
		time.Sleep(time.Minute)
		term := leader.member().awaitTerm(t.Context())
		arrived, certain := term.now(t.Context())
		p, err := newProposal(t.Context(), put("k", 1, metadata.Condition{}))
		must(t, err)
		p.time = arrived
		third.kill()
		second.skew.Store(-int64(farOff))
		time.Sleep(2 * maxReadingAge)
		must(t, term.queue.add(p))
		<-p.done
		if now := leader.summary().Now; !certain || p.err != nil || now.Before(arrived) {
			t.Errorf("the store's time is %v after a command of %v (certain: %v, error: %v)", now, arrived, certain, p.err)
		}
	})
}
