package repo

import (
	"go/ast"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

// effectsInHeads returns the places where the head of an if or a switch has a statement that a
// reader may take for a part of the condition.
func effectsInHeads(file *ast.File) (places []token.Pos) {
	for n := range ast.Preorder(file) {
		var head ast.Stmt
		var condition ast.Expr
		switch n := n.(type) {
		case *ast.IfStmt:
			head, condition = n.Init, n.Cond
		case *ast.SwitchStmt:
			head = n.Init
		case *ast.TypeSwitchStmt:
			head = n.Init
		}
		if head != nil && !declares(head) && !checksItsError(head, condition) {
			places = append(places, head.Pos())
		}
	}
	return places
}

func declares(s ast.Stmt) bool {
	assignment, ok := s.(*ast.AssignStmt)
	return ok && assignment.Tok == token.DEFINE
}

// checksItsError reports whether a head and its condition have the form "v, err = f(); err != nil".
func checksItsError(head ast.Stmt, condition ast.Expr) bool {
	assignment, ok := head.(*ast.AssignStmt)
	if !ok || condition == nil || len(assignment.Rhs) != 1 {
		return false
	}
	_, calls := assignment.Rhs[0].(*ast.CallExpr)
	last, isVariable := assignment.Lhs[len(assignment.Lhs)-1].(*ast.Ident)
	if !calls || !isVariable || !strings.HasSuffix(strings.ToLower(last.Name), "err") {
		return false
	}
	return types.ExprString(condition) == last.Name+" != nil"
}

func TestNoHeadOfAnIfHasASideEffect(t *testing.T) {
	t.Parallel()
	checked := 0
	code := projectSource(t).code
	for name, file := range code.files {
		if strings.Contains(name, "/testdata/") || ast.IsGenerated(file) {
			continue
		}
		checked++
		for _, place := range effectsInHeads(file) {
			t.Errorf("%s: give the statement a line of its own, above the condition", code.positions.Position(place))
		}
	}
	if checked == 0 {
		t.Error("no Go file was found")
	}
}

func TestASideEffectInAHeadIsCaught(t *testing.T) {
	t.Parallel()
	for statement, want := range map[string]int{
		"if v, err := f(); err != nil {}":    0,
		"if v, ok := m[k]; ok {}":            0,
		"if x.v, err = f(); err != nil {}":   0,
		"if seen[n] = true; good {}":         1,
		"if n++; n > 3 {}":                   1,
		"if f(); good {}":                    1,
		"if err = f(); err == nil {}":        1,
		"if x.err = f(); x.err != nil {}":    1,
		"if a {} else if n += 2; n > 3 {}":   1,
		"switch n = f(); n {}":               1,
		"go func() { if c <- 1; good {} }()": 1,
	} {
		if got := effectsInHeads(parseGo(t, "p.go", "package p; func _() { "+statement+" }")); len(got) != want {
			t.Errorf("%s: %d found, want %d", statement, len(got), want)
		}
	}
}
