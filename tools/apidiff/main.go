// Command apidiff fails if a module breaks the exported Go API of a release.
//
//	apidiff DIRECTORY FILE...   compares the module in DIRECTORY with each recorded API
//	apidiff -w DIRECTORY FILE   records its API
//
// golang.org/x/exp/apidiff decides what is a break. Its own command stores export data, which only the next two Go
// releases can read. This one stores declarations as Go source.
package main

import (
	"errors"
	"flag"
	"fmt"
	"go/types"
	"os"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

// newLevel begins the one report that is no break: the constant exists to rise with releases.
const newLevel = "./fsm.MaxLevel: value changed"

func main() {
	write := flag.Bool("w", false, "record the API instead of comparing it")
	flag.Parse()
	if flag.NArg() < 2 || *write && flag.NArg() != 2 {
		fmt.Fprintln(os.Stderr, "usage: apidiff DIRECTORY FILE... | apidiff -w DIRECTORY FILE")
		os.Exit(2)
	}
	if err := run(*write, flag.Arg(0), flag.Args()[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "apidiff:", err)
		os.Exit(1)
	}
}

func run(write bool, dir string, files []string) error {
	m, err := load(dir)
	if err != nil {
		return err
	}
	if write {
		text, err := declarations(m)
		if err == nil {
			err = os.WriteFile(files[0], text, 0o644)
		}
		if err != nil {
			return err
		}
	}
	var errs []error
	for _, file := range files { // also a new file, to prove that it can be read
		if err := compare(file, m); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", file, err))
		}
	}
	return errors.Join(errs...)
}

// A module has the types of its own packages and of all that they import.
type module struct {
	apidiff.Module
	all map[string]*types.Package // by path
}

func load(dir string) (*module, error) {
	mode := packages.NeedName | packages.NeedModule
	own, err := packages.Load(&packages.Config{Dir: dir, Mode: mode | packages.NeedImports}, "./...")
	if err != nil {
		return nil, err
	}
	if len(own) == 0 || own[0].Module == nil {
		return nil, fmt.Errorf("%s has no Go module", dir)
	}
	// Only a package that is asked for by name is complete.
	var paths []string
	packages.Visit(own, nil, func(p *packages.Package) { paths = append(paths, p.ID) })
	loaded, err := packages.Load(&packages.Config{Dir: dir, Mode: mode | packages.NeedTypes}, paths...)
	if err != nil {
		return nil, err
	}
	m := &module{apidiff.Module{Path: own[0].Module.Path}, map[string]*types.Package{}}
	for _, p := range loaded {
		if len(p.Errors) > 0 {
			return nil, p.Errors[0]
		}
		m.all[p.PkgPath] = p.Types
		if p.Module != nil && p.Module.Main {
			m.Packages = append(m.Packages, p.Types)
		}
	}
	return m, nil
}

// compare returns an error that lists what m breaks of the API in file.
func compare(file string, m *module) error {
	old, err := read(file, m)
	if err != nil {
		return err
	}
	var breaks []string
	for _, c := range apidiff.ModuleChanges(old, &m.Module).Changes {
		if !c.Compatible && !strings.HasPrefix(c.Message, newLevel) {
			breaks = append(breaks, c.Message)
		}
	}
	if len(breaks) == 0 {
		return nil
	}
	slices.Sort(breaks)
	return fmt.Errorf("programs written against this release would break; keep the old names and add new ones:\n\t%s", strings.Join(breaks, "\n\t"))
}
