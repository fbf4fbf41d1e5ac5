package leader_test

import (
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster"
	"weedd/cluster/summary"
	"weedd/volume"
	"weedd/volume/base/testkit"
)

// problemCase causes one problem in a lab, and follows its advice.
type problemCase struct {
	is   string // its type
	when string
	// cause returns the lab, and what a person does who has read the problem; nil if nobody
	// has to do anything but type the command.
	cause   func(t *testing.T) (l *lab, person func())
	says    string // part of its text, or of what a person must do
	command string // how its command begins; "" if it must have none
	long    bool   // it takes many minutes
}

// A problem must end when its command is typed. If a person has to do something first, the
// problem must say so. A problem without a command ends by itself, or by what its text asks for.
// The tests of package daemontest type such commands into the real program.
func TestEveryProblemEndsAsItSays(t *testing.T) {
	t.Parallel()
	cases := slices.Concat(nodeCases, volumeCases, forkCases, shardCases, seaweedCases, backupCases, restoreCases, soleRoleCases, s3Cases, s3LossCases, loneWriteCases, targetCases, floatingCases, diskCases)
	for _, is := range problemTypes(t) {
		if !slices.ContainsFunc(cases, func(c problemCase) bool { return c.is == is }) {
			t.Errorf("no case causes and ends a problem of the type %q", is)
		}
	}
	for _, c := range cases {
		t.Run(c.is+" "+c.when, func(t *testing.T) {
			if c.long {
				inLong(t, c.run)
			} else {
				in(t, c.run)
			}
		})
	}
}

func (c problemCase) run(t *testing.T) {
	l, person := c.cause(t)
	var p cluster.ViewProblem
	l.sees("the problem appears", func(all []cluster.ViewProblem) bool {
		i := slices.IndexFunc(all, func(p cluster.ViewProblem) bool {
			return p.Type == c.is && strings.Contains(p.What+"; "+p.First, c.says) && strings.HasPrefix(p.Command, c.command) && (p.Command == "") == (c.command == "")
		})
		if i >= 0 {
			p = all[i]
		}
		return i >= 0
	})
	l.checkSummaries()
	checkKindOfRemedy(t, p)
	switch {
	case strings.Contains(p.Command, "--yes"):
		t.Fatalf("the command loses data without asking: %+v", p)
	case person != nil && p.Command != "" && p.First == "":
		t.Fatalf("the command is not enough, and the problem does not say so: %+v", p)
	case person != nil && p.Command == "" && c.says == "":
		t.Fatalf("the case does not check that the problem says what to do: %+v", p)
	case person != nil:
		person()
	}
	for command := range strings.SplitSeq(p.Command, " && ") {
		l.enter(p, command)
	}
	l.sees("the problem ends", func(all []cluster.ViewProblem) bool {
		return !slices.ContainsFunc(all, func(o cluster.ViewProblem) bool {
			return o.Type == p.Type && (!strings.HasPrefix(p.What, "volume ") || strings.Fields(o.What)[1] == strings.Fields(p.What)[1])
		})
	})
	l.checkSummaries()
}

// checkSummaries compares the leader's summaries with those of its complete view. It asks for the
// totals twice, so that the second answer may come from the cache.
func (l *lab) checkSummaries() {
	l.t.Helper()
	synctest.Wait()
	for _, q := range []cluster.ViewQuery{{}, {}, {Problems: true, Limit: 2}} {
		complete := l.view()
		got, err := l.current().Summary(q)
		if want := summary.Of(complete, q); err != nil || !reflect.DeepEqual(got, want) {
			l.t.Fatalf("%+v: %v\ngot  %+v %+v\nwant %+v %+v", q, err, got, got.Summary, want, want.Summary)
		}
	}
}

