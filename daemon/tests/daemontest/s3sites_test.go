package daemontest_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/cli"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
)

// noticeTime is how long the guide gives a source to notice a target that answers.
const noticeTime = time.Minute + 15*time.Second

// twoSites is a bucket with a mirror or replica, the target "far", in another cluster.
type twoSites struct {
	t         *testing.T
	here, far *s3BackupHost
	key       signature.Signer // of the target
}

func inTwoSites(t *testing.T, kind metadata.TargetKind, test func(*twoSites)) {
	runParallel(t, func(t *testing.T) { test(newTwoSites(t, kind, 0)) })
}

// newTwoSites starts the far site with a protocol version; 0 is this build's.
func newTwoSites(t *testing.T, kind metadata.TargetKind, protocol uint8) *twoSites {
	s := &twoSites{t: t, here: newS3BackupHost(t, 1)}
	s.here.c.Expect(warnings.TargetAway...)
	far := s.here.c.Neighbor().Neighbor()
	far.Protocol = protocol
	s.far = &s3BackupHost{backupHost: newBackupHost(t, far.Start(1, s3BackupSettings))}
	s.far.key = s.far.c.AddS3Key("app")
	s.far.s3("PUT", "/photos", "")
	s.key = s.far.key
	if kind == metadata.Replica {
		s.key = s.far.c.AddS3Key("source")
		s.here.update("photos", metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled)})
		s.at(s.far, 0, "weedd s3 replica accept photos --key source")
	}
	for _, key := range []string{"a", "b", "c"} {
		s.here.s3("PUT", "/photos/"+key, "the first "+key)
	}
	said := s.at(s.here, 0, fmt.Sprintf("weedd s3 target add far --bucket photos --%s http://%s:9000/photos", kind, s.far.c.Address(0)))
	s.settle()
	s.follow(s.here, 0, said, "target list", "far: compared at")
	return s
}

// at runs a command at a site, and returns all that it prints.
func (s *twoSites) at(site *s3BackupHost, exit int, line string, says ...string) string {
	s.t.Helper()
	args := strings.Fields(line)[1:]
	if !strings.Contains(line, "--master") {
		args = append(args, "--master", site.node().Self.MasterHTTP)
	}
	env := cli.Env{Dial: site.c.Dial, FS: site.disk, Environ: []string{"AWS_ACCESS_KEY_ID=" + s.key.AccessKey, "AWS_SECRET_ACCESS_KEY=" + s.key.Secret}}
	out := daemontest.Command(s.t.Context(), env, args...)
	if err := out.Want(exit, says...); err != nil {
		s.t.Fatalf("%s: %v", line, err)
	}
	return out.Text()
}

// advised returns the command of S3 that a text has, with its name and flags.
func (s *twoSites) advised(text, command string) string {
	s.t.Helper()
	line := regexp.MustCompile(`weedd s3 ` + command + `( far| photos)?( --(key|master) [\w.:]+| --[\w-]+)*`).FindString(text)
	if line == "" {
		s.t.Fatalf("weedd s3 %s is not advised in:\n%s", command, text)
	}
	return line
}

func (s *twoSites) follow(site *s3BackupHost, exit int, text, command string, says ...string) string {
	s.t.Helper()
	return s.at(site, exit, s.advised(text, command), says...)
}

// problem waits for a problem of the source, and returns its advice.
func (s *twoSites) problem(kind, says string) string {
	s.t.Helper()
	advice := func(p cluster.ViewProblem) string { return p.First + "\n" + p.Command }
	return advice(s.here.c.AwaitProblem(kind+" with "+says, func(p cluster.ViewProblem) bool { return p.Type == kind && strings.Contains(advice(p), says) }))
}

func (s *twoSites) feed() metadata.Feed {
	return s.here.ask(metadata.Query{Targets: new(struct{})}).Targets[0].Feed
}

// settle waits until the source says that the target has all.
func (s *twoSites) settle() {
	s.t.Helper()
	s.here.c.AwaitView("the target has caught up", func(v cluster.View) error {
		if f := s.feed(); f.Backlog > 0 || f.NeedsComparison() || len(v.S3.Targets) == 0 || v.S3.Targets[0].LastError != "" {
			return fmt.Errorf("%+v", f)
		}
		return nil
	})
}

// wantHealed gives the source its time to notice, and then reads every version at the replica.
func (s *twoSites) wantHealed() {
	s.t.Helper()
	time.Sleep(noticeTime)
	s.settle()
	for _, o := range s.here.versions("photos", "") {
		if target := "/photos/" + o.Key + "?versionId=" + string(o.Version); !o.DeleteMarker {
			_, want := s.here.s3("GET", target, "")
			s.far.wantObject(target, want)
		}
	}
	s.at(s.here, 0, "weedd s3 target compare far", "far has all")
}

