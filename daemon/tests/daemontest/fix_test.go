package daemontest_test

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/cli"
	"weedd/daemon/cli/command"
	"weedd/daemon/cli/fix"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume/base/testkit"
)

// fixLab is a store of several hosts, with a ledger of its objects.
type fixLab struct {
	*blobLab
	objects map[string][]byte
	backup  string
}

func startFixLab(t *testing.T, hosts int) *fixLab {
	roles := slices.Repeat([]cluster.Role{cluster.RoleMaster | cluster.RoleVolume}, hosts)
	l := &fixLab{objects: map[string][]byte{}, backup: t.TempDir()}
	l.blobLab = startBlobLab(t, roles, func(cfg *config.Config) { cfg.Master.WritableVolumes, cfg.Master.RepairAfter = 6, time.Hour })
	l.Expect(slices.Concat(warnings.AllStopped, warnings.StateLost, warnings.MetadataLost, warnings.AddressTaken)...)
	l.upload("saved", 30)
	l.backUp()
	return l
}

func (l *fixLab) backUp() {
	l.AwaitWhole()
	if err := l.Weedd("backup " + l.backup + " --master " + l.Nodes[0].Self.MasterHTTP).Want(0); err != nil {
		l.t.Fatal(err)
	}
}

func (l *fixLab) upload(prefix string, count int) {
	for i := range count {
		key := fmt.Sprintf("/%s%d", prefix, i)
		l.objects[key] = l.bytes(100 + i)
		l.must(l.Running()[0], http.MethodPut, key, l.objects[key])
	}
}

func (l *fixLab) checkObjects() {
	l.t.Helper()
	for key, data := range l.objects {
		l.expect(l.Running()[0], key, data)
	}
}

func (l *fixLab) addHost() {
	model := l.Running()[0].Config
	l.Add(model.Master.Expect, daemontest.WithS3, func(_ int, cfg *config.Config) {
		cfg.Master.DefaultReplication, cfg.Limits.FileSize = model.Master.DefaultReplication, model.Limits.FileSize
	})
	l.AwaitReady()
	s3Desk{l.Cluster}.await("weedd status --whole --master "+l.Running()[0].Self.MasterHTTP, 0)
}

// A sitting is one run of weedd fix on a host.
type sitting struct {
	node *daemontest.Node
	// answers has what the person types. A topic that it lacks gets Enter.
	answers map[fix.Topic]string
	// before is called before each question and each command. Once it returns false, the run is killed.
	before func(what string) bool

	isKilled bool
	output   strings.Builder
	typed    []string
	changes  []string // the commands that may have changed something
	err      error
}

const thePhrase = "the phrase"

// agreeing has the answers of a person whose hosts are gone, and who takes every step.
func (l *fixLab) agreeing() map[fix.Topic]string {
	return map[fix.Topic]string{
		fix.IsHostGone: "yes", fix.IsStateGone: "yes", fix.IsDiskGone: "yes", fix.MayGoOn: "y", fix.MayStart: "yes", fix.MayLose: thePhrase,
		fix.WhereIsBackup: l.backup, fix.MayRestore: "y", fix.MayBePublic: "y", fix.MaySalvage: "y", fix.IsNoSalvageOn: "yes", fix.WhichHostsAreOut: fix.None,
	}
}

// deleting is agreeing for the last run.
func (l *fixLab) deleting() map[fix.Topic]string {
	answers := l.agreeing()
	maps.DeleteFunc(answers, func(topic fix.Topic, _ string) bool { return topic == fix.MayRestore || topic == fix.MaySalvage })
	return answers
}

func (s *sitting) Start(context.Context) error {
	if !s.isKilled && !s.node.Running() {
		s.node.Start()
	}
	return nil
}

func (s *sitting) Stop(context.Context) error     { s.node.Stop(); return nil }
func (s *sitting) IsRunning(context.Context) bool { return s.node.Running() }