// sees waits until the problems are as wanted. Waits for master.repair_after are too long for it.
func (l *lab) sees(what string, want func([]cluster.ViewProblem) bool) {
	l.t.Helper()
	began := time.Now()
	testkit.AwaitWithin(l.t, 5*time.Minute, what, func() error {
		if all := l.view().Problems; !want(all) {
			time.Sleep(time.Since(began) / 20) // in fake time; a view is costly, so a long wait asks less often
			return fmt.Errorf("there are %+v", all)
		}
		return nil
	})
}

// isCalled waits until the status has this headline.
func (l *lab) isCalled(health string) {
	l.t.Helper()
	l.sees("the status says "+health, func([]cluster.ViewProblem) bool { return l.view().Health() == health })
}

// enter does what the command of p does.
func (l *lab) enter(p cluster.ViewProblem, command string) {
	l.t.Helper()
	words := strings.Fields(strings.ReplaceAll(command, "'", ""))
	args := func(name string) ([]string, bool) {
		n := len(strings.Fields(name))
		return words[min(n, len(words)):], command == name || strings.HasPrefix(command, name+" ")
	}
	ids := func(list ...string) (out []volume.ID) {
		for text := range strings.SplitSeq(strings.Join(list, ","), ",") {
			id, err := volume.ParseID(text)
			if err != nil {
				l.t.Fatalf("%s: %v", command, err)
			}
			out = append(out, id)
		}
		return out
	}
	copies := func(text string) *volume.Placement {
		p, err := volume.ParsePlacement(text)
		if err != nil {
			l.t.Fatalf("%s: %v", command, err)
		}
		return &p
	}
	dryRun, host := !strings.Contains(p.First, "--yes"), volume.NodeID(p.On)
	for _, c := range []struct { // the first that fits counts
		name string
		do   func(a []string) cluster.Operation
	}{
		{"systemctl start weedd", func([]string) (none cluster.Operation) { l.startHost(host); return none }},
		{"systemctl restart weedd", func([]string) (none cluster.Operation) { l.restart(host); return none }},
		{"weedd recover --without", func(a []string) (none cluster.Operation) { l.recoverWithout(volume.NodeID(a[0])); return none }},
		{"weedd recover", func([]string) (none cluster.Operation) { l.recoverWithout(); return none }},
		{"weedd s3 check --sweep", func([]string) (none cluster.Operation) { l.setS3(wholeS3()); return none }},
		{"weedd s3 check --accept-loss", func([]string) (none cluster.Operation) { l.setS3(wholeS3()); return none }},
		{"weedd s3 encryption use", func([]string) (none cluster.Operation) { l.setS3(wholeS3()); return none }},
		{"weedd s3 target", func([]string) (none cluster.Operation) { l.setS3(wholeS3()); return none }},
		{"weedd s3 rewind", func([]string) (none cluster.Operation) { l.setS3(wholeS3()); return none }},
		{"weedd s3 reset-time", func([]string) (none cluster.Operation) { l.setS3(wholeS3()); return none }},
		{"weedd collection delete", func([]string) (none cluster.Operation) { l.setS3(wholeS3()); return none }},
		{"weedd disk replace", func(a []string) (none cluster.Operation) { l.takeDisk(strings.Join(a, " ")); return none }},
		{"weedd disk add", func(a []string) (none cluster.Operation) { l.takeDisk(strings.Join(a, " ")); return none }},
		{"weedd disk rescue", func(a []string) (none cluster.Operation) { l.takeDisk(a[0]); return none }},
		{"weedd disk remove", func(a []string) (none cluster.Operation) { l.takeDisk(a[0]); return none }},
		{"weedd disk convert", func([]string) (none cluster.Operation) {
			l.changeDisks(func(h *cluster.HostDisks) { h.Converting = "" })
			return none
		}},
		{"weedd master remove", func(a []string) (none cluster.Operation) {
			l.setMasters(slices.DeleteFunc(slices.Clone(l.view().Masters), func(m cluster.ViewMaster) bool { return m.RaftID == a[0] })...)
			return none
		}},
		{"weedd rm", func(a []string) (none cluster.Operation) { l.deleteFiles(a); return none }},
		{"weedd merge", func(a []string) cluster.Operation {
			return cluster.Operation{Merge: &cluster.Merge{Volumes: ids(a...)}}
		}},
		{"timedatectl set-ntp true", func([]string) (none cluster.Operation) { l.setClock(host); return none }},
		{"weedd volume check --server", func([]string) (none cluster.Operation) { l.reports(host, nil); return none }},
		{"weedd balance", func([]string) cluster.Operation { return cluster.Operation{Balance: &cluster.Balance{}} }},
		{"weedd takeover", func([]string) cluster.Operation { return cluster.Operation{TakeOver: &cluster.TakeOver{}} }},
		{"weedd drain", func(a []string) cluster.Operation {
			return cluster.Operation{Drain: &cluster.Drain{Node: a[0], Dir: strings.Join(a[1:], "")}}
		}},
		{"weedd promote", func(a []string) cluster.Operation {
			return cluster.Operation{Promote: &cluster.Promote{Volume: ids(a[0])[0], Node: a[1], DryRun: dryRun}}
		}},
		{"weedd forget", func(a []string) cluster.Operation {
			return cluster.Operation{Forget: &cluster.Forget{Volumes: ids(a...), DryRun: dryRun}}
		}},
		{"weedd code", func(a []string) cluster.Operation {
			return cluster.Operation{Code: &cluster.Code{Volumes: ids(a...)}}
		}},
		{"weedd readonly --undo", func(a []string) cluster.Operation {
			return cluster.Operation{ReadOnly: &cluster.ReadOnly{Volumes: ids(a...), Undo: true}}
		}},
		{"weedd replication --volume", func(a []string) cluster.Operation {
			return cluster.Operation{Replication: &cluster.Replication{Volumes: ids(a[0]), Placement: copies(a[1])}}
		}},
		{"weedd replication", func(a []string) cluster.Operation {
			return cluster.Operation{Replication: &cluster.Replication{Collection: strings.TrimPrefix(a[0], "(default)"), Placement: copies(a[1])}}
		}},
	} {
		if a, ok := args(c.name); ok {
			if op := c.do(a); op != (cluster.Operation{}) {
				if _, err := l.current().Operate(context.Background(), op); err != nil {
					l.t.Fatalf("%s: %v", command, err)
				}
			}
			return
		}
	}
	if command != "" {
		l.t.Fatalf("the lab does not know the command %q", command)
	}
}

