package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

// isInternal reports whether Go forbids other modules to import a package.
func isInternal(path string) bool { return slices.Contains(strings.Split(path, "/"), "internal") }

// listPublic returns the packages of a module that other modules can import, by their paths.
func listPublic(dir string, mode packages.LoadMode) (map[string]*packages.Package, error) {
	all, err := packages.Load(&packages.Config{Dir: dir, Mode: mode | packages.NeedName | packages.NeedFiles}, "./...")
	if err != nil {
		return nil, fmt.Errorf("list the packages in %s: %w", dir, err)
	}
	public := map[string]*packages.Package{}
	for _, p := range all {
		if len(p.Errors) > 0 {
			return nil, fmt.Errorf("list the packages in %s: %w", dir, p.Errors[0])
		}
		if p.Name != "main" && len(p.GoFiles) > 0 && !isInternal(p.PkgPath) {
			public[p.PkgPath] = p
		}
	}
	if len(public) == 0 {
		return nil, fmt.Errorf("%s has no package that another module can import", dir)
	}
	return public, nil
}

// loadPublic returns the declarations of the packages that listPublic finds. It type-checks the
// source without function bodies, which is much faster than compiling the release.
func loadPublic(dir string) ([]*types.Package, error) {
	public, err := listPublic(dir, packages.NeedImports|packages.NeedDeps)
	if err != nil {
		return nil, err
	}
	files := token.NewFileSet()
	var loaded []*types.Package
	for _, path := range slices.Sorted(maps.Keys(public)) {
		p, err := declarations(files, public[path])
		if err != nil {
			return nil, fmt.Errorf("load %s: %w", path, err)
		}
		loaded = append(loaded, p)
	}
	return loaded, nil
}

// declarations type-checks a package and its imports, each only once.
func declarations(files *token.FileSet, p *packages.Package) (*types.Package, error) {
	if p.PkgPath == "unsafe" {
		return types.Unsafe, nil
	}
	if p.Types != nil {
		return p.Types, nil
	}
	if len(p.Errors) > 0 {
		return nil, p.Errors[0]
	}
	var syntax []*ast.File
	for _, name := range p.GoFiles {
		f, err := parser.ParseFile(files, name, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		syntax = append(syntax, f)
	}
	config := types.Config{
		IgnoreFuncBodies: true,
		FakeImportC:      true,
		Sizes:            types.SizesFor("gc", runtime.GOARCH),
		Importer:         importer(func(path string) (*types.Package, error) { return declarations(files, p.Imports[path]) }),
	}
	checked, err := config.Check(p.PkgPath, files, syntax, nil)
	if err != nil {
		return nil, err
	}
	p.Types = checked
	return checked, nil
}

type importer func(path string) (*types.Package, error)

func (f importer) Import(path string) (*types.Package, error) { return f(path) }

// exports returns the exported objects of a package, sorted by name.
func exports(p *types.Package) []types.Object {
	var objects []types.Object
	for _, name := range p.Scope().Names() {
		if token.IsExported(name) {
			objects = append(objects, p.Scope().Lookup(name))
		}
	}
	return objects
}
