package compat

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Breaks has all that this version deliberately breaks of the previous release. Empty it after each release.
var Breaks = BreakList{
	{
		In:     "exits.txt",
		Lost:   []string{"the kernel lacks a scheduler: service add fwmark://9 --scheduler twos: exit status 4"},
		Action: "A change that gives a service a scheduler or a persistence engine that no director has is refused",
	},
	{
		In:     "commands.txt",
		Lost:   []string{`ipvs-ha setup --keep: bool, default "false"`},
		Action: "`setup --force` changes only the keys whose flags you give",
	},
	{
		In:     "json.txt",
		Lost:   []string{"WriteResult.assumed: boolean"},
		Action: "The result of a write no longer has the field `assumed`",
	},
}

// GoAPI stands for the packages kernel and ipvs in [Break.In].
const GoAPI = "Go API"

// A Break is a change that users of the previous release must act on.
type Break struct {
	In     string   // the name of a file of facts, or GoAPI
	Lost   []string // the lines that the failing test prints
	Action string   // words from the present version's Actions in CHANGELOG.md
}

// A BreakList is a list of deliberate breaks.
type BreakList []Break

// Explain returns an error unless the list has exactly the lines that are lost in a file of facts, or in GoAPI.
func (list BreakList) Explain(in string, lost []string) error {
	var listed []string
	for _, b := range list {
		if b.In == in {
			listed = append(listed, b.Lost...)
		}
	}

	var errs []error
	if unlisted := without(lost, listed); unlisted != "" {
		errs = append(errs, fmt.Errorf("%s: users of the previous release may rely on the following; restore it, "+
			"or add it to internal/test/compat/breaks.go, with an action in CHANGELOG.md:\n%s", in, unlisted))
	}
	if needless := without(listed, lost); needless != "" {
		errs = append(errs, fmt.Errorf("%s: the following breaks nothing of the previous release; "+
			"remove it from internal/test/compat/breaks.go:\n%s", in, needless))
	}
	return errors.Join(errs...)
}

// without joins the lines that are not among others.
func without(lines, others []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(others, line) }), "\n")
}