func (l *fixLab) fix(s *sitting) *sitting {
	ctx, kill := context.WithCancel(l.t.Context())
	defer kill()
	goesOn := func(what string) bool {
		if s.before != nil && !s.isKilled && !s.before(what) {
			s.isKilled = true
			kill()
		}
		return !s.isKilled
	}
	cfg := s.node.Config
	file := filepath.Join(l.t.TempDir(), "weedd.toml")
	settings := fmt.Sprintf("roles = ['master']\naddress = %q\ndata = %q\n[master]\n", cfg.Address, cfg.Data)
	if err := os.WriteFile(file, []byte(settings), 0o600); err != nil {
		l.t.Fatal(err)
	}
	o := fix.Options{Masters: []string{s.node.Self.MasterHTTP}, Host: fix.Host{Config: cfg, Flags: []string{"--config", file}, Service: s}}
	o.Execute = func(ctx context.Context, env command.Env, args []string) error {
		isPreview := slices.Contains(args, "--dry-run") || args[0] == "recover" && !slices.Contains(args, "--yes")
		if line := strings.Join(args, " "); !isPreview && (!slices.Contains(args, "--json") || slices.Contains(args, "--accept-loss")) {
			if !goesOn(line) {
				return context.Canceled
			}
			s.changes = append(s.changes, line)
		}
		return cli.Try(ctx, env, args)
	}
	if s.answers != nil {
		o.Ask = func(_ context.Context, q fix.Question) (string, error) {
			if !goesOn(string(q.Topic)) {
				return "", context.Canceled
			}
			answer := strings.Replace(s.answers[q.Topic], thePhrase, q.Phrase, 1)
			s.typed = append(s.typed, answer)
			fmt.Fprintln(&s.output, q.Text, answer)
			return answer, nil
		}
	}
	s.err = fix.Run(command.WithEnv(ctx, cli.Env{Dial: l.Dial, Stdout: &s.output, Stderr: &s.output}), o)
	l.t.Logf("weedd fix on %s: %v\n%s", cfg.Address, s.err, &s.output)
	return s
}

func (s *sitting) want(t *testing.T, exit int, texts ...string) *sitting {
	t.Helper()
	if err := (daemontest.Output{Exit: command.ExitCode(s.err), Stdout: s.output.String()}).Want(exit, texts...); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *sitting) hasRun(words string) bool {
	return slices.ContainsFunc(s.changes, func(line string) bool { return strings.Contains(line, words) })
}

func (s *sitting) wantNoChange(t *testing.T) {
	t.Helper()
	if len(s.changes) > 0 || !s.node.Running() {
		t.Fatalf("it has run %q, and weedd runs: %v", s.changes, s.node.Running())
	}
}

// loseTwoHosts kills all hosts but the one that lacks the most objects, and returns that.
func (l *fixLab) loseTwoHosts() (left *daemontest.Node) {
	view, lacks := l.AwaitWhole(), map[*daemontest.Node]int{}
	for key := range l.objects {
		i := slices.IndexFunc(view.Volumes, func(v cluster.ViewVolume) bool { return v.Entry.Volume == l.blobsOf(key[1:])[0].ID.Volume })
		for _, n := range l.Nodes {
			if _, _, has := view.Volumes[i].Entry.Holder(n.Self.ID); !has {
				lacks[n]++
			}
		}
	}
	left = slices.MaxFunc(l.Nodes, func(a, b *daemontest.Node) int { return lacks[a] - lacks[b] })
	for _, n := range l.Nodes {
		if n != left {
			n.Kill()
		}
	}
	s3Desk{l.Cluster}.await("weedd status --master "+left.Self.MasterHTTP, 2, "weedd recover", cluster.FixHint)
	return left
}

func TestFixLeadsThroughTheLossOfTwoOfThreeHosts(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		l := startFixLab(t, 3)
		l.fix(&sitting{node: l.Nodes[0], answers: l.agreeing()}).want(t, 0, "The store is healthy", "cannot see a wrong delete").wantNoChange(t)
		left := l.loseTwoHosts()

		l.fix(&sitting{node: left}).want(t, 2, "The next question would be: Is ").wantNoChange(t)
		for _, topic := range []fix.Topic{fix.IsHostGone, fix.MayGoOn, fix.MayLose} {
			answers := l.agreeing()
			delete(answers, topic)
			l.fix(&sitting{node: left, answers: answers}).want(t, 1, "the store splits in two").wantNoChange(t)
		}

		s := l.fix(&sitting{node: left, answers: l.agreeing()})
		s.want(t, 1, "in photos) would lose data", "has 30 objects in 1 bucket", "This step is final", "The backup can repair", "Install a new host")
		if s.hasRun("--sweep") {
			t.Fatal("a run that has restored has deleted")
		}
		l.checkObjects()
		l.addHost()
		l.addHost()
		l.fix(&sitting{node: left, answers: l.deleting()}).want(t, 0, "nobody is running weedd s3 salvage", "The store is healthy")
		l.checkObjects()
	})
}

