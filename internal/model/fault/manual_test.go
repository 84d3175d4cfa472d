package fault

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testmanual"
)

// TestManualHasEveryCode lists the codes under which status and doctor report faults.
func TestManualHasEveryCode(t *testing.T) {
	meanings := commentsOfCodes(t)
	meanings[Tracked] = "a tracked check fails, or has no result"

	listed := map[Code]Rule{} // the worst of the faults that share a code
	for code := range rules {
		rule := code.Rule()
		worst := listed[rule.Group]
		worst.Class |= rule.Class
		if worst.Severity != Attention {
			worst.Severity = rule.Severity
		}
		listed[rule.Group] = worst
	}
	tables := map[Severity][][]string{}
	for _, code := range slices.Sorted(maps.Keys(listed)) {
		if meanings[code] == "" {
			t.Errorf("code.go: %s needs a comment on its line, which the manual shows", code)
		}
		rule, name := listed[code], "`"+string(code)+"`"
		if rule.Class != 0 {
			name += "†"
		}
		tables[rule.Severity] = append(tables[rule.Severity], []string{name, meanings[code]})
	}
	for severity, rows := range tables {
		testmanual.Table(t, "../../../docs/reference/faults.md", string(severity), []string{"code", "meaning"}, rows)
	}
}

func commentsOfCodes(t *testing.T) map[Code]string {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "code.go", nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	comments := map[Code]string{}
	for n := range ast.Preorder(file) {
		if spec, ok := n.(*ast.ValueSpec); ok {
			code := strings.Trim(spec.Values[0].(*ast.BasicLit).Value, `"`)
			comments[Code(code)] = strings.TrimSpace(spec.Comment.Text())
		}
	}
	return comments
}
