package command

import (
	"maps"
	"slices"
	"testing"
)

func TestUnrunnable(t *testing.T) {
	c, stop := newClient(t)
	reasons, err := c.Unrunnable(t.Context(), []string{"sh", "gone", "rm"})
	if got := slices.Sorted(maps.Keys(reasons)); err != nil || !slices.Equal(got, []string{"gone", "rm"}) {
		t.Errorf("%v, %v", reasons, err)
	}
	stop()
	if _, err := c.Unrunnable(t.Context(), nil); err == nil {
		t.Error("an answer without a checker")
	}
}
