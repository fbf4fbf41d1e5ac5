package repo

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"slices"
	"testing"
)

// typeChecker checks packages of the project against the compiled forms of their imports, which is much
// cheaper than a build.
type typeChecker struct {
	source   *source
	fset     *token.FileSet
	importer types.Importer
	files    map[string][]string  // names of Go files, by import path
	parsed   map[string]*ast.File // by path from the root
}

func newTypeChecker(t *testing.T, s *source, packages []string) *typeChecker {
	t.Helper()
	var complaints bytes.Buffer
	list := exec.Command("go", append([]string{"list", "-export", "-deps", "-json=ImportPath,Export,GoFiles"}, packages...)...)
	list.Stderr = &complaints
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, &complaints)
	}
	c := &typeChecker{source: s, fset: token.NewFileSet(), files: map[string][]string{}, parsed: map[string]*ast.File{}}
	exports := map[string]string{}
	for dec := json.NewDecoder(bytes.NewReader(out)); dec.More(); {
		var p struct {
			ImportPath, Export string
			GoFiles            []string
		}
		if err := dec.Decode(&p); err != nil {
			t.Fatal(err)
		}
		exports[p.ImportPath], c.files[p.ImportPath] = p.Export, p.GoFiles
	}
	c.importer = importer.ForCompiler(c.fset, "gc", func(name string) (io.ReadCloser, error) { return os.Open(exports[name]) })
	return c
}

// check returns the first error that a package has if one of its files gets another text.
func (c *typeChecker) check(changedFile, text string) error {
	changed, err := parser.ParseFile(c.fset, changedFile, text, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	dir, files := path.Dir(changedFile), []*ast.File{changed}
	for _, name := range c.files["weedd/"+dir] {
		name = path.Join(dir, name)
		if name == changedFile {
			continue
		}
		if c.parsed[name] == nil {
			if c.parsed[name], err = parser.ParseFile(c.fset, name, c.source.texts[name], parser.SkipObjectResolution); err != nil {
				return err
			}
		}
		files = append(files, c.parsed[name])
	}
	_, err = (&types.Config{Importer: c.importer}).Check(dir, c.fset, files, nil)
	return err
}

func TestProtectionsCompile(t *testing.T) {
	if testing.Short() {
		t.Skip("checks the types of a package for each protection")
	}
	t.Parallel()
	s := projectSource(t)
	all := allProtections(t, s)
	packages := []string{"weedd/volume"}
	for _, p := range all {
		packages = append(packages, "weedd/"+p.in)
	}
	slices.Sort(packages)
	checker := newTypeChecker(t, s, slices.Compact(packages))
	for _, p := range all {
		file, text, err := p.apply(s)
		if err != nil {
			continue // TestProtectionsNameWhatExists reports it
		}
		if err := checker.check(file, text); err != nil {
			t.Errorf("%s: %v", p, err)
		}
	}
	const file = "volume/volume.go"
	if err := checker.check(file, s.texts[file]+"func _() { unused := 0 }"); err == nil {
		t.Error("the check overlooks a variable that a change leaves unused")
	}
}
