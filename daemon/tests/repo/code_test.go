package repo

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// goCode is what the project's Go files declare.
type goCode struct {
	packages  map[string]bool      // their names
	names     map[string]bool      // "pkg.Name", "pkg.Type.member" and "Type.member"; not those of tests
	comments  map[string]string    // package comments on one line, by directory
	tests     map[string][]string  // tests, benchmarks and fuzz targets, by directory
	files     map[string]*ast.File // by path
	positions *token.FileSet
}

func newGoCode() *goCode {
	return &goCode{
		packages: map[string]bool{}, names: map[string]bool{}, comments: map[string]string{}, tests: map[string][]string{},
		files: map[string]*ast.File{}, positions: token.NewFileSet(),
	}
}

// addFile notes what one Go file declares.
func (c *goCode) addFile(name, text string) error {
	file, err := parser.ParseFile(c.positions, name, text, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	c.files[name] = file
	dir := path.Dir(name)
	pkg := file.Name.Name
	c.packages[pkg] = true
	if comment := strings.Join(strings.Fields(file.Doc.Text()), " "); packageCommentRE.MatchString(comment) {
		c.comments[dir] = comment
	}
	for _, decl := range file.Decls {
		if !strings.HasSuffix(name, "_test.go") {
			ast.Inspect(decl, func(n ast.Node) bool { return !c.addDeclaration(pkg, n) })
		} else if f, ok := decl.(*ast.FuncDecl); ok && f.Recv == nil && testFuncRE.MatchString(f.Name.Name) {
			c.tests[dir] = append(c.tests[dir], f.Name.Name)
		}
	}
	return nil
}

// addDeclaration notes the names that n declares. It reports whether n is a declaration.
func (c *goCode) addDeclaration(pkg string, n ast.Node) bool {
	switch n := n.(type) {
	case *ast.FuncDecl:
		if n.Recv == nil {
			c.names[pkg+"."+n.Name.Name] = true
		} else {
			c.addMember(pkg, firstName(n.Recv.List[0].Type), n.Name.Name)
		}
	case *ast.ValueSpec:
		for _, name := range n.Names {
			c.names[pkg+"."+name.Name] = true
		}
	case *ast.TypeSpec:
		c.names[pkg+"."+n.Name.Name] = true
		for _, member := range members(n.Type) {
			for _, name := range member.Names {
				c.addMember(pkg, n.Name.Name, name.Name)
			}
		}
	default:
		return false
	}
	return true
}

func (c *goCode) addMember(pkg, typ, member string) {
	c.names[pkg+"."+typ+"."+member], c.names[typ+"."+member] = true, true
}

// members returns the fields of a struct, or the methods of an interface.
func members(typ ast.Expr) []*ast.Field {
	switch typ := typ.(type) {
	case *ast.StructType:
		return typ.Fields.List
	case *ast.InterfaceType:
		return typ.Methods.List
	}
	return nil
}

// firstName returns the first identifier in a type, such as T in *T[K].
func firstName(typ ast.Expr) string {
	for n := range ast.Preorder(typ) {
		if id, ok := n.(*ast.Ident); ok {
			return id.Name
		}
	}
	return ""
}

var (
	packageCommentRE = regexp.MustCompile(`^(?:Package|Command) \w+ `)
	typeNameRE       = regexp.MustCompile(`^[A-Z]+[a-z]`)
	goTestRE         = regexp.MustCompile(commandStart + `go test (.*)`)
	testedDirRE      = regexp.MustCompile(`(?:^|\s)\./([\w/]+)(?:$|\s)`)
	testPatternRE    = regexp.MustCompile(`(?:^|\s)-(run|bench|fuzz)[ =]'?([^\s']+)`)
)

// hasTest reports whether some package has a test, benchmark or fuzz target of that name.
func (c *goCode) hasTest(name string) bool {
	for _, tests := range c.tests {
		if slices.Contains(tests, name) {
			return true
		}
	}
	return false
}

// isOurs reports whether a dotted name begins with one of our packages, or with a type.
func (c *goCode) isOurs(name string) bool {
	first, rest, _ := strings.Cut(name, ".")
	if first == "volume" || first == "cluster" {
		return token.IsExported(rest) // the others are commands of SeaweedFS's shell
	}
	return c.packages[first] || typeNameRE.MatchString(first)
}

// idlePatterns returns the patterns of -run, -bench and -fuzz in a line for a shell that select
// nothing in the packages that the line names. Each alternative of a pattern must select
// something. Subtests are not checked.
func (c *goCode) idlePatterns(line string) (idle []string) {
	for _, arguments := range matches(goTestRE, line) {
		var tests []string
		for _, dir := range matches(testedDirRE, arguments) {
			tests = append(tests, c.tests[dir]...)
		}
		for _, m := range testPatternRE.FindAllStringSubmatch(arguments, -1) {
			prefix := map[string]string{"run": "Test", "bench": "Benchmark", "fuzz": "Fuzz"}[m[1]]
			top, _, _ := strings.Cut(strings.ReplaceAll(m[2], `\|`, "|"), "/") // a table needs the backslash
			for pattern := range strings.SplitSeq(top, "|") {
				re, err := regexp.Compile(pattern)
				selects := func(test string) bool { return strings.HasPrefix(test, prefix) && re.MatchString(test) }
				if pattern != "-" && (err != nil || !slices.ContainsFunc(tests, selects)) { // "-run -" runs no test on purpose
					idle = append(idle, pattern)
				}
			}
		}
	}
	return idle
}

// The package comments are the map of the packages: PACKAGES.md has the command that prints them.
func TestEveryPackageSaysItsJob(t *testing.T) {
	t.Parallel()
	s := projectSource(t)
	for _, p := range listPackages(t) {
		if s.code.comments[p.ImportPath] == "" {
			t.Errorf(`%s has no comment that begins with "Package NAME" or "Command NAME", and says its job`, p.ImportPath)
		}
	}
}
