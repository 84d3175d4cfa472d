// Package ipvsha_test checks what the documents say about the whole module.
package ipvsha_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/ipvs-ha/ipvs-ha/"

// levels reads the package list of ARCHITECTURE.md.
func levels(t *testing.T) map[string]int {
	t.Helper()
	f, err := os.Open("ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	level := map[string]int{}
	scanner := bufio.NewScanner(f)
	for scanner.Scan() {
		rest, ok := strings.CutPrefix(scanner.Text(), "level ")
		if !ok {
			continue
		}
		number, packages, _ := strings.Cut(rest, ":")
		n, err := strconv.Atoi(number)
		if err != nil {
			t.Fatalf("ARCHITECTURE.md: %q: %v", scanner.Text(), err)
		}
		for _, p := range strings.Fields(packages) {
			dir, names, _ := strings.Cut(strings.TrimSuffix(p, "}"), "{") // a/{b,c} is a/b and a/c
			for name := range strings.SplitSeq(names, ",") {
				level[dir+name] = n
			}
		}
	}
	return level
}

type listedPackage struct {
	ImportPath string
	Imports    []string
	Deps       []string
}

func TestImportsPointDown(t *testing.T) {
	level := levels(t)
	out, err := exec.Command("go", "list", "-json=ImportPath,Imports,Deps", "./...").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	dec := json.NewDecoder(strings.NewReader(string(out)))
	for {
		var p listedPackage
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		name, ok := strings.CutPrefix(p.ImportPath, module)
		if !ok || strings.HasPrefix(name, "e2e") {
			continue
		}
		if level[name] == 0 {
			t.Errorf("ARCHITECTURE.md does not assign a level to %s", name)
			continue
		}
		for _, i := range p.Imports {
			if own, ok := strings.CutPrefix(i, module); ok && level[own] >= level[name] {
				t.Errorf("%s (level %d) imports %s (level %d)", name, level[name], own, level[own])
			}
		}
		checkDeps(t, name, p.Deps)
	}
}

// persistent is what ipvs.Table is made of.
var persistent = []string{"github.com/hashicorp/go-immutable-radix/v2", "github.com/hashicorp/golang-lru/v2/simplelru"}

// checkDeps holds the promises that a level cannot express: ipvs needs next to
// nothing, and people can import kernel without raft.
func checkDeps(t *testing.T, name string, deps []string) {
	t.Helper()
	for _, d := range deps {
		if slices.Contains(persistent, d) {
			continue
		}
		if name == "ipvs" && strings.Contains(d, ".") && !strings.HasPrefix(d, "vendor/") {
			t.Errorf("ipvs depends on %s; it may use the standard library and its tree only", d)
		}
		if name == "kernel" && strings.Contains(d, "hashicorp") {
			t.Errorf("kernel depends on %s", d)
		}
	}
}

// maxMethods is the maximum number of methods of a type, without those of embedded types.
const maxMethods = 45

// TestNoTypeHasTooManyMethods counts the methods outside of tests, for all platforms.
func TestNoTypeHasTooManyMethods(t *testing.T) {
	methods := map[string]int{} // by directory and type
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && strings.HasPrefix(d.Name(), "."):
			return filepath.SkipDir
		case d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Recv != nil {
				methods[filepath.Dir(path)+"."+receiver(f.Recv.List[0].Type)]++
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(methods) == 0 {
		t.Error("no type has methods")
	}
	for _, name := range slices.Sorted(maps.Keys(methods)) {
		if n := methods[name]; n > maxMethods {
			t.Errorf("%s has %d methods, more than %d: give a part of its state a type of its own", name, n, maxMethods)
		}
	}
}

// receiver returns the name of a receiver's type, without a pointer or type parameters.
func receiver(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.StarExpr:
		return receiver(e.X)
	case *ast.ParenExpr:
		return receiver(e.X)
	case *ast.IndexExpr:
		return receiver(e.X)
	case *ast.IndexListExpr:
		return receiver(e.X)
	}
	return ""
}

// TestArchitectureNamesRealFiles checks the files that ARCHITECTURE.md sends its readers to.
func TestArchitectureNamesRealFiles(t *testing.T) {
	page, err := os.ReadFile("ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	names := regexp.MustCompile(`[\w/-]+\.(go|md)\b`).FindAllString(string(page), -1)
	if len(names) == 0 {
		t.Error("ARCHITECTURE.md names no files")
	}
	for _, name := range names {
		_, atTop := os.Stat(name)
		_, inPart := os.Stat(filepath.Join("agent/internal", name))
		if atTop != nil && inPart != nil {
			t.Errorf("ARCHITECTURE.md names %s, which does not exist", name)
		}
	}
}
