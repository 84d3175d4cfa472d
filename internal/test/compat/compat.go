// Package compat lets tests compare this checkout with the releases. It guards two promises.
//
// What any release stored opens in every later one. So testdata has a directory for each release, with its example
// files and with data directories and backups that its binary wrote.
//
// What the manual of the previous release shows keeps working. A test observes a part of the interface, such as the flags,
// and describes it as facts: lines of text. The script record runs the same tests in the source of a release, and stores
// their facts beside its data. A later checkout may have more facts, but may lose only those in [Breaks].
package compat

import (
	"archive/zip"
	"bytes"
	"embed"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

//go:embed testdata
var stored embed.FS

// Recording returns the directory in which a release is being recorded, or "".
func Recording() string { return os.Getenv("IPVS_HA_RECORD") }

// Facts is a set of lines, each with one thing that a user may rely on. A fact names nothing of the Go code.
type Facts map[string]bool

// Add adds a fact.
func (f Facts) Add(format string, args ...any) { f[fmt.Sprintf(format, args...)] = true }

// Check fails the test if f lacks a fact that the previous release has in its file with that name, except for [Breaks].
func (f Facts) Check(t *testing.T, name string) {
	t.Helper()
	if dir := Recording(); dir != "" {
		text := strings.Join(slices.Sorted(maps.Keys(f)), "\n") + "\n"
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	EachFile(t, name, func(t *testing.T, data []byte) {
		lost := slices.DeleteFunc(strings.Split(strings.TrimSpace(string(data)), "\n"), func(fact string) bool { return f[fact] })
		if err := Breaks.Explain(name, lost); err != nil {
			t.Error(err)
		}
	})
}

// EachFile runs a subtest for each file of each release that matches pattern. There must be one.
func EachFile(t *testing.T, pattern string, test func(t *testing.T, data []byte)) {
	t.Helper()
	names, err := fs.Glob(stored, path.Join("testdata/*", pattern))
	if err != nil || len(names) == 0 {
		t.Fatalf("no release has a file %s (%v); see internal/test/compat/record", pattern, err)
	}
	for _, name := range names {
		t.Run(strings.TrimPrefix(name, "testdata/"), func(t *testing.T) {
			data, err := stored.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			test(t, data)
		})
	}
}

// EachDataDir runs a subtest with a copy of each stored data directory.
func EachDataDir(t *testing.T, test func(t *testing.T, dir string)) {
	t.Helper()
	EachFile(t, "*.zip", func(t *testing.T, data []byte) {
		dir := t.TempDir()
		archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
		if err == nil {
			err = os.CopyFS(dir, archive)
		}
		if err != nil {
			t.Fatal(err)
		}
		test(t, dir)
	})
}
