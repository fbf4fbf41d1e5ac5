package daemontest_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/tests/daemontest"
	"weedd/volume"
	"weedd/volume/base/testkit"
)

// The answer to an operation is valid for the next request at any node, even over
// connections that were open before. A node that is cut off is named in the answer, and
// does not use outdated state when it is back.
func TestWhatAnOperationAnsweredHoldsAtEveryNode(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3)
		for i := range 6 {
			o := operations{t, c, c.Nodes[i%3], c.Nodes}
			fid := o.store(fmt.Sprint("c", i), i%2)
			if away := o.deleteCollection(fmt.Sprint("c", i)); away != "" {
				t.Errorf("%s is named as away", away)
			}
			o.isGone(fid)
			o.isAnew(fmt.Sprint("c", i))
			o.readOnly(fmt.Sprint("c", i))
		}

		leader := c.Leader()
		var others []*daemontest.Node
		for _, n := range c.Nodes {
			if n != leader {
				others = append(others, n)
			}
		}
		gone, there := others[0], []*daemontest.Node{leader, others[1]}
		fid := operations{t, c, leader, c.Nodes}.store("last", 1)
		gone.Isolate()
		o := operations{t, c, others[1], there}
		began := time.Now()
		if away := o.deleteCollection("last"); !strings.Contains(away, gone.Self.VolumeHTTP) || !strings.Contains(away, gone.Self.MasterHTTP) {
			t.Errorf("away: %q; %s and %s are", away, gone.Self.MasterHTTP, gone.Self.VolumeHTTP)
		}
		if took := time.Since(began); took >= leader.Config.Limits.Hold {
			t.Errorf("a node that is down was waited for for %v", took)
		}
		o.isGone(fid)
		// A master waits only 2 s for the leader's decisions. TCP retransmits them 1.4 and 3 s after
		// the cut, so the cut ends shortly before the latter.
		time.Sleep(time.Until(began.Add(2700 * time.Millisecond)))
		gone.Reconnect()
		c.Await("the node that was down hears the leader", func() error {
			var raft struct {
				Contact string `json:"last_contact"`
			}
			_, body, err := gone.Master(http.MethodGet, "/raft/stats")
			if err == nil {
				err = json.Unmarshal(body, &raft)
			}
			if ago, e := time.ParseDuration(raft.Contact); err == nil && (e != nil || ago > 200*time.Millisecond) {
				err = fmt.Errorf("%s", body)
			}
			return err
		})
		if status, body, err := gone.Master(http.MethodGet, "/dir/lookup?volumeId="+fid); err != nil || status != http.StatusNotFound {
			t.Errorf("it looks up a deleted volume: %d %s, %v", status, body, err)
		}
	})
}

// operations are requested at one node, and checked at all running ones.
type operations struct {
	t     *testing.T
	c     *daemontest.Cluster
	by    *daemontest.Node
	there []*daemontest.Node
}

// store stores a file and waits until every node can find it.
func (o operations) store(collection string, copies int) (fid string) {
	o.t.Helper()
	fid = o.by.AwaitSubmit(fmt.Sprintf("collection=%s&replication=00%d", collection, copies), []byte("old"))
	for _, n := range o.there {
		if b, err := n.Read(fid); err != nil || string(b) != "old" {
			o.t.Fatalf("%q, %v", b, err)
		}
		if status, b, err := n.Do(http.MethodPost, "/"+fid, []byte("old")); err != nil || status/100 != 2 {
			o.t.Fatalf("%d %s, %v", status, b, err)
		}
	}
	return fid
}

func (o operations) deleteCollection(name string) (away string) {
	o.t.Helper()
	res, err := o.c.HTTP.Post("http://"+o.by.Self.MasterHTTP+"/col/delete?collection="+name, "", nil)
	if err != nil {
		o.t.Fatal(err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusNoContent {
		o.t.Fatalf("delete collection %s: %s", name, res.Status)
	}
	return res.Header.Get("Weedd-Away")
}

// isGone checks that a file of a deleted collection is gone.
func (o operations) isGone(fid string) {
	o.t.Helper()
	began := time.Now()
	for _, n := range o.there {
		for _, method := range []string{http.MethodGet, http.MethodDelete} {
			if status, b, err := n.Do(method, "/"+fid, nil); err != nil || status != http.StatusNotFound {
				o.t.Errorf("%s of a deleted file: %d %s, %v", method, status, b, err)
			}
		}
		if status, b, err := n.Do(http.MethodPost, "/"+fid, []byte("new")); err != nil || status != http.StatusInternalServerError {
			o.t.Errorf("write to a deleted volume: %d %s, %v", status, b, err)
		}
		if status, b, err := n.Master(http.MethodGet, "/dir/lookup?volumeId="+fid); err != nil || status != http.StatusNotFound {
			o.t.Errorf("lookup of a deleted volume: %d %s, %v", status, b, err)
		}
	}
	if took := time.Since(began); took >= o.by.Config.Limits.Hold {
		o.t.Errorf("a request was held: they took %v", took)
	}
}

// isAnew uploads to a collection that was just deleted.
func (o operations) isAnew(collection string) {
	o.t.Helper()
	for _, n := range o.there {
		fid := n.MustSubmit("collection="+collection, []byte("new"))
		for _, n := range o.there {
			if b, err := n.Read(fid); err != nil || string(b) != "new" {
				o.t.Errorf("a file that was acknowledged: %q, %v", b, err)
			}
		}
	}
}

// readOnly makes a volume read-only for which a master assigns ids, and then writable
// again.
func (o operations) readOnly(collection string) {
	o.t.Helper()
	id := o.assign(o.by, collection).Volume
	o.operate(cluster.Operation{ReadOnly: &cluster.ReadOnly{Volumes: []volume.ID{id}}})
	for _, n := range o.there {
		for range 8 {
			if o.assign(n, collection).Volume == id {
				o.t.Fatalf("an id on volume %d, which is read-only", id)
			}
		}
	}
	o.operate(cluster.Operation{ReadOnly: &cluster.ReadOnly{Volumes: []volume.ID{id}, Undo: true}})
	for i, n := range o.there {
		fid := volume.FileID{Volume: id, Key: 1<<40 + volume.Key(i), Cookie: 1}
		if status, b, err := n.Do(http.MethodPost, "/"+fid.String(), []byte("new")); err != nil || status != http.StatusCreated {
			o.t.Errorf("write to a volume that takes writes again: %d %s, %v", status, b, err)
		}
	}
}

func (o operations) assign(n *daemontest.Node, collection string) volume.FileID {
	o.t.Helper()
	_, body, err := n.Master(http.MethodGet, "/dir/assign?collection="+collection)
	var out struct{ FID string }
	if err != nil || json.Unmarshal(body, &out) != nil {
		o.t.Fatalf("assign: %s, %v", body, err)
	}
	id, err := volume.ParseFileID(out.FID)
	if err != nil {
		o.t.Fatalf("assign: %s, %v", body, err)
	}
	return id
}

func (o operations) operate(op cluster.Operation) {
	o.t.Helper()
	b, err := json.Marshal(op)
	if err != nil {
		o.t.Fatal(err)
	}
	r, err := testkit.Send(o.c.HTTP, http.MethodPost, "http://"+o.by.Self.MasterHTTP+"/cluster/operation", b, "Content-Type", "application/json")
	if err != nil || r.Status != http.StatusOK || bytes.Contains(r.Body, []byte(`"waits"`)) {
		o.t.Fatal(r, err)
	}
}
