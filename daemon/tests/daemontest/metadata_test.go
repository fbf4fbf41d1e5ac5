package daemontest_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon"
	"weedd/daemon/config"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
	"weedd/volume/base/testkit"
	"weedd/volume/base/vfs"
)

var metadataAdmin = metadata.Caller{Admin: true}

func createBucket(t *testing.T, n *daemontest.Node, name string) {
	t.Helper()
	if _, err := n.Metadata().Do(t.Context(), metadata.Command{Caller: metadataAdmin, Bucket: metadata.BucketRef{Name: name}, CreateBucket: &metadata.CreateBucket{}}); err != nil {
		t.Fatalf("create bucket %s: %v", name, err)
	}
}

// putPublicObject creates a bucket that anybody may write to, and puts an object into it.
func putPublicObject(t *testing.T, c *daemontest.Cluster, n *daemontest.Node, bucket string) {
	t.Helper()
	_, err := n.Metadata().Do(t.Context(), metadata.Command{Caller: metadataAdmin, Bucket: metadata.BucketRef{Name: bucket}, CreateBucket: &metadata.CreateBucket{ACL: rights.PublicReadWrite}})
	if err != nil {
		t.Fatal(err)
	}
	requestObject(t, c, n, "PUT", bucket, "an object")
}

func requestObject(t *testing.T, c *daemontest.Cluster, n *daemontest.Node, method, bucket, body string) {
	t.Helper()
	r, err := testkit.Send(c.HTTP, method, "http://"+n.Self.S3HTTP+"/"+bucket+"/object", []byte(body), "X-Amz-Acl", "public-read")
	if err != nil || r.Status != http.StatusOK {
		t.Fatal(r, err)
	}
}

func listBuckets(t *testing.T, n *daemontest.Node) (buckets []string, err error) {
	answer, err := n.Metadata().Ask(t.Context(), metadata.Query{Caller: metadataAdmin, ListBuckets: &metadata.Page{Limit: metadata.MaxPage}})
	for _, b := range answer.Buckets {
		buckets = append(buckets, b.Name)
	}
	return buckets, err
}

// wantBuckets checks the buckets at every running node.
func wantBuckets(t *testing.T, c *daemontest.Cluster, want ...string) {
	t.Helper()
	for i, n := range c.Nodes {
		if !n.Running() {
			continue
		}
		if got, err := listBuckets(t, n); err != nil || !slices.Equal(got, want) {
			t.Fatalf("node %d has the buckets %q, %v; want %q", i+1, got, err, want)
		}
	}
}

func metadataSummary(t *testing.T, n *daemontest.Node) metadata.Summary {
	t.Helper()
	answer, err := n.Metadata().Ask(t.Context(), metadata.Query{Caller: metadataAdmin, Summary: new(struct{})})
	if err != nil {
		t.Fatal(err)
	}
	return *answer.Summary
}

