package leader_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"weedd/cluster"
)

// checkRemedies fails if weedd fix would offer to give data up while something else must be done first. Every view of
// every test passes through it.
func checkRemedies(t testing.TB, v cluster.View) {
	t.Helper()
	losses := []cluster.RemedyKind{cluster.GiveUpCopies, cluster.RepairObjects, cluster.RegainMetadata}
	for _, p := range v.Problems {
		if p.Remedy == nil || !slices.Contains(losses, p.Remedy.Kind) {
			continue
		}
		if why := whyNoLoss(v, p.Remedy.Kind); why != "" {
			t.Errorf("the remedy is %s, although %s: %+v", p.Remedy.Kind, why, p)
		}
	}
}

func whyNoLoss(v cluster.View, kind cluster.RemedyKind) string {
	isAwaited := func(n cluster.ViewNode) bool {
		d, isOnDisk := v.FindDisk(n.ID)
		isDrained := slices.ContainsFunc(v.Drains, func(d cluster.ViewDrain) bool { return d.Node == n.ID && d.Dir == "" })
		return !n.Alive && n.ReplacedBy == "" && !isDrained && (!isOnDisk || d.Node == n.ID)
	}
	hasState := func(states ...cluster.DiskState) bool {
		return v.Disks != nil && slices.ContainsFunc(v.Disks.Disks, func(d cluster.HostDisk) bool { return slices.Contains(states, d.State) })
	}
	switch {
	case slices.ContainsFunc(v.Nodes, cluster.ViewNode.Unheard):
		return "a volume server has not reported"
	case slices.ContainsFunc(v.Nodes, isAwaited):
		return "a volume server may come back"
	case kind != cluster.GiveUpCopies && v.OutOfReach != "":
		return v.OutOfReach
	case kind == cluster.GiveUpCopies && (len(v.Disks.Faulty()) > 0 || hasState(cluster.DiskReplaced) && len(v.Disks.Former) > 0):
		return "a faulty or former disk may have the data"
	case kind == cluster.GiveUpCopies && hasState(cluster.DiskDuplicate, cluster.DiskForeign):
		return "a disk that is not in use may have the data"
	case kind == cluster.RepairObjects && hasState(cluster.DiskReplaced, cluster.DiskDuplicate, cluster.DiskForeign):
		return "a disk that is not in use may have the objects"
	}
	return ""
}

// remedies has the remedies that the cases of TestEveryProblemEndsAsItSays may show, by their types.
var remedies = map[string][]cluster.RemedyKind{
	"node-down": {cluster.GiveUpNodes}, "master-down": {cluster.GiveUpNodes},
	"disk-failed": {cluster.DrainDisk, cluster.ExchangeDisk}, "disk-drained": {cluster.ExchangeDisk, cluster.UseDisk}, "drain-stuck": {cluster.UseDisk},
	"disk-out-of-use": {cluster.ReplaceDisk, cluster.GiveUpDisk}, "disk-needed": {cluster.RescueDisk},
	"volume-unreadable": {cluster.GiveUpCopies}, "shards-too-few": {cluster.GiveUpCopies}, "volume-forked": {cluster.MergeForks},
	"volumes-unsure": {cluster.GiveUpCopies, cluster.RecoverMasters}, "unknown-copy": {cluster.TakeOverVolumes},
	"objects-lost": {cluster.RepairObjects, cluster.SearchDisks}, "sweep-spares": {cluster.RegainMetadata}, "sweep-stopped": {cluster.RegainMetadata},
	"names-dropped": {cluster.RegainMetadata}, "s3-left-over": {cluster.RegainMetadata},
}

// checkKindOfRemedy fails for a remedy that does not suit its problem, or that the advice does not name.
func checkKindOfRemedy(t *testing.T, p cluster.ViewProblem) {
	t.Helper()
	if p.Remedy != nil && (!slices.Contains(remedies[p.Type], p.Remedy.Kind) || p.Advice()[0] != cluster.FixHint) {
		t.Errorf("the remedy is %+v: %+v", *p.Remedy, p)
	}
}

// A safeguard may be no more than a sentence before the advice. weedd fix reads no sentence, so each must take the remedy away.
func TestStepsAreChangedOnlyByWithFirst(t *testing.T) {
	names, _ := filepath.Glob("*.go")
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, declaration := range file.Decls {
			if f, ok := declaration.(*ast.FuncDecl); ok && f.Name.Name != "replaceNodeIDs" && assignsFirst(f) {
				t.Errorf("%s: %s assigns to the field First", name, f.Name)
			}
		}
	}
}

func assignsFirst(f *ast.FuncDecl) bool {
	isFirst := func(e ast.Expr) bool { field, ok := e.(*ast.SelectorExpr); return ok && field.Sel.Name == "First" }
	for node := range ast.Preorder(f) {
		if assignment, ok := node.(*ast.AssignStmt); ok && slices.ContainsFunc(assignment.Lhs, isFirst) {
			return true
		}
	}
	return false
}
