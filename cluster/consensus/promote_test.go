package consensus

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAMemberThatKeepsUpIsPromoted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		peers := newGroup(t, 1)
		leader := leaderOf(t, peers)
		stores, disk := hangingStores("slow")
		slow := newPeer(t, func(o *Options) { o.Stores = stores })
		free := disk.setHang()
		if err := leader.Join(t.Context(), slow.seat()); err != nil {
			t.Fatal(err)
		}
		promote := func() bool {
			promoted, err := leader.Promote(t.Context(), slow.seat(), time.Second)
			if m, ok := leader.member("slow"); err != nil || !ok || m.Voter != promoted {
				t.Errorf("promoted: %v, %v; it is %+v", promoted, err, m)
			}
			return promoted
		}
		if promote() {
			t.Error("a member whose disk hangs has got a vote")
		}
		free()
		if !promote() {
			t.Error("a member that has caught up has no vote")
		}
	})
}