// The first run is killed before its first step that is new, the second before the next, and so on.
func TestFixFinishesAfterAKillAtEveryStep(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		l := startFixLab(t, 3)
		left, seen := l.loseTwoHosts(), map[string]bool{}
		before := func(what string) bool {
			step, _, _ := strings.Cut(what, " --config") // that file is new in each run
			wasSeen := seen[step]
			seen[step] = true
			return wasSeen
		}
		finish := func(answers map[fix.Topic]string) *sitting {
			for range 30 {
				if s := l.fix(&sitting{node: left, answers: answers, before: before}); !s.isKilled {
					return s
				}
			}
			t.Fatal("each run has new steps")
			return nil
		}
		finish(l.agreeing())
		l.addHost()
		l.addHost()
		finish(l.agreeing())
		finish(l.deleting()).want(t, 0, "The store is healthy")
		l.checkObjects()
		if !seen[string(fix.MayStart)] {
			t.Error("no run was killed while weedd was stopped")
		}
	})
}

func TestFixDoesNotRecoverOnceAHostHasReturned(t *testing.T) {
	for _, during := range []fix.Topic{fix.MayGoOn, fix.MayLose} { // while weedd runs, and while it is stopped
		t.Run(string(during), func(t *testing.T) {
			runParallel(t, func(t *testing.T) {
				l := startFixLab(t, 3)
				left := l.loseTwoHosts()
				s := &sitting{node: left, answers: l.agreeing()}
				s.before = func(what string) bool {
					if what == string(during) {
						l.Nodes[slices.IndexFunc(l.Nodes, func(n *daemontest.Node) bool { return n != left })].Start()
						delete(s.answers, fix.IsHostGone)
					}
					return true
				}
				l.fix(s).want(t, 1, "that step was not taken", "S3 answers").wantNoChange(t)
				l.checkObjects()
			})
		})
	}
}

func TestOfTwoSurvivorsOnlyTheNewerRecovers(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		l := startFixLab(t, 5)
		byID := slices.SortedFunc(slices.Values(l.Nodes), func(a, b *daemontest.Node) int { return strings.Compare(string(a.Self.ID), string(b.Self.ID)) })
		older, newer := byID[0], byID[1] // in a tie the first would be chosen
		older.Stop()
		l.AwaitReady()
		l.must(newer, http.MethodPut, "/empty", nil)
		l.must(newer, http.MethodGet, "/empty", nil)
		for _, n := range byID[2:] {
			n.Kill()
		}
		older.Config.Gossip.Join = []string{newer.Self.Gossip}
		older.Start()
		s3Desk{l.Cluster}.await("weedd status --master "+older.Self.MasterHTTP, 2, "2 of 5 masters are up")
		s3Desk{l.Cluster}.await("weedd status --master "+newer.Self.MasterHTTP, 2, "2 of 5 masters are up")

		l.fix(&sitting{node: newer, answers: l.agreeing()}).want(t, 1, "Run weedd fix on "+older.Config.Address).wantNoChange(t)
		if s := l.fix(&sitting{node: older, answers: l.agreeing()}); len(s.changes) != 1 || !s.hasRun("--step-aside") {
			t.Fatalf("the older has run %q", s.changes)
		}
		l.fix(&sitting{node: older, answers: l.agreeing()}).want(t, 1, "whose master still has its state").wantNoChange(t)
		l.fix(&sitting{node: newer, answers: l.agreeing()}).want(t, 1, "S3 answers")
		l.checkObjects()
		l.must(older, http.MethodGet, "/empty", nil)
	})
}

func TestFixGivesUpOneHostOnlyIfItIsGone(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		l := startFixLab(t, 3)
		left, lost := l.Nodes[0], l.Nodes[2]
		lost.Kill()
		l.AwaitProblemOfType(cluster.ProblemNodeDown)
		l.fix(&sitting{node: left, answers: map[fix.Topic]string{}}).want(t, 1, "All data can still be read", "Bring "+lost.Config.Address+" back").wantNoChange(t)
		if s := l.fix(&sitting{node: left, answers: l.agreeing()}).want(t, 1, "Install a new host"); len(s.typed) != 1 {
			t.Errorf("typed: %q", s.typed)
		}
		l.addHost()
		l.fix(&sitting{node: left, answers: l.agreeing()}).want(t, 0, "The store is healthy").wantNoChange(t)
		l.checkObjects()
	})
}

func (l *fixLab) loseAllState() {
	l.KillAll()
	for _, n := range l.Nodes {
		if err := os.RemoveAll(n.Config.Data); err != nil {
			l.t.Fatal(err)
		}
		n.Config.Gossip.Join = []string{l.Nodes[0].Self.Gossip}
		n.Start()
	}
	l.AwaitProblemOfType("unknown-copy")
}

