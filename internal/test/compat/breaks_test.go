package compat_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
	"github.com/ipvs-ha/ipvs-ha/internal/test/compat"
)

func TestCompatBreaksHaveActions(t *testing.T) {
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	must(t, err)
	for _, b := range compat.Breaks {
		if err := checkBreak(b, string(changelog), release.Version); err != nil {
			t.Errorf("the break %q in %s: %v", b.Lost, b.In, err)
		}
	}
}

// checkBreak returns an error if the changelog lacks the action of b, or if no comparison would look at b.
func checkBreak(b compat.Break, changelog, version string) error {
	files, _ := filepath.Glob("testdata/*/" + b.In)
	compared := b.In == compat.GoAPI || len(files) > 0 && filepath.Ext(b.In) == ".txt"
	if !compared || len(b.Lost) == 0 {
		return errors.New("it breaks nothing; name a file of facts or compat.GoAPI, and the lines that are lost")
	}

	actions := section(section(changelog, "## ", version), "### ", "Actions")
	if action := unwrapped(b.Action); action == "" || !strings.Contains(unwrapped(actions), action) {
		return fmt.Errorf("the Actions of %s in CHANGELOG.md lack %q; say there what users must do", version, b.Action)
	}
	return nil
}

// section returns the Markdown under a heading, up to the next one with the same marks.
func section(text, marks, title string) string {
	_, text, _ = strings.Cut(text, "\n"+marks+title+"\n")
	text, _, _ = strings.Cut(text, "\n"+marks)
	return text
}

func unwrapped(text string) string { return strings.Join(strings.Fields(text), " ") }

func TestCompatRulesOfActions(t *testing.T) {
	const changelog = `# Changelog

## 2.0.0

### Actions

- Replace the flag
  in your scripts.

### Features

- The flag is faster.

## 1.0.0

### Actions

- Load the rules.
`
	lost := []string{"a fact"}
	for _, c := range []struct {
		compat.Break
		want string
	}{
		{compat.Break{In: "commands.txt", Lost: lost, Action: "Replace the flag in your scripts."}, "<nil>"},
		{compat.Break{In: compat.GoAPI, Lost: lost, Action: "Replace the flag"}, "<nil>"},
		{compat.Break{In: "commands.txt", Lost: lost, Action: "The flag is faster."}, "CHANGELOG.md lack"},
		{compat.Break{In: "commands.txt", Lost: lost, Action: "Load the rules."}, "CHANGELOG.md lack"},
		{compat.Break{In: "commands.txt", Lost: lost, Action: " "}, "CHANGELOG.md lack"},
		{compat.Break{In: "commands.txt", Action: "Replace the flag"}, "breaks nothing"},
		{compat.Break{In: "comands.txt", Lost: lost, Action: "Replace the flag"}, "breaks nothing"},
		{compat.Break{In: "log.zip", Lost: lost, Action: "Replace the flag"}, "breaks nothing"},
	} {
		if got := fmt.Sprint(checkBreak(c.Break, changelog, "2.0.0")); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %q, want %q", c.Break, got, c.want)
		}
	}
}

func TestCompatRulesOfBreaks(t *testing.T) {
	list := compat.BreakList{
		{In: "keys.txt", Lost: []string{"key a"}},
		{In: "keys.txt", Lost: []string{"key b"}},
		{In: "exits.txt", Lost: []string{"status 3"}},
	}
	for _, c := range []struct {
		in   string
		lost []string
		want string // the end of the error
	}{
		{"keys.txt", []string{"key a", "key b"}, "<nil>"},
		{"routes.txt", nil, "<nil>"},
		{"keys.txt", []string{"key a", "key b", "key c"}, "an action in CHANGELOG.md:\nkey c"},
		{"routes.txt", []string{"status 3"}, "an action in CHANGELOG.md:\nstatus 3"},
		{"keys.txt", []string{"key a"}, "remove it from internal/test/compat/breaks.go:\nkey b"},
	} {
		if got := fmt.Sprint(list.Explain(c.in, c.lost)); !strings.HasSuffix(got, c.want) {
			t.Errorf("%s has lost %q: got %q, want %q", c.in, c.lost, got, c.want)
		}
	}
}
