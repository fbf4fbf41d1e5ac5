package server_test

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/vfs/faultfs"
)

// The leader orders a drop only for a copy that it hears of.
func TestACopyThatCannotBeRemovedIsStillReported(t *testing.T) {
	t.Parallel()
	for name, order := range map[string]func(*cluster, volume.Drop){
		"by an order to drop it": func(c *cluster, d volume.Drop) { c.master.order("c", d) },
		"for a new copy": func(c *cluster, _ volume.Drop) {
			c.master.change(1, func(e *volume.Entry) { e.Joining = []volume.Holder{{Node: "c", Copy: volume.NewCopyID()}} })
			c.eventually("the new copy has failed", func() bool { return c.master.report("c", 1).State == volume.CopyFailed })
			e := c.master.change(1, func(e *volume.Entry) { e.Joining = nil })
			c.node("c").Obey(volume.Orders{Cluster: clusterID, Entries: []volume.Entry{e}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c, d := surplus(t)
				c.node("c").fs.SetFault(func(op faultfs.Op) error {
					if strings.Contains(op.Path, ".wdoom") {
						return syscall.EACCES
					}
					return nil
				})
				order(c, d)
				time.Sleep(time.Second)
				if r, there := c.node("c").Copy(1); !there || r.Copy != d.Copy {
					t.Errorf("the report is %+v", r)
				}
				c.node("c").fs.SetFault(nil)
				c.master.order("c", d)
				c.eventually("the copy is gone", func() bool { return len(c.node("c").disk.Volumes()) == 0 })
			})
		})
	}
}
