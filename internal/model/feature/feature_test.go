package feature

import (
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
	}

	if want != 7 {
		t.Errorf("the last row has level %d, want 8", want+1)
	}
}
