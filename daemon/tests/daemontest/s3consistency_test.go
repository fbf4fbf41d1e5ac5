package daemontest_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"weedd/daemon/s3/access/signature"
	"weedd/daemon/tests/daemontest"
	"weedd/volume/base/testkit"
)

// consistencyClient changes the object "same" again and again, and knows what it must hold.
type consistencyClient struct {
	portClient
	c       *daemontest.Cluster
	writes  int
	content string
}

// wantAt reads and lists an object at each node, without a retry. An empty content means that the object must be gone.
func (s *consistencyClient) wantAt(nodes []*daemontest.Node, key, content string) {
	s.t.Helper()
	for _, n := range nodes {
		if content == "" {
			s.expect(http.StatusNotFound, n, "GET", "/photos/"+key, nil)
		} else if got := s.expect(http.StatusOK, n, "GET", "/photos/"+key, nil); string(got) != content {
			s.t.Errorf("%s reads %q in %s, want %q", n.Config.Address, got, key, content)
		}
		list := string(s.expect(http.StatusOK, n, "GET", "/photos?list-type=2", nil))
		if strings.Contains(list, "<Key>"+key+"</Key>") != (content != "") {
			s.t.Errorf("%s lists %s, while %s holds %q", n.Config.Address, list, key, content)
		}
	}
}

// changeAtEach deletes, creates and overwrites at each node in turn. All nodes must show each change at once.
func (s *consistencyClient) changeAtEach(nodes []*daemontest.Node) {
	s.t.Helper()
	for _, n := range nodes {
		s.expect(http.StatusNoContent, n, "DELETE", "/photos/same", nil)
		s.wantAt(nodes, "same", "")
		for range 2 {
			s.writes++
			s.content = fmt.Sprint("write ", s.writes)
			s.expect(http.StatusOK, n, "PUT", "/photos/same", []byte(s.content))
			s.wantAt(nodes, "same", s.content)
		}
	}
}

// createAtAll creates one new object at all nodes at once, unless it exists. Exactly one must succeed.
func (s *consistencyClient) createAtAll(nodes []*daemontest.Node) {
	s.t.Helper()
	key := fmt.Sprint("once-", s.writes)
	statuses := make([]int, len(nodes))
	var running sync.WaitGroup
	for i, n := range nodes {
		running.Go(func() {
			req := n.S3Request(signature.Signer{}, "PUT", "/photos/"+key, strings.NewReader(n.Config.Address))
			req.Header.Set("If-None-Match", "*")
			s.key.Sign(req, time.Now())
			r, err := testkit.Do(s.c.HTTP, req)
			if err != nil || r.Status != http.StatusOK && r.Status != http.StatusPreconditionFailed {
				s.t.Errorf("%v, %v", r, err)
			}
			statuses[i] = r.Status
		})
	}
	running.Wait()
	winner := slices.Index(statuses, http.StatusOK)
	if winner < 0 || slices.Contains(statuses[winner+1:], http.StatusOK) {
		s.t.Fatalf("conditional writes got the statuses %v", statuses)
	}
	s.wantAt(nodes, key, nodes[winner].Config.Address)
}

// awaitReturn waits until a node that has missed changes serves S3 again. Its first answer must be current.
func (s *consistencyClient) awaitReturn(n *daemontest.Node) {
	s.t.Helper()
	s.c.Await("the node serves S3 again", func() error {
		status, got, err := n.S3(s.key, "GET", "/photos/same", nil)
		if err != nil || status == http.StatusServiceUnavailable {
			return fmt.Errorf("%d %s %v", status, got, err)
		}
		if string(got) != s.content {
			s.t.Errorf("the node returns with %d %q, want %q", status, got, s.content)
		}
		return nil
	})
}

func TestS3IsStronglyConsistentAtEveryMaster(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, daemontest.WithS3, twoCopies)
		s := &consistencyClient{portClient: portClient{t, c.AddS3Key("app")}, c: c}
		s.expect(http.StatusOK, c.Nodes[0], "PUT", "/photos", nil)
		s.changeAtEach(c.Nodes)
		s.createAtAll(c.Nodes)
		for _, fault := range []struct {
			name       string
			ofLeader   bool
			begin, end func(*daemontest.Node)
		}{
			{"a follower is cut off", false, (*daemontest.Node).Isolate, (*daemontest.Node).Reconnect},
			{"the leader is cut off", true, (*daemontest.Node).Isolate, (*daemontest.Node).Reconnect},
			{"a follower is killed", false, (*daemontest.Node).Kill, (*daemontest.Node).Start},
			{"the leader is killed", true, (*daemontest.Node).Kill, (*daemontest.Node).Start},
		} {
			t.Log(fault.name)
			c.AwaitInSync()
			leader := c.AwaitMetadata().Leader
			i := slices.IndexFunc(c.Nodes, func(n *daemontest.Node) bool { return (n.Self.ID == leader) == fault.ofLeader })
			failed, others := c.Nodes[i], slices.Delete(slices.Clone(c.Nodes), i, i+1)
			fault.begin(failed)
			s.wantAt(others, "same", s.content)
			s.changeAtEach(others)
			s.createAtAll(others)
			if failed.Running() { // it has only outdated metadata
				s.expect(http.StatusServiceUnavailable, failed, "GET", "/photos?list-type=2", nil)
			}
			fault.end(failed)
			s.awaitReturn(failed)
			c.AwaitReady()
		}
		s.changeAtEach(c.Nodes)
	})
}