// awaitMetadataPhase waits until a master shows a phase, and a reason that has all the texts.
func awaitMetadataPhase(c *daemontest.Cluster, n *daemontest.Node, phase cluster.NamesPhase, says ...string) {
	c.T.Helper()
	c.Await(fmt.Sprintf("the metadata is %s and says %q", phase, says), func() error {
		s := n.MetadataState()
		if s.Phase != phase || slices.ContainsFunc(says, func(text string) bool { return !strings.Contains(s.WaitsFor, text) }) {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
}

// loseDirs removes directories from the data directory of a node that does not run.
func loseDirs(t *testing.T, n *daemontest.Node, dirs ...string) {
	t.Helper()
	for _, dir := range dirs {
		removeAll(t, filepath.Join(n.Config.Data, dir))
	}
}

func metadataFiles(n *daemontest.Node, pattern string) []string {
	found, _ := filepath.Glob(filepath.Join(n.Config.Data, "names", pattern))
	return found
}

// damageMetadataLog changes a text wherever the log of the metadata has it.
func damageMetadataLog(t *testing.T, n *daemontest.Node, text string) {
	t.Helper()
	changeMetadataLog(t, n, func(b []byte) []byte { return bytes.ReplaceAll(b, []byte(text), []byte(strings.ToUpper(text))) })
}

// changeMetadataLog changes both files of the log of the metadata.
func changeMetadataLog(t *testing.T, n *daemontest.Node, change func([]byte) []byte) {
	t.Helper()
	for _, name := range []string{"raft.db", "journal"} {
		path := metadataFiles(n, "*/member/"+name)[0]
		b, err := os.ReadFile(path)
		if err := errors.Join(err, os.WriteFile(path, change(b), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

func killNodes(nodes ...*daemontest.Node) {
	for _, n := range nodes {
		n.Kill()
	}
}

func startNodes(nodes ...*daemontest.Node) {
	for _, n := range nodes {
		n.Start()
	}
}

func recoverNode(t *testing.T, n *daemontest.Node, o daemon.RecoverOptions) daemon.Recovered {
	t.Helper()
	done, err := daemon.Recover(vfs.OS{}, n.Config, o)
	if err != nil {
		t.Fatal(err)
	}
	return done
}

func removeMaster(c *daemontest.Cluster, n *daemontest.Node) error {
	_, err := c.TryOperate(cluster.Operation{Remove: &cluster.RemoveVoter{Master: n.Self.MasterHTTP}})
	return err
}

// submitFile stores a file, and returns its key.
func submitFile(c *daemontest.Cluster, n *daemontest.Node) volume.Key {
	c.T.Helper()
	var id volume.FileID
	c.Await("a file is stored", func() error {
		fid, err := n.Submit("", []byte("a file"))
		if err == nil {
			id, err = volume.ParseFileID(fid)
		}
		return err
	})
	return id.Key
}

func TestOneMasterFoundsTheMetadataOnce(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 1, daemontest.WithS3)
		n := c.Nodes[0]
		createBucket(t, n, "first") // waits for the founding
		founded := c.AwaitMetadata()
		if v, err := c.View(); err != nil || v.Oldest.Protocol != cluster.TrashVersion {
			t.Errorf("status does not say that a downgrade is ruled out: %+v, %v", v.Oldest, err)
		}
		n.Stop()
		n.Start()
		wantBuckets(t, c, "first")
		if s := c.AwaitMetadata(); s.Store != founded.Store || s.Founding != 1 {
			t.Errorf("after a restart: %+v; before: %+v", s, founded)
		}
	})
}

// S3 is turned on in a running cluster, one master at a time. Then masters stop, come and go.
func TestTheMetadataFollowsTheMasters(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3)
		began := time.Now()
		if _, err := listBuckets(t, c.Nodes[0]); !errors.Is(err, volume.ErrBadRequest) || time.Since(began) > 0 || c.Nodes[0].MetadataState().Phase != cluster.NamesOff {
			t.Errorf("without S3: %v after %v", err, time.Since(began))
		}
		for i, n := range c.Nodes {
			for _, n := range c.Nodes {
				if _, err := os.Stat(filepath.Join(n.Config.Data, "names")); !errors.Is(err, fs.ErrNotExist) {
					t.Fatalf("a directory of metadata while %d masters have [s3]: %v", i, err)
				}
			}
			n.Stop()
			daemontest.WithS3(i, &n.Config)
			n.Start()
			c.AwaitReady()
			if i < 2 {
				awaitMetadataPhase(c, n, cluster.NamesWaiting, "[s3]", c.Nodes[2].Self.MasterHTTP)
			}
		}
		s := c.AwaitMetadata()
		createBucket(t, c.Nodes[0], "first")

		lead := c.Nodes[slices.IndexFunc(c.Nodes, func(n *daemontest.Node) bool { return n.Self.ID == s.Leader })]
		lead.Stop()
		other := c.Nodes[slices.IndexFunc(c.Nodes, (*daemontest.Node).Running)]
		if s := other.MetadataState(); s.Leader == "" || s.IsWhole() {
			t.Errorf("right after the leader's planned stop: %+v", s)
		}
		c.Expect("a master does not answer")
		lead.Config.Internal.Port += 100 // it returns at another address
		lead.Start()
		c.AwaitMetadata()

		c.Add(3) // without the section
		c.AwaitMetadata()
		wantBuckets(t, c, "first")

		// Two of four go. Had the metadata's group kept them, it would have no majority now.
		for _, gone := range c.Nodes[:2] {
			gone.Kill()
			c.Await("a master is removed", func() error { return removeMaster(c, gone) })
			c.AwaitMetadata()
		}
		createBucket(t, c.Nodes[3], "second")
		wantBuckets(t, c, "first", "second")
	})
}

func TestAMasterThatLostItsMetadataComesBackByItself(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, daemontest.WithS3)
		founded := c.AwaitMetadata()
		createBucket(t, c.Nodes[0], "first-bucket")
		c.Expect(warnings.RaftStateLost...)
		c.Expect("this master has no usable raft state", "this master has rejoined as a new member")
		for i, harm := range []func(*daemontest.Node){
			func(n *daemontest.Node) { loseDirs(t, n, "names") },
			func(n *daemontest.Node) { damageMetadataLog(t, n, "first-bucket") },
			func(n *daemontest.Node) {
				loseDirs(t, n, ".", "../volumes")
				n.Config.Gossip.Join = []string{c.Nodes[0].Self.Gossip}
			},
		} {
			c.Nodes[i].Kill()
			harm(c.Nodes[i])
			c.Nodes[i].Start()
			c.AwaitReady()
			if s := c.AwaitMetadata(); s.Founding != founded.Founding {
				t.Fatalf("%+v", s)
			}
		}
		if len(metadataFiles(c.Nodes[1], "*/member.damaged-*")) != 1 {
			t.Errorf("the damaged metadata was not set aside: %q", metadataFiles(c.Nodes[1], "*/*"))
		}
		c.Nodes[0].Kill() // two that have come back are a majority
		wantBuckets(t, c, "first-bucket")
	})
}

