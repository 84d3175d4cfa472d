package feature

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
)

// A backup gives up one level after the other, so none may be missing.
func TestEachLevelHasOneRow(t *testing.T) {
	want := MaxLevel
	for f := range All() {
		if f.Level != want {
			t.Errorf("%s has level %d, want %d", f.Name, f.Level, want)
		}
		want--

		text := f.refusal
		if len(f.fields) > 0 {
			text = `request body: json: unknown field "` + f.fields[0] + `"`
		}
		if found, _ := Refused(errors.New(text)); found.Level != f.Level {
			t.Errorf("the refusal of %s is taken for level %d", f.Name, found.Level)
		}
	}

	if want != 7 {
		t.Errorf("the last row has level %d, want 8", want+1)
	}
}

func TestRuledOut(t *testing.T) {
	for _, c := range []struct {
		from, to int
		want     string
	}{{0, 6, ""}, {2, 7, "0.4.0"}, {7, 8, ""}, {2, 9, "0.6.0"}, {8, 11, "0.6.0"}, {9, 11, ""}, {9, 12, "0.7.0"}, {9, 2, ""}} {
		if got := RuledOut(c.from, c.to); got != c.want {
			t.Errorf("from level %d to %d: %q, want %q", c.from, c.to, got, c.want)
		}
	}
}

func TestEachReleaseHasAWayBack(t *testing.T) {
	files, err := filepath.Glob("../../test/compat/testdata/*/go.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no recorded releases: %v", err)
	}

	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		level, err := strconv.Atoi(string(regexp.MustCompile(`const MaxLevel = (\d+)`).FindSubmatch(text)[1]))
		if err != nil {
			t.Fatal(err)
		}

		if level >= 6 && RuledOut(level, level+1) == "" {
			t.Errorf("%s: add the release with level %d to waysBack", file, level)
		}
	}
}