func TestFixTakesOverRestoresAndSalvagesAfterAllStateIsLost(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		l := startFixLab(t, 3)
		l.must(l.Nodes[0], http.MethodPut, "/late", []byte("after the backup"))
		l.must(l.Nodes[0], http.MethodPut, "/saved0", l.bytes(len(l.objects["/saved0"]))) // the backup has other bytes of that size
		l.loseAllState()
		s := l.fix(&sitting{node: l.Nodes[1], answers: l.agreeing()}).want(t, 1,
			"The store lacks 30 objects", "copied: photos/late", "copied: photos/saved0", "2 copied, 30 present already")
		if s.hasRun("collection delete") {
			t.Fatal("a run that has restored has deleted")
		}
		l.checkObjects()
		l.fix(&sitting{node: l.Nodes[1], answers: l.deleting()}).want(t, 0, "collection delete", "The store is healthy")
		l.checkObjects()
	})
}

func TestFixRestoresAPublicBucketClosedUnlessThePersonOpensIt(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		l := startFixLab(t, 3)
		putPublicObject(t, l.Cluster, l.Nodes[0], "open")
		l.backUp()
		l.loseAllState()
		n, answers := l.Nodes[0], l.agreeing()
		delete(answers, fix.MayBePublic)
		l.fix(&sitting{node: n, answers: answers}).want(t, 1, "has these buckets as public: open.", "restored 31 objects", "were public, and are closed now: open.")
		if r, err := testkit.Send(l.HTTP, http.MethodGet, "http://"+n.Self.S3HTTP+"/open/object", nil); err != nil || r.Status != http.StatusForbidden {
			t.Fatal(r, err)
		}
	})
}

// loseVolumeOf destroys and forgets the volume of an object.
func (l *fixLab) loseVolumeOf(key string) {
	id := l.blobsOf(key)[0].ID.Volume
	l.KillAll() // at once, or the leader might begin another copy
	for _, n := range l.Nodes {
		removeCopy(n, id)
		n.Start()
	}
	s3Desk{l.Cluster}.await("weedd forget --yes "+id.String(), 0)
	l.AwaitProblemOfType(cluster.ObjectsLost)
}

func TestFixOffersNoRestoreOfWhatTheBackupLacks(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		l := startFixLab(t, 3)
		n, answers := l.Nodes[0], l.agreeing()
		l.loseVolumeOf("saved0")
		answers[fix.WhereIsBackup] = fix.None
		l.fix(&sitting{node: n, answers: answers}).want(t, 0, "accept the loss of")
		l.backup = t.TempDir()
		l.backUp()
		l.loseAllState()
		answers = l.agreeing()
		answers[fix.MayLeaveOut] = "yes"
		l.fix(&sitting{node: n, answers: answers}).want(t, 1, "the backup lacks data of")
		delete(answers, fix.MaySalvage)
		if s := l.fix(&sitting{node: n, answers: answers}); s.hasRun("restore") || !s.hasRun("collection delete") {
			t.Fatalf("it has run %q", s.changes)
		}
		l.fix(&sitting{node: n, answers: answers}).want(t, 0, "The store is healthy")
	})
}

func TestFixDoesNotCallAllReadableWhileObjectsLackData(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		l := startFixLab(t, 3)
		l.loseVolumeOf("saved0")
		l.Nodes[2].Kill()
		l.AwaitProblemOfType(cluster.ProblemNodeDown)
		s := l.fix(&sitting{node: l.Nodes[0], answers: map[fix.Topic]string{}}).want(t, 1, "What is down may have the only copy")
		if strings.Contains(s.output.String(), "All data can still be read") {
			t.Error("it calls all data readable")
		}
	})
}

func TestFixRepairsAnAcceptedLossFromADiskThatReturns(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		l := startFixLab(t, 3)
		left, answers := l.loseTwoHosts(), l.agreeing()
		answers[fix.WhereIsBackup] = fix.None
		l.fix(&sitting{node: left, answers: answers}).want(t, 1, "accept the loss of")
		back := l.Nodes[slices.IndexFunc(l.Nodes, func(n *daemontest.Node) bool { return n != left })]
		if err := os.RemoveAll(back.Config.Data); err != nil {
			t.Fatal(err)
		}
		back.Config.Gossip.Join = []string{left.Self.Gossip}
		back.Start()
		l.AwaitProblem("a search is advised", func(p cluster.ViewProblem) bool { return strings.Contains(p.First, "whose loss was accepted") })
		l.fix(&sitting{node: back, answers: answers}).want(t, 1, "still cannot be read", "repaired: photos/saved")
		l.checkObjects()
	})
}
