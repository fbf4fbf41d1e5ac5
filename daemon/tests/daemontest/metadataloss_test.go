package daemontest_test

import (
	"fmt"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
)

// Rule N10. A master is recovered and fails again, so another is recovered. The first then returns as the
// help says: without its catalog, but with its metadata.
func TestTwoRecoveredMastersDoNotShareAFounding(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, daemontest.WithS3, fewVolumes)
		c.Expect(warnings.StateLost...)
		createBucket(t, c.Nodes[0], "first")
		c.AwaitMetadata()
		killNodes(c.Nodes...)
		for i, bucket := range []string{"lost", "second"} {
			recoverNode(t, c.Nodes[i], daemon.RecoverOptions{})
			c.Nodes[i].Start()
			createBucket(t, c.Nodes[i], bucket)
			if i == 0 {
				c.Nodes[i].Kill()
			}
		}
		loseDirs(t, c.Nodes[0], "raft")
		c.Nodes[0].Start()
		c.AwaitMetadata()
		wantBuckets(t, c, "first", "second")
	})
}

// The volumes are taken over before the metadata is recovered, so for a while their collection has no store.
func TestObjectsWhoseMetadataWaitsForARecoveryCannotBeDeleted(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 1, daemontest.WithS3, fewVolumes)
		c.Expect(warnings.StateLost...)
		n := c.Nodes[0]
		founded := c.AwaitMetadata()
		putPublicObject(t, c, n, "first")
		n.Stop()
		loseDirs(t, n, "raft")
		n.Start()
		c.Await("the volumes are taken over", func() error {
			out, err := c.TryOperate(cluster.Operation{TakeOver: &cluster.TakeOver{}})
			if err == nil && !out.TakeOver.Done {
				err = fmt.Errorf("%+v", *out.TakeOver)
			}
			return err
		})
		status, answer, _ := n.Master("POST", "/col/delete?collection="+volume.ReservedCollection(founded.Store))
		if status < 400 || !strings.Contains(string(answer), "may yet be recovered") {
			t.Fatalf("delete their collection: %d %s", status, answer)
		}
		n.Stop()
		recoverNode(t, n, daemon.RecoverOptions{MetadataOnly: true})
		n.Start()
		if s := c.AwaitMetadata(); s.Founding < founded.Founding+1000 {
			t.Errorf("the lost catalog may have used founding %d on other masters", s.Founding)
		}
		requestObject(t, c, n, "GET", "first", "")
	})
}