// snapshot copies all files of the far site, and returns the function that puts them back.
func (s *twoSites) snapshot() (restore func()) {
	n, saved := s.far.node(), s.t.TempDir()
	whileStopped := func(change func(host string) error) {
		n.Stop()
		if err := change(filepath.Dir(n.Config.Data)); err != nil {
			s.t.Fatal(err)
		}
		n.Start()
		s.far.c.AwaitMetadata()
	}
	whileStopped(func(host string) error { return os.CopyFS(saved, os.DirFS(host)) })
	return func() {
		whileStopped(func(host string) error { return errors.Join(os.RemoveAll(host), os.CopyFS(host, os.DirFS(saved))) })
	}
}

func TestAReplicaGetsItsLostBytesAgain(t *testing.T) {
	inTwoSites(t, metadata.Replica, func(s *twoSites) {
		s.far.c.Encrypt(daemontest.KeyA)
		s.here.putInParts("/photos/large", strings.Repeat("x", metadata.MinPartSize), "the end")
		s.here.s3("PUT", "/photos/a", strings.Repeat("second", 100<<10))
		s.settle()
		s.at(s.here, 0, "weedd s3 target pause far")
		s.far.loseBlobs()
		time.Sleep(2 * noticeTime)
		said := s.at(s.here, 1, "weedd s3 target compare far --heal", "missing at the target: 5")
		s.at(s.far, 1, "weedd s3 check", "from its source")
		s.follow(s.here, 0, said, "target resume")
		s.wantHealed()

		s.far.loseBlobs()
		s.wantHealed()
		s.at(s.far, 0, "weedd s3 check")
	})
}

func TestAReplicaWithAnUnreadableVolumeIsNotCalledComplete(t *testing.T) {
	inTwoSites(t, metadata.Replica, func(s *twoSites) {
		s.far.c.Expect("copy is missing on this node")
		n, id := s.far.node(), s.far.blobsOf("photos", "b")[0][0].ID.Volume
		n.Stop()
		removeCopy(n, id)
		n.Start()
		time.Sleep(4 * time.Minute)
		s.problem("target-incomplete", "cannot be read")
		s.at(s.here, 1, "weedd s3 target compare far", "cannot be read")
		s.far.forget(id)
		s.wantHealed()
	})
}

// The versions that it loses are neither the oldest nor the newest.
func TestASourceNoticesAReplicaThatWentBackInTime(t *testing.T) {
	for _, sourceRestarts := range []bool{false, true} {
		t.Run(fmt.Sprint("the source restarts: ", sourceRestarts), func(t *testing.T) {
			inTwoSites(t, metadata.Replica, func(s *twoSites) {
				restore := s.snapshot()
				s.wantHealed()
				s.here.s3("PUT", "/photos/lost", "after the snapshot")
				s.settle()
				source := s.here.node()
				if sourceRestarts {
					source.Stop()
				}
				restore()
				if sourceRestarts {
					source.Start()
					s.here.c.AwaitMetadata()
				}
				s.here.s3("PUT", "/photos/newest", "after the restore")
				s.wantHealed()

				wanted := s.feed().Wanted
				source.Stop()
				source.Start()
				time.Sleep(3 * noticeTime)
				if f := s.feed(); f.Wanted != wanted {
					t.Errorf("a replica that has lost nothing was compared: %+v", f)
				}
			})
		})
	}
}

func TestASourceSaysThatItsIdleReplicaIsGone(t *testing.T) {
	inTwoSites(t, metadata.Replica, func(s *twoSites) {
		n := s.far.node()
		n.Stop()
		time.Sleep(4 * time.Minute)
		s.at(s.here, 0, "weedd status", "1 warning", "a failover may lose more", "last compared at 20", "connection refused")
		n.Start()
		s.wantHealed()
	})
}

func TestAMirrorWhoseBucketIsMadeAgainGetsAll(t *testing.T) {
	inTwoSites(t, metadata.Mirror, func(s *twoSites) {
		remove := func() {
			for _, o := range s.far.versions("photos", "") {
				s.far.s3("DELETE", "/photos/"+o.Key, "")
			}
			s.far.s3("DELETE", "/photos", "")
		}
		remove()
		s.far.s3("PUT", "/photos", "")
		s.here.s3("PUT", "/photos/d", "new")
		time.Sleep(noticeTime)
		s.far.wantFolder("", s.here.folder(""))

		remove()
		time.Sleep(noticeTime)
		s.problem("target-incomplete", "create it first")
		s.far.s3("PUT", "/photos", "")
		s.settle()
		s.far.wantFolder("", s.here.folder(""))
	})
}

