// Package testmanual keeps the generated tables of the manual equal to the code. This rewrites all of them:
//
//	go test ./configs ./internal/model/fault ./internal/agent/node/metrics -run TestManual -update
package testmanual

import (
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var update = flag.Bool("update", false, "rewrite the generated tables of the manual")

// Table fails unless page has these columns and rows between the comments "NAME: start" and "NAME: end".
// With -update, it writes them there.
func Table(t *testing.T, page, name string, columns []string, rows [][]string) {
	t.Helper()
	data, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	start, end := "<!-- "+name+": start -->\n", "<!-- "+name+": end -->\n"
	head, rest, _ := strings.Cut(string(data), start)
	have, tail, found := strings.Cut(rest, end)
	if !found {
		t.Fatalf("%s lacks the lines %q and %q", page, start, end)
	}
	lines := []string{line(columns), strings.Repeat("|---", len(columns)) + "|\n"}
	for _, row := range rows {
		lines = append(lines, line(row))
	}
	want := strings.Join(lines, "")
	if *update {
		if err := os.WriteFile(page, []byte(head+start+want+end+tail), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if diff := cmp.Diff(want, have); diff != "" {
		t.Errorf("%s is stale; run this test with -update (-code +page)\n%s", page, diff)
	}
}

func line(cells []string) string { return "| " + strings.Join(cells, " | ") + " |\n" }
