package keepalived_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"testing"
)

// TestWordsAreReadThroughMethods checks that no converter can read a word without a record of it.
func TestWordsAreReadThroughMethods(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil || !slices.Contains(files, "tree.go") {
		t.Fatalf("%v, %v", files, err)
	}
	set := token.NewFileSet()
	for _, name := range slices.DeleteFunc(files, func(name string) bool { return name == "tree.go" }) {
		file, err := parser.ParseFile(set, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if s, ok := node.(*ast.SelectorExpr); ok && slices.Contains([]string{"words", "verbatim", "consumed"}, s.Sel.Name) {
				t.Errorf("%s: only tree.go may use the field %s; use the methods of statement", set.Position(s.Pos()), s.Sel.Name)
			}
		}
	}
}
