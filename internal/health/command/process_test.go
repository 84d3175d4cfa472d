package command

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestScriptWithoutInterpreterLine(t *testing.T) {
	run := func(text string) (*process, error) {
		path := filepath.Join(t.TempDir(), "script")
		if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
		return start([]string{path, "a b"}, nil)
	}
	p, err := run(`echo "$1"; exit 3`)
	if err != nil {
		t.Fatal(err)
	}
	if got := p.wait(t.Context(), 0); got != (outcome{Status: 3, Output: "a b\n"}) {
		t.Errorf("%+v", got)
	}
	if _, err := run("\x7fELF\x00\x00"); !errors.Is(err, syscall.ENOEXEC) {
		t.Errorf("a damaged program: %v", err)
	}
}