// Rule N11. The metadata of one master cannot be opened, so the store does not open either.
func TestMetadataThatCannotBeOpenedStopsNothingElse(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.New(t)
		c.Expect("metadata of S3 has stopped")
		var obstacle string
		c.Start(1, daemontest.WithS3, fewVolumes, func(_ int, cfg *config.Config) {
			obstacle = filepath.Join(cfg.Data, "names")
			if err := errors.Join(os.MkdirAll(cfg.Data, 0o700), os.WriteFile(obstacle, nil, 0o600)); err != nil {
				t.Fatal(err)
			}
		})
		n := c.Nodes[0]
		submitFile(c, n)
		c.Await("the founding has failed, and is repeated", func() error {
			if s := n.MetadataState(); s.Phase != cluster.NamesFounding || s.Founding < 2 || !strings.Contains(s.Members[0].Error, "not a directory") {
				return fmt.Errorf("%+v", s)
			}
			return nil
		})
		c.AwaitReady()
		if err := os.Remove(obstacle); err != nil {
			t.Fatal(err)
		}
		c.AwaitMetadata()
		createBucket(t, n, "first")
	})
}

// The founder is lost after it has admitted one master, and before the third could join.
func TestAStoreThatNeverOpenedIsFoundedAgain(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.New(t)
		c.Expect("metadata of S3 has stopped")
		c.Expect(warnings.RaftStateLost...)
		c.Start(3)
		killNodes(c.Nodes...)
		for i, n := range c.Nodes {
			daemontest.WithS3(i, &n.Config)
			if err := os.WriteFile(filepath.Join(n.Config.Data, "names"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		startNodes(c.Nodes...)
		awaitMetadataPhase(c, c.Nodes[0], cluster.NamesFounding)
		founder := c.Leader()
		others := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *daemontest.Node) bool { return n == founder })
		loseDirs(t, founder, "names")
		loseDirs(t, others[0], "names")
		var first cluster.NamesState
		c.Await("two masters vote", func() error {
			first = founder.MetadataState()
			if len(slices.DeleteFunc(slices.Clone(first.Members), func(m cluster.NamesMember) bool { return !m.Voter })) != 2 {
				return fmt.Errorf("%+v", first)
			}
			return nil
		})
		if _, err := listBuckets(t, founder); !errors.Is(err, volume.ErrUnavailable) || !strings.Contains(err.Error(), "being created") {
			t.Errorf("before the store is open: %v", err)
		}
		founder.Kill()
		loseDirs(t, founder, "names")
		loseDirs(t, others[1], "names")
		founder.Start()
		if s := c.AwaitMetadata(); s.Founding <= first.Founding || s.Store == first.Store {
			t.Errorf("%+v after %+v", s, first)
		}
		c.Await("the first founding is set aside", func() error {
			if len(metadataFiles(others[0], first.Store+"-*.aside-*")) != 1 {
				return fmt.Errorf("%q", metadataFiles(others[0], "*"))
			}
			return nil
		})
	})
}

