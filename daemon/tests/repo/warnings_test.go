package repo

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// warners are the functions that can log a warning or an error, by name.
var warners = map[string]struct {
	message int    // the index of that argument
	prefix  string // what the function puts before it
}{
	"Warn": {}, "Error": {}, "Log": {message: 2},
	"logOnce": {}, "logWait": {1, "genesis: "}, "write": {1, "raft: "}, "logProposalError": {0, "cannot "},
}

func parseGo(t *testing.T, name, text string) *ast.File {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// literalsIn returns the values of the string literals in a piece of code.
func literalsIn(code ast.Node) (texts []string) {
	for n := range ast.Preorder(code) {
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			text, _ := strconv.Unquote(literal.Value) // the parser has accepted it
			texts = append(texts, text)
		}
	}
	return texts
}

// callsIn returns the calls in a file, by the name of the function or method.
func callsIn(file *ast.File) map[string][]*ast.CallExpr {
	calls := map[string][]*ast.CallExpr{}
	for n := range ast.Preorder(file) {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			continue
		}
		switch f := call.Fun.(type) {
		case *ast.Ident:
			calls[f.Name] = append(calls[f.Name], call)
		case *ast.SelectorExpr:
			calls[f.Sel.Name] = append(calls[f.Sel.Name], call)
		}
	}
	return calls
}

// warningsIn returns the fixed parts of the warnings and errors that a file logs.
func warningsIn(file *ast.File) (messages []string) {
	calls := callsIn(file)
	for name, w := range warners {
		for _, call := range calls[name] {
			if w.message >= len(call.Args) {
				continue
			}
			for _, text := range literalsIn(call.Args[w.message]) {
				messages = append(messages, w.prefix+text)
			}
		}
	}
	return messages
}

// raftWarnings returns the warnings and errors of the pinned raft, as a daemon logs them.
func raftWarnings(t *testing.T) (messages []string) {
	dir, err := exec.Command("go", "list", "-f", "{{.Dir}}", "github.com/hashicorp/raft").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"raft.go", "net_transport.go", "replication.go", "snapshot.go"} {
		text, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(dir)), name))
		if err != nil {
			t.Fatal(err)
		}
		for _, message := range warningsIn(parseGo(t, name, string(text))) {
			messages = append(messages, "raft: "+message)
		}
	}
	return messages
}

// A declaration need not come true, so a test would notice a reworded message only on the rare run that logs it.
func TestDeclaredWarningsExist(t *testing.T) {
	t.Parallel()
	messages := raftWarnings(t)
	declared := map[string][]string{} // by file
	s := projectSource(t)
	for name, file := range s.code.files {
		isTest := strings.HasSuffix(name, "_test.go") || strings.HasPrefix(name, "daemon/tests/")
		switch {
		case strings.HasPrefix(name, "volume/base/testkit/"):
		case name == "daemon/tests/warnings/warnings.go":
			for _, d := range file.Decls[1:] { // the first is the import
				declared[name] = append(declared[name], literalsIn(d)...)
			}
		case name == "daemon/config/exposure.go": // the daemon logs the text that it returns
			messages = append(messages, literalsIn(file)...)
		case !isTest:
			messages = append(messages, warningsIn(file)...)
		case strings.Contains(s.texts[name], `.Expect("`):
			for _, call := range callsIn(file)["Expect"] {
				declared[name] = append(declared[name], literalsIn(call)...)
			}
		}
	}
	if len(declared) < 2 {
		t.Fatalf("only these declarations were found: %q", declared)
	}
	for name, texts := range declared {
		for _, text := range texts {
			if !slices.ContainsFunc(messages, func(m string) bool { return strings.Contains(m, text) }) {
				t.Errorf("%s declares %q, which is in no warning or error", name, text)
			}
		}
	}
}
