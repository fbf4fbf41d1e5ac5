package daemontest_test

import (
	"bytes"
	"fmt"
	"net/http"
	"testing"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
)

// The only copy with all data of a volume is gone, and one that fell behind is left. An
// operator gives the first copy up, and the volume continues with the second. When the
// first returns after all, it is not used.
func TestACopyThatFellBehindIsPromotedByHand(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.New(t)
		for i := range 3 {
			c.Add(1, func(_ int, cfg *config.Config) {
				cfg.Roles = []cluster.Role{cluster.RoleMaster, cluster.RoleVolume, cluster.RoleVolume}[i]
				cfg.Master.WritableVolumes = 1
			})
		}
		c.AwaitReady()
		fid := c.Nodes[0].MustSubmit("replication=001", []byte("old"))
		id, err := volume.ParseFileID(fid)
		if err != nil {
			t.Fatal(err)
		}
		put := func(n *daemontest.Node, data string) {
			t.Helper()
			c.Await("a write of "+data, func() error {
				status, answer, err := n.Do(http.MethodPut, "/"+fid, []byte(data))
				if err == nil && status/100 != 2 {
					err = fmt.Errorf("%d %s", status, answer)
				}
				return err
			})
		}
		holds := func(n *daemontest.Node, want string) {
			t.Helper()
			c.Await("the file is "+want, func() error {
				got, err := n.Read(fid)
				if err == nil && !bytes.Equal(got, []byte(want)) {
					err = fmt.Errorf("it is %q", got)
				}
				return err
			})
		}
		ahead, behind := c.Nodes[1], c.Nodes[2]
		behind.Kill()
		put(ahead, "new") // behind is removed from the copies in sync
		ahead.Kill()
		behind.Start()
		c.Expect(warnings.CopyDiffers...)
		c.Expect("operator promoted a copy")
		promote := cluster.Operation{Promote: &cluster.Promote{Volume: id.Volume, Node: behind.Self.VolumeHTTP}}
		c.Await("the copy is promoted", func() error { // the leader must first notice that the other node is gone
			_, err := c.TryOperate(promote)
			return err
		})
		holds(behind, "old") // what only the other copy had is lost
		put(behind, "newer")
		ahead.Start()
		c.AwaitReady()
		c.AwaitWhole()
		holds(ahead, "newer")
		c.AwaitView("what came back is set aside, and told of", func(view cluster.View) error {
			for _, n := range view.Nodes {
				if n.ID == ahead.Self.ID && len(n.Aside) > 0 {
					return nil
				}
			}
			return fmt.Errorf("%+v", view.Nodes)
		})
	})
}