// Rule N10. Two masters lose their metadata, and the third is recovered. Later the two get their old
// directories back, which are a majority of the old founding.
func TestTheMetadataAloneIsRecovered(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, daemontest.WithS3, fewVolumes)
		c.Expect(warnings.RaftStateLost...)
		founded := c.AwaitMetadata()
		left, others := c.Nodes[0], c.Nodes[1:]
		createBucket(t, left, "first")
		c.AwaitMetadata()
		swap := func() { // the metadata of the others, and that in their attics
			for _, n := range others {
				n.Kill()
				dir, attic := filepath.Join(n.Config.Data, "names"), filepath.Join(n.Config.Data, "attic")
				if err := errors.Join(os.MkdirAll(attic, 0o700), os.Rename(dir, dir+".0"), os.Rename(attic, dir), os.Rename(dir+".0", attic)); err != nil {
					t.Fatal(err)
				}
			}
		}
		swap()
		startNodes(others...)
		left.Kill()
		left.Start() // its metadata is now only in its log
		awaitMetadataPhase(c, left, cluster.NamesOpen, "no leader", "stop "+left.Self.MasterHTTP, "weedd recover --names")
		c.AwaitReady()
		key := submitFile(c, left) // rule N11

		left.Kill()
		c.Await("the only master with metadata is not removed", func() error {
			if err := removeMaster(c, left); err == nil {
				t.Fatal("it was removed")
			} else if !strings.Contains(err.Error(), "metadata of S3 has no majority") {
				return err
			}
			return nil
		})
		if done := recoverNode(t, left, daemon.RecoverOptions{MetadataOnly: true}); done.Recovered != nil || done.Metadata.Store != founded.Store {
			t.Errorf("%+v", done)
		}
		left.Start()
		recovered := c.AwaitMetadata()
		if spared := metadataSummary(t, left).Spared; spared <= key || recovered.Store != founded.Store || recovered.Founding <= founded.Founding {
			t.Errorf("the sweep spares keys below %d, but %d was given out; %+v", spared, key, recovered)
		}
		createBucket(t, left, "second")
		wantBuckets(t, c, "first", "second")

		left.Kill()
		swap()
		startNodes(others...)
		c.AwaitReady()
		if got, err := listBuckets(t, others[0]); !errors.Is(err, volume.ErrUnavailable) {
			t.Errorf("the old majority has answered: %q, %v", got, err)
		}
	})
}

