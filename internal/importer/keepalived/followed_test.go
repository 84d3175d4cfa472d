package keepalived_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
)

// A noteCase follows a note on the smallest file that causes it. The cases are in notecases_test.go.
type noteCase struct {
	note   string // a pattern; the steps can quote its groups
	file   string
	script string
	on     *keepalived.Host // nil: another machine
	peer   bool             // the import has --peer

	steps  []step
	effect string // a pattern that operator.describe matches after the steps, and not before

	tests   []string // that follow the note on hosts, or run its command
	outside string   // why a case without steps or tests has nothing to try
}

func TestFollowedNotes(t *testing.T) {
	for _, c := range noteCases() {
		t.Run(c.note, func(t *testing.T) {
			o := newOperator(t, c)
			if len(c.steps) == 0 {
				if len(c.tests) == 0 && c.outside == "" {
					t.Error("nothing follows the note")
				}
				return
			}

			before := o.describe()
			for _, follow := range c.steps {
				follow(o)
			}

			o.checkFit()
			if o.repeated && (o.find(c.note) != nil || o.im.Incomplete != nil) {
				t.Errorf("the edit does not end the note (%v):\n%s", o.im.Incomplete, render(t, o.im))
			}

			holds, after := regexp.MustCompile(c.effect).MatchString, o.describe()
			switch {
			case c.effect == "" && !o.repeated && before != after:
				t.Errorf("the case names no effect:\n%s", after)
			case c.effect != "" && (holds(before) || !holds(after)):
				t.Errorf("%s must hold only afterwards. Before:\n%s\nAfterwards:\n%s", c.effect, before, after)
			}
		})
	}
}

// TestEachInstructionHasACase fails if a text in the source asks the operator to act, and the note of no case has it.
func TestEachInstructionHasACase(t *testing.T) {
	var followed []string
	for _, c := range noteCases() {
		followed = append(followed, newOperator(t, c).note.Reason)
	}

	all := instructions(t)
	t.Logf("%d cases for %d texts", len(followed), len(all))
	for _, i := range all {
		if !slices.ContainsFunc(followed, i.isIn) {
			t.Errorf("%s: add a case to notecases_test.go for %q", i.place, i.format)
		}
	}

	for _, note := range followed {
		if !slices.ContainsFunc(all, func(i instruction) bool { return i.isIn(note) }) {
			t.Errorf("the search of the source has missed %q", note)
		}
	}
}

func TestCasesNameRealTests(t *testing.T) {
	var code strings.Builder
	for _, name := range goFiles(t, "../../../e2e/*_test.go", "../../cli/*_test.go", "../../cli/*/*_test.go", "*_test.go") {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		code.Write(text)
	}

	for _, c := range noteCases() {
		for _, test := range c.tests {
			if !strings.Contains(code.String(), "\nfunc "+test+"(") {
				t.Errorf("%s: there is no %s", c.note, test)
			}
		}
	}
}

func goFiles(t *testing.T, patterns ...string) (names []string) {
	t.Helper()
	for _, pattern := range patterns {
		found, err := filepath.Glob(pattern)
		if len(found) == 0 {
			t.Fatalf("no %s: %v", pattern, err)
		}
		names = append(names, found...)
	}
	return names
}

// An instruction is a text in the source that asks the operator to act.
type instruction struct{ place, format string }

var formatVerb = regexp.MustCompile(`%(\[\d\])?[.\d]*[a-z%]`)

func (i instruction) isIn(note string) bool {
	return !slices.ContainsFunc(formatVerb.Split(i.format, -1), func(part string) bool { return !strings.Contains(note, part) })
}

// sentence tells the text of a note from its keyword and its YAML.
var sentence = regexp.MustCompile(`\w+ \w+ \w+`)

// imperative matches a clause that begins with an order.
var imperative = regexp.MustCompile(`(?i)(^|[;.,:] |, (and|or) |until you )` +
	`(add|check|choose|configure|define|delete|drop|enable|give|import|join|let|put|remove|replace|run|set|take|track|use|write) \S+ ?\S`)

// instructions returns the texts of the notes of the kind Todo, and all others with an imperative.
func instructions(t *testing.T) (list []instruction) {
	t.Helper()
	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range goFiles(t, "*.go", "internal/syntax/*.go") {
		if strings.HasSuffix(name, "_test.go") || name == "foreign.go" { // that has only the texts of errors
			continue
		}
		file, err := parser.ParseFile(positions, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}

	todo, noNote := literalsIn(files, makesTodo), literalsIn(files, makesNoNote)
	inspect(files, func(n ast.Node) bool {
		if literal, is := n.(*ast.BasicLit); is && literal.Kind == token.STRING && !noNote[literal] {
			text, _ := strconv.Unquote(literal.Value)
			if imperative.MatchString(text) || todo[literal] && sentence.MatchString(text) {
				list = append(list, instruction{fmt.Sprint(positions.Position(literal.Pos())), text})
			}
		}
		return true
	})
	return list
}

func makesTodo(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.CallExpr:
		return mentions("Todo", n.Args...) || mentions("addFirst", n.Fun)
	case *ast.CompositeLit:
		return mentions("Todo", n.Elts...)
	}
	return false
}

// makesNoNote reports whether n makes an error or a pattern.
func makesNoNote(n ast.Node) bool {
	call, is := n.(*ast.CallExpr)
	return is && (mentions("Errorf", call.Fun) || mentions("New", call.Fun) || mentions("MustCompile", call.Fun))
}

// literalsIn returns the literals within the chosen nodes, and those of the constants that they name.
func literalsIn(files []*ast.File, chosen func(ast.Node) bool) map[*ast.BasicLit]bool {
	constants := map[string]ast.Expr{}
	inspect(files, func(n ast.Node) bool {
		if declaration, is := n.(*ast.GenDecl); is && declaration.Tok == token.CONST {
			for _, spec := range declaration.Specs {
				if spec := spec.(*ast.ValueSpec); len(spec.Values) == 1 {
					constants[spec.Names[0].Name] = spec.Values[0]
				}
			}
		}
		return true
	})

	found := map[*ast.BasicLit]bool{}
	collect := func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BasicLit:
			found[n] = true
		case *ast.Ident:
			if literal, is := constants[n.Name].(*ast.BasicLit); is {
				found[literal] = true
			}
		}
		return true
	}

	inspect(files, func(n ast.Node) bool {
		if chosen(n) {
			ast.Inspect(n, collect)
		}
		return true
	})
	return found
}

func inspect(files []*ast.File, visit func(ast.Node) bool) {
	for _, file := range files {
		ast.Inspect(file, visit)
	}
}

// mentions reports whether one of the expressions is that name, or selects it.
func mentions(name string, list ...ast.Expr) bool {
	return slices.ContainsFunc(list, func(e ast.Expr) bool {
		if selector, is := e.(*ast.SelectorExpr); is {
			e = selector.Sel
		}
		ident, is := e.(*ast.Ident)
		return is && ident.Name == name
	})
}
