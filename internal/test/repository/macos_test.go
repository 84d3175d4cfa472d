//go:build !race

// The race detector would make this test ten times slower. make readers runs it.

package repository_test

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

type importer func(path string) (*types.Package, error)

func (i importer) Import(path string) (*types.Package, error) { return i(path) }

// TestClientBuildsForMacOS checks the types from source, because a build for another system would first
// compile the standard library and all modules again.
func TestClientBuildsForMacOS(t *testing.T) {
	checkTypes(t, "darwin", "arm64", "./cmd/ipvs-ha",
		"below internal/cli, name a file that needs Linux NAME_linux.go, and add a stand-in to its package's host_other.go")
}

// TestBuildsFor32Bits does the same for all packages, but not their tests, on a machine whose int has 32 bits.
func TestBuildsFor32Bits(t *testing.T) {
	checkTypes(t, "linux", "arm", "./...", "give large constants, and fields of system calls, an explicit type")
}

func checkTypes(t *testing.T, system, arch, packages, remedy string) {
	testenv.Need(t, testenv.Slow)
	list := exec.Command("go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,Standard", packages)
	list.Env, list.Stderr = append(os.Environ(), "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0"), os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	positions, checked := token.NewFileSet(), map[string]*types.Package{"unsafe": types.Unsafe}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); { // dependencies come first
		var p struct {
			ImportPath, Dir string
			GoFiles         []string
			ImportMap       map[string]string
			Standard        bool
		}
		if err := decoder.Decode(&p); err != nil {
			t.Fatal(err)
		}
		if p.ImportPath == "unsafe" {
			continue
		}
		files := make([]*ast.File, len(p.GoFiles))
		for i, name := range p.GoFiles {
			if files[i], err = parser.ParseFile(positions, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution); err != nil {
				t.Fatal(err)
			}
		}
		config := types.Config{
			IgnoreFuncBodies: p.Standard,
			Sizes:            types.SizesFor("gc", arch),
			Error:            func(err error) { t.Error(err) },
			Importer: importer(func(path string) (*types.Package, error) {
				if vendored, ok := p.ImportMap[path]; ok {
					path = vendored
				}
				return checked[path], nil
			}),
		}
		if checked[p.ImportPath], err = config.Check(p.ImportPath, positions, files, nil); err != nil {
			t.Fatalf("%s does not build for %s/%s; %s", p.ImportPath, system, arch, remedy)
		}
	}
	if checked[module+"/cmd/ipvs-ha"] == nil {
		t.Fatal("go list did not name the program")
	}
}