func TestRecoveredMetadataDoesNotReplaceMetadataThatWorks(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, daemontest.WithS3)
		c.Expect(warnings.RaftStateLost...)
		founded := c.AwaitMetadata()
		var buckets []string
		for i, says := range []string{"recovered metadata of S3 is not used", "metadata of S3 is not emptied"} {
			n := c.Nodes[i]
			n.Kill()
			buckets = append(buckets, fmt.Sprint("missed-", i))
			createBucket(t, c.Nodes[2], buckets[i])
			recoverNode(t, n, daemon.RecoverOptions{MetadataOnly: true, EmptyMetadata: i == 1})
			c.Expect(says)
			killNodes(c.Nodes...)
			startNodes(c.Nodes...) // so the others have no leader yet
			if s := c.AwaitMetadata(); s.Founding != founded.Founding || !strings.Contains(n.Log(), says) {
				t.Fatalf("%+v; the log should say %q", s, says)
			}
			wantBuckets(t, c, buckets...)
		}
	})
}

// Rule N10. All start at once, as on a host with disks, so the other two have a majority for their old metadata.
// The recovered master uses its own instead if its first try follows its election, before they have joined. That race
// is lost in up to half of the attempts on a busy machine, and must be reported too.
func TestARecoveryIsReportedAlthoughTheOthersKeepTheirMetadata(t *testing.T) {
	t.Parallel()
	const attempts = 25
	for range attempts {
		var isKept bool
		daemontest.Run(t, func(t *testing.T) { isKept = recoverBesideOldMetadata(t) })
		if isKept || t.Failed() {
			return
		}
	}
	t.Errorf("the recovered metadata was used in each of %d attempts", attempts)
}

// recoverBesideOldMetadata checks that a recovery is reported, and returns whether the old metadata has stayed in use.
func recoverBesideOldMetadata(t *testing.T) (isKept bool) {
	c := daemontest.Start(t, 3, daemontest.WithS3, fewVolumes)
	c.Expect(warnings.StateLost...)
	c.Expect("recovered metadata of S3 is not used")
	founded, left := c.AwaitMetadata(), c.Nodes[0]
	key := submitFile(c, left)
	killNodes(c.Nodes...)
	recoverNode(t, left, daemon.RecoverOptions{})
	for _, n := range c.Nodes[1:] {
		loseDirs(t, n, "raft")
	}
	startNodes(c.Nodes...)
	isKept = c.AwaitMetadata().Founding == founded.Founding
	c.AwaitProblem("that the metadata may lack changes", func(p cluster.ViewProblem) bool { return p.Type == "sweep-spares" })
	if spared := metadataSummary(t, left).Spared; spared <= key {
		t.Errorf("the sweep spares keys below %d, but %d was given out", spared, key)
	}
	return isKept
}

// Rule N10. The other two masters return as new members, with their old metadata still on disk.
func TestBothGroupsAreRecovered(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, daemontest.WithS3, fewVolumes)
		c.Expect(warnings.StateLost...)
		c.AwaitMetadata()
		left, others := c.Nodes[0], c.Nodes[1:]
		createBucket(t, left, "first")
		key := submitFile(c, left)
		c.AwaitMetadata()
		killNodes(c.Nodes...)
		if done := recoverNode(t, left, daemon.RecoverOptions{}); done.Recovered == nil || done.Metadata == nil {
			t.Fatalf("%+v", done)
		}
		left.Start()
		wantBuckets(t, c, "first")
		if spared := metadataSummary(t, left).Spared; spared <= key {
			t.Errorf("the sweep spares keys below %d, but %d was given out", spared, key)
		}
		createBucket(t, left, "second")
		for _, n := range others {
			loseDirs(t, n, "raft")
			n.Start()
		}
		c.AwaitMetadata()
		left.Kill()
		wantBuckets(t, c, "first", "second")
	})
}

