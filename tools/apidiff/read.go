package main

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/txtar"
)

// read returns the API in a file that declarations wrote. The types of other modules are those that m uses.
func read(file string, m *module) (*apidiff.Module, error) {
	archive, err := txtar.ParseFile(file)
	if err != nil {
		return nil, err
	}
	if len(archive.Files) == 0 {
		return nil, errors.New("the file has no packages")
	}
	r := &reader{token.NewFileSet(), map[string][]byte{}, map[string]*types.Package{}, m.all}
	for _, f := range archive.Files {
		r.sources[f.Name] = f.Data
	}
	old := &apidiff.Module{Path: m.Path}
	for _, f := range archive.Files {
		p, err := r.Import(f.Name)
		if err != nil {
			return nil, err
		}
		old.Packages = append(old.Packages, p)
	}
	return old, nil
}

// A reader is a types.Importer for recorded packages. Its maps are by path.
type reader struct {
	fset    *token.FileSet
	sources map[string][]byte
	checked map[string]*types.Package
	current map[string]*types.Package
}

func (r *reader) Import(path string) (*types.Package, error) {
	source, recorded := r.sources[path]
	switch {
	case r.checked[path] != nil:
		return r.checked[path], nil
	case !recorded && r.current[path] != nil:
		return r.current[path], nil
	case !recorded:
		return nil, errors.New("the release's API has types of this package, and the module no longer imports it")
	}
	file, err := parser.ParseFile(r.fset, path, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	config := types.Config{Importer: r, IgnoreFuncBodies: true}
	r.checked[path], err = config.Check(path, r.fset, []*ast.File{file}, nil)
	return r.checked[path], err
}
