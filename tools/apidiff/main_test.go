package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"
)

const release = `
-- go.mod --
module example.org/m
go 1.27
-- internal/in/in.go --
package in
type Reached struct{ Lease int }
func Unreached() {}
-- fsm/fsm.go --
package fsm
import "example.org/m/internal/in"
const MaxLevel = 3
const Limit, Third, Letter = 10, 1.0 / 3, 'a'
type Keeper interface{ Run() }
type Config struct { Profile in.Reached; part; private int }
type part struct{}
func (part) Promoted() {}
type Request interface{ sealed() }
type List[T any] []T
func (List[T]) Len() int { return 0 }
func (Config) sealed() {}
func Open[T any](T) {}
`

func checkout(t *testing.T, text string) string {
	t.Helper()
	dir := t.TempDir()
	files, err := txtar.FS(txtar.Parse([]byte(text)))
	if err == nil {
		err = os.CopyFS(dir, files)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestBreaks(t *testing.T) {
	recorded := []string{filepath.Join(t.TempDir(), "go.txt")}
	if err := run(true, checkout(t, release), recorded); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ from, to, want string }{
		{"private int", "Added string", ""},
		{"Unreached", "Other", ""},
		{"MaxLevel = 3", "MaxLevel = 4", ""},
		{"= 10", "= 9", "Limit: value changed"},
		{"func Open", "func open", "Open: removed"},
		{"Run()", "Run(); Stop()", "Keeper.Stop: added"},
		{"Lease int", "", "Reached.Lease: removed"},
		{"Promoted", "promoted", "Promoted"},
		{"private int", "private []int", "old is comparable"},
		{"func (Config) sealed() {}", "", "no longer implements"},
	} {
		err := run(false, checkout(t, strings.Replace(release, tt.from, tt.to, 1)), recorded)
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%q becomes %q: got %v, want %q", tt.from, tt.to, err, tt.want)
		}
	}
}
