//go:build e2e

package goapi

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// flatten returns the source of one package that declares the whole API of a package of the
// module weedd in dir, without any implementation. That API is:
//
//   - the exported declarations of the package root, and the declarations named in extra;
//   - the types of the module that these mention, with their exported fields and methods, transitively;
//   - the exported constants and aliases of all those types.
//
// apidiff needs this, because it compares the types of other packages by name only. It would
// miss a changed field of such a type, and refuse a new name with an alias.
func flatten(t *testing.T, dir, root string, extra []string) string {
	t.Helper()
	f := flattener{packages: loadPackages(t, dir, root), declarations: map[types.Object]string{}, imports: map[string]bool{}}
	for _, object := range exported(f.packages[root[strings.LastIndex(root, "/")+1:]]) {
		f.add(object)
	}
	for _, name := range extra {
		if object := f.lookup(name); object != nil {
			f.add(object)
		}
	}
	for _, pkg := range f.packages {
		for _, object := range exported(pkg) {
			if f.isConstantOrAliasOfAddedType(object) {
				f.add(object)
			}
		}
	}
	source := "package api\n"
	for _, path := range slices.Sorted(maps.Keys(f.imports)) {
		source += fmt.Sprintf("import %q\n", path)
	}
	return source + strings.Join(slices.Sorted(maps.Values(f.declarations)), "")
}

// loadPackages returns root and the packages of the module that it imports, by their names.
func loadPackages(t *testing.T, dir, root string) map[string]*types.Package {
	t.Helper()
	exportFiles := map[string]string{}
	for line := range strings.Lines(run(t, dir, "go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}", root)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exportFiles[path] = file
	}
	compiled := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exportFiles[path]) })
	packages := map[string]*types.Package{}
	for path := range exportFiles {
		if inModule(path) {
			pkg, err := compiled.Import(path)
			if err != nil {
				t.Fatal(err)
			}
			packages[pkg.Name()] = pkg
		}
	}
	return packages
}

func inModule(path string) bool { return strings.HasPrefix(path, "weedd/") }

func exported(pkg *types.Package) (objects []types.Object) {
	for _, name := range pkg.Scope().Names() {
		if token.IsExported(name) {
			objects = append(objects, pkg.Scope().Lookup(name))
		}
	}
	return objects
}

// flatName is the name of an object in the flat package: Cluster_View for cluster.View. An
// unexported name stays unexported, so that it may change.
func flatName(object types.Object) string {
	prefix := object.Pkg().Name()
	if object.Exported() {
		prefix = strings.ToUpper(prefix[:1]) + prefix[1:]
	}
	return prefix + "_" + object.Name()
}

var flatNameRE = regexp.MustCompile(`\b([A-Za-z][a-z0-9]*)_`)

// originalNames undoes flatName in a text.
func originalNames(text string) string {
	return flatNameRE.ReplaceAllStringFunc(text, func(prefix string) string {
		return strings.ToLower(strings.TrimSuffix(prefix, "_")) + "."
	})
}

// flattener collects the declarations of the flat package.
type flattener struct {
	packages     map[string]*types.Package // of the module, by name
	declarations map[types.Object]string   // source, with the methods of a type
	imports      map[string]bool           // paths outside the module
}

// lookup returns the object with a name such as "volume.ErrBusy", or nil.
func (f *flattener) lookup(qualified string) types.Object {
	pkg, name, _ := strings.Cut(qualified, ".")
	return f.packages[pkg].Scope().Lookup(name)
}

func (f *flattener) isConstantOrAliasOfAddedType(object types.Object) bool {
	named, isNamed := types.Unalias(object.Type()).(*types.Named)
	if !isNamed || f.declarations[named.Obj()] == "" {
		return false
	}
	switch object := object.(type) {
	case *types.Const:
		return true
	case *types.TypeName:
		return object.IsAlias()
	}
	return false
}

// add declares an object, and all types of the module that its declaration mentions.
func (f *flattener) add(object types.Object) {
	if _, added := f.declarations[object]; !added {
		f.declarations[object] = "" // a type may mention itself
		f.declarations[object] = f.declaration(object) + "\n"
	}
}

func (f *flattener) declaration(object types.Object) string {
	name := flatName(object)
	switch object := object.(type) {
	case *types.Const:
		if basic, ok := object.Type().(*types.Basic); ok && basic.Info()&types.IsUntyped != 0 {
			return fmt.Sprintf("const %s = %s", name, object.Val().ExactString())
		}
		return fmt.Sprintf("const %s %s = %s", name, f.typeSource(object.Type()), object.Val().ExactString())
	case *types.Var:
		return fmt.Sprintf("var %s %s", name, f.typeSource(object.Type()))
	case *types.Func:
		return f.function(name, object)
	}
	if alias, ok := object.Type().(*types.Alias); ok {
		return fmt.Sprintf("type %s = %s", name, f.typeSource(alias.Rhs()))
	}
	named := object.Type().(*types.Named)
	source := fmt.Sprintf("type %s %s", f.typeSource(named), f.typeSource(withoutPrivateFields(named.Underlying())))
	for method := range named.Methods() {
		if method.Exported() {
			source += "\n" + f.function(fmt.Sprintf("(%s) %s", f.typeSource(method.Signature().Recv().Type()), method.Name()), method)
		}
	}
	return source
}

func (f *flattener) function(name string, function *types.Func) string {
	return "func " + name + strings.TrimPrefix(f.typeSource(function.Signature()), "func") + " { panic(0) }"
}

var markedNameRE = regexp.MustCompile(`§\w+\.\w+`)

// typeSource writes a type with flat names, and adds the types and imports that it mentions.
func (f *flattener) typeSource(typ types.Type) string {
	marked := types.TypeString(typ, func(pkg *types.Package) string {
		if inModule(pkg.Path()) {
			return "§" + pkg.Name()
		}
		f.imports[pkg.Path()] = true
		return pkg.Name()
	})
	return markedNameRE.ReplaceAllStringFunc(marked, func(name string) string {
		object := f.lookup(strings.TrimPrefix(name, "§"))
		f.add(object)
		return flatName(object)
	})
}

// withoutPrivateFields removes the fields of a struct that other packages cannot use, because
// their types are no part of the API. A struct that cannot be compared stays so.
func withoutPrivateFields(typ types.Type) types.Type {
	whole, ok := typ.(*types.Struct)
	if !ok {
		return typ
	}
	var fields []*types.Var
	for field := range whole.Fields() {
		if field.Exported() || field.Embedded() {
			fields = append(fields, field)
		}
	}
	if !types.Comparable(whole) {
		fields = append(fields, types.NewField(token.NoPos, nil, "_", types.NewSlice(types.Typ[types.Int]), false))
	}
	return types.NewStruct(fields, nil)
}