// startHost starts the volume server or the master on a host.
func (l *lab) startHost(host volume.NodeID) {
	if l.server(host) != nil {
		l.start(host)
		return
	}
	masters := slices.Clone(l.view().Masters)
	for i := range masters {
		masters[i].Alive = masters[i].Alive || strings.HasPrefix(masters[i].Address, string(host)+":")
	}
	l.setMasters(masters...)
}

// recoverWithout does what weedd recover does.
func (l *lab) recoverWithout(lost ...volume.NodeID) {
	l.end()
	next, err := l.cat().Recovered(lost)
	if err != nil {
		l.t.Fatal(err)
	}
	l.log.set(next)
	l.elect()
}

// restart restarts a volume server, which then reads its configuration.
func (l *lab) restart(host volume.NodeID) {
	l.kill(host)
	l.with(host, func(s *server) { s.diskType = s.configured })
	l.start(host)
}

// deleteFiles deletes files, of which the servers know only those that are lost.
func (l *lab) deleteFiles(ids []string) {
	for _, n := range l.view().Nodes {
		l.with(n.ID, func(s *server) {
			s.lost = slices.DeleteFunc(s.lost, func(id string) bool { return slices.Contains(ids, id) })
		})
	}
}

// setClock sets the clock of a host right. Fake time cannot be set, so for the leader's clock
// the masters' time and all other clocks move instead.
func (l *lab) setClock(host volume.NodeID) {
	if host == "m1" {
		l.leaderBehind(0)
		return
	}
	l.reports(host, func(r *volume.Report) { r.Now = time.Now() })
}