func TestTheAdviceForAMirrorWorks(t *testing.T) {
	inTwoSites(t, metadata.Mirror, func(s *twoSites) {
		s.follow(s.here, 0, s.at(s.here, 1, "weedd s3 target test near"), "target list", "far")
		s.far.s3("DELETE", "/photos/b", "")
		s.follow(s.here, 1, s.at(s.here, 1, "weedd s3 target compare far"), "target compare", "now sends")
		s.settle()
		s.far.wantObject("/photos/b", "the first b")

		s.at(s.here, 0, "weedd s3 target pause far")
		s.here.s3("DELETE", "/photos/b", "")
		s.follow(s.here, 0, s.problem("target-paused", ""), "target resume")
		s.settle()
		s.at(s.here, 0, "weedd s3 target set far --deletes")
		advice := s.problem("target-extra", "--remove-extra")
		s.follow(s.here, 0, advice, "target compare", "only at the target: 1")
		s.at(s.here, 0, s.advised(advice, "target compare")+" --remove-extra --yes")
		s.settle()
		s.far.wantFolder("", s.here.folder(""))

		s.here.backUp()
		s.here.s3("DELETE", "/photos/a", "")
		s.settle()
		s.here.restore(0, "s3://photos")
		advice = s.problem("target-paused", "newer objects")
		s.follow(s.here, 1, advice, "target compare", "missing at the target: 1")
		s.follow(s.here, 1, s.follow(s.here, 2, advice, "target resume", "add --yes"), "target compare")
		s.at(s.here, 0, s.advised(advice, "target resume")+" --yes")
		s.settle()

		n := s.far.node()
		n.Stop()
		s.here.s3("DELETE", "/photos/a", "")
		s.here.s3("DELETE", "/photos/c", "")
		time.Sleep(time.Minute)
		advice = s.problem("target-behind", "")
		s.follow(s.here, 1, advice, "target test", "does not work")
		n.Start()
		s.settle()
		s.follow(s.here, 0, advice, "target test", "works")

		s.here.s3("DELETE", "/photos", "")
		s.here.s3("PUT", "/photos", "")
		said := s.at(s.here, 1, "weedd s3 target test far", "its bucket photos was deleted")
		if advice := s.problem("target-bucket-gone", ""); s.advised(advice, "target remove") != s.advised(said, "target remove") {
			t.Errorf("the status advises %s", advice)
		}
		s.follow(s.here, 0, said, "target remove", "was removed")
	})
}

func TestATargetGetsItsSecretAgainAsAdvised(t *testing.T) {
	inTwoSites(t, metadata.Mirror, func(s *twoSites) {
		s.here.c.Encrypt(daemontest.KeyA)
		s.at(s.here, 0, "weedd s3 encryption reseal")
		s.here.c.Encrypt(daemontest.KeyA, daemontest.KeyB)
		s.here.do(metadata.Command{SteerTarget: &metadata.SteerTarget{Target: metadata.TargetRef{Name: "far"}, Compare: true}})
		s.settle()
		n := s.here.node()
		n.Stop()
		n.SetEncryptionKeys(daemontest.KeyB)
		n.Start()
		file := filepath.Join(t.TempDir(), "far.ini")
		if err := os.WriteFile(file, fmt.Appendf(nil, "[default]\naws_access_key_id=%s\naws_secret_access_key=%s\n", s.key.AccessKey, s.key.Secret), 0o600); err != nil {
			t.Fatal(err)
		}
		s.at(s.here, 0, s.advised(s.problem("target-secret", "--credentials"), "target set")+" --credentials "+file)
		s.settle()
		s.at(s.here, 0, "weedd s3 target test far")
	})
}

func TestTheAdviceForAReplicaWorks(t *testing.T) {
	inTwoSites(t, metadata.Replica, func(s *twoSites) {
		s.here.update("photos", metadata.UpdateBucket{Lock: &metadata.BucketLock{}})
		s.here.s3("PUT", "/photos/a?legal-hold", "<LegalHold><Status>ON</Status></LegalHold>")
		said := s.follow(s.here, 0, s.problem("target-rejects", "--lock"), "target list")
		s.follow(s.far, 0, said, "replica accept")
		s.settle()

		for _, role := range []metadata.ReplicaRole{{}, {Key: "source", Source: "another store"}} {
			s.far.update("photos", metadata.UpdateBucket{Replica: &role})
			s.follow(s.far, 0, s.at(s.here, 1, "weedd s3 target test far", "makes the bucket read-only"), "replica accept")
			s.at(s.here, 0, "weedd s3 target test far")
		}
		s.here.s3("PUT", "/photos/d", "it records its source")
		s.settle()

		_, refusal, _ := s.far.node().S3(s.far.key, "PUT", "/photos/x", nil)
		s.follow(s.far, 0, string(refusal), "replica promote")
		s.far.s3("PUT", "/photos/a", "at the promoted site")
		time.Sleep(noticeTime)
		s.problem("target-promoted", "Failing back")

		// The source is lost, and comes back from a backup as another store.
		s.here.s3("PUT", "/photos/a", "unsent")
		s.here.backUp()
		s.here.rebuild(s3BackupSettings)
		s.here.c.AwaitMetadata()
		s.here.restore(0, "")
		said = s.at(s.here, 0, "weedd s3 replica conflicts far", "at both") + s.at(s.here, 1, "weedd s3 target test far", "was promoted")
		s.key = s.far.key
		said += s.at(s.here, 1, "weedd s3 target add other --bucket photos --replica http://"+s.far.c.Address(0)+":9000/photos", "was promoted")
		if strings.Contains(said, "accept") {
			t.Errorf("the advice would stop the promoted site:\n%s", said)
		}
	})
}