func TestTheOnlyMasterHasDamagedMetadata(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 1, daemontest.WithS3)
		c.Expect("this master has no usable raft state")
		n := c.Nodes[0]
		createBucket(t, n, "first")
		createBucket(t, n, "damaged-bucket")
		n.Kill()
		damageMetadataLog(t, n, "damaged-bucket")
		n.Start()
		awaitMetadataPhase(c, n, cluster.NamesLost, "stop "+n.Self.MasterHTTP, "weedd recover --names --yes")
		c.AwaitReady() // rule N11
		n.Stop()
		recoverNode(t, n, daemon.RecoverOptions{MetadataOnly: true})
		n.Start()
		if got, err := listBuckets(t, n); err != nil || !slices.Contains(got, "first") {
			t.Errorf("%q, %v", got, err)
		}
	})
}

// Rule N10.
func TestLostMetadataIsNotFoundedAgainUntilTheOperatorSaysSo(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 1, daemontest.WithS3)
		n := c.Nodes[0]
		founded := c.AwaitMetadata()
		putPublicObject(t, c, n, "first")
		collection := volume.ReservedCollection(founded.Store)
		if status, answer, _ := n.Master("POST", "/col/delete?collection="+collection); status < 400 {
			t.Errorf("the collection of the present store was deleted: %d %s", status, answer)
		}
		n.Stop()
		loseDirs(t, n, "names")
		n.Start()
		time.Sleep(30 * time.Second) // longer than a store that never opened may have no leader
		awaitMetadataPhase(c, n, cluster.NamesLost, "--empty-names")
		n.Stop()
		for _, o := range []daemon.RecoverOptions{{}, {MetadataOnly: true}} {
			if _, err := daemon.Recover(vfs.OS{}, n.Config, o); err == nil || !strings.HasPrefix(err.Error(), "this master has no readable metadata") {
				t.Errorf("%+v: %v", o, err)
			}
		}
		recoverNode(t, n, daemon.RecoverOptions{MetadataOnly: true, EmptyMetadata: true})
		n.Start()
		if s := c.AwaitMetadata(); s.Store == founded.Store || !slices.Equal(s.Leftovers, []string{collection}) {
			t.Errorf("the old blobs must be left over, where the new store does not sweep: %+v", s)
		}
		if status, answer, err := n.Master("POST", "/col/delete?collection="+collection); err != nil || status >= 300 || len(n.MetadataState().Leftovers) > 0 {
			t.Errorf("delete the old collection: %d %s, %v", status, answer, err)
		}
		createBucket(t, n, "second")
		n.Stop()
		n.Start()
		wantBuckets(t, c, "second") // the request counts once
	})
}

// The catalog is lost, but the metadata is not. A new store would hide it. It is recovered
// before the new catalog knows of any key (rule N10).
func TestMetadataOutlivesATakeover(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 1, daemontest.WithS3, fewVolumes)
		c.Expect(warnings.StateLost...)
		n := c.Nodes[0]
		founded := c.AwaitMetadata()
		putPublicObject(t, c, n, "first")
		key := submitFile(c, n)
		n.Stop()
		loseDirs(t, n, "raft")
		n.Start()
		takeOver := func(what string, reached func(cluster.TakenOver) bool) {
			c.Await(what, func() error {
				out, err := c.TryOperate(cluster.Operation{TakeOver: &cluster.TakeOver{}})
				if err == nil && !reached(*out.TakeOver) {
					err = fmt.Errorf("%+v", *out.TakeOver)
				}
				return err
			})
		}
		takeOver("a cluster is founded", func(t cluster.TakenOver) bool { return t.Founds })
		awaitMetadataPhase(c, n, cluster.NamesWaiting, "metadata of a lost cluster", "weedd recover --names")
		n.Stop()
		recoverNode(t, n, daemon.RecoverOptions{MetadataOnly: true})
		n.Start()
		wantBuckets(t, c, "first")
		takeOver("the volumes are taken over", func(t cluster.TakenOver) bool { return t.Done })
		c.AwaitMetadata()
		if s := metadataSummary(t, n); s.Store != founded.Store || s.Spared <= key {
			t.Errorf("%+v; key %d was given out", s, key)
		}
		requestObject(t, c, n, "GET", "first", "")
	})
}