// leaderBehind puts the leader's clock behind those of all other masters and servers.
func (l *lab) leaderBehind(d time.Duration) {
	self := thisMaster
	self.ClockMS = -d.Milliseconds()
	l.setMasters(self, otherMaster)
	l.mu.Lock()
	l.slow = d
	l.mu.Unlock()
	for _, n := range l.view().Nodes {
		l.reports(n.ID, func(r *volume.Report) { r.Now = time.Now().Add(d) })
	}
}

// with changes a server.
func (l *lab) with(id volume.NodeID, change func(*server)) {
	s := l.server(id)
	s.mu.Lock()
	defer s.mu.Unlock()
	change(s)
}

// reports lets edit change every report of a server from now on; nil ends that.
func (l *lab) reports(id volume.NodeID, edit func(*volume.Report)) {
	l.with(id, func(s *server) { s.edit = edit })
}

// reportsCopies is reports for each copy.
func (l *lab) reportsCopies(id volume.NodeID, edit func(*volume.CopyReport)) {
	l.reports(id, func(r *volume.Report) {
		for i := range r.Copies {
			edit(&r.Copies[i])
		}
	})
}

// removeCopy removes the files of a volume from a server.
func (l *lab) removeCopy(id volume.NodeID, vol volume.ID) {
	l.with(id, func(s *server) { delete(s.copies, vol); s.gone = append(s.gone, vol) })
}

// problemTypes finds the constants of the type problemType in the source of the package.
func problemTypes(t *testing.T) (types []string) {
	t.Helper()
	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			switch n := node.(type) {
			case *ast.ValueSpec:
				if is, ok := n.Type.(*ast.Ident); ok && is.Name == "problemType" && len(n.Values) > 0 {
					types = append(types, valueOfType(t, n.Values[0]))
				}
			case *ast.CallExpr:
				if f, ok := n.Fun.(*ast.Ident); ok && slices.Contains([]string{"infoProblem", "warnProblem", "errorProblem"}, f.Name) {
					if _, literal := n.Args[0].(*ast.BasicLit); literal {
						t.Errorf("%s: the type of a problem must be a constant", name)
					}
				}
			}
		}
	}
	if len(types) == 0 {
		t.Fatal("no types found")
	}
	return types
}

// valueOfType returns the text of a constant, which is a literal or comes from package cluster.
func valueOfType(t *testing.T, value ast.Expr) string {
	if literal, ok := value.(*ast.BasicLit); ok {
		text, _ := strconv.Unquote(literal.Value)
		return text
	}
	name := value.(*ast.SelectorExpr).Sel.Name
	text := map[string]string{
		"ProblemNodeDown": cluster.ProblemNodeDown, "ProblemMasterDown": cluster.ProblemMasterDown, "ProblemDiskOutOfUse": cluster.ProblemDiskOutOfUse,
		"BucketOverdue": cluster.BucketOverdue, "UploadsRefused": cluster.UploadsRefused, "ObjectsLost": cluster.ObjectsLost,
		"BucketNearQuota": cluster.BucketNearQuota, "MassDeletion": cluster.MassDeletion,
	}[name]
	if text == "" {
		t.Fatalf("add cluster.%s here", name)
	}
	return text
}

func TestAChangedCopyCostsNeitherItsFilesNorTheMetadata(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 0, "a")
		l.setS3(wholeS3())
		l.reportsCopies("a", func(c *volume.CopyReport) { c.State, c.Changed = volume.CopyLost, true })
		l.seesAdvice("volume-unreadable", "if no other copy replaces a changed one, save its files", true)
		if problems := l.view().Problems; advises("move its data directory")(problems) {
			t.Errorf("a store with S3 is told: %+v", problems)
		}
	})
}
