package feature

import (
	"errors"
	"testing"
)

// The first row that matches names the level of a table, so the rows must be in order.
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
