package compat_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/compat"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const (
	checkout = "../../.."
	// inAPIDiff is where these tests run. They download modules, which the network of the other tests cannot reach.
	inAPIDiff = "make apidiff, with the git history"
)

func TestGoAPIOfThePreviousRelease(t *testing.T) {
	previous := testenv.Given(t, "IPVS_HA_FROM", inAPIDiff)
	source, archive := t.TempDir(), filepath.Join(t.TempDir(), "source.tar")
	output(t, checkout, "git", "archive", "--output", archive, previous)
	output(t, source, "tar", "-xf", archive)

	changes := incompatible(t, source, checkout, "kernel", "ipvs")
	if err := compat.Breaks.Explain(compat.GoAPI, changes); err != nil {
		t.Error(err)
	}
}

func TestGoAPIChangesAreFound(t *testing.T) {
	testenv.Given(t, "IPVS_HA_FROM", inAPIDiff)
	module := func(declarations string) string {
		dir := t.TempDir()
		must(t, os.Mkdir(filepath.Join(dir, "p"), 0o755))
		must(t, os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module example.org/m\ngo 1.27\n"), 0o644))
		must(t, os.WriteFile(filepath.Join(dir, "p/p.go"), []byte("package p\n"+declarations), 0o644))
		return dir
	}

	got := incompatible(t, module("var Kept, Removed int"), module("var Kept, Added int"), "p")
	if want := []string{"p.Removed: removed"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// incompatible returns the changes between two versions of a module that can break an importer of these packages.
func incompatible(t *testing.T, before, after string, packages ...string) (changes []string) {
	t.Helper()
	apidiff := strings.TrimSpace(output(t, checkout, "go", "tool", "-modfile=tools/apidiff/go.mod", "-n", "apidiff"))
	for _, name := range packages {
		old := filepath.Join(t.TempDir(), "old")
		output(t, before, apidiff, "-w", old, "./"+name)

		// apidiff exits with 0 whatever it finds, so its lines decide.
		for line := range strings.Lines(output(t, after, apidiff, "-incompatible", old, "./"+name)) {
			changes = append(changes, name+"."+strings.TrimSpace(strings.TrimPrefix(line, "- ")))
		}
	}
	return changes
}

// output runs a command in dir, and returns its standard output.
func output(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = dir
	cmd.Stderr = t.Output()

	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	return string(out)
}
