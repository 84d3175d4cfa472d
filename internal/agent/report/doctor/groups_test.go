package doctor

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestOwners(t *testing.T) {
	got := strings.Join(owners(api.Status{Groups: []api.GroupSummary{
		{Name: "edge", Serving: []string{"d1", "d2"}},
		{Name: "a", OneOwner: true, Serving: []string{"d2"}},
		{Name: "b", OneOwner: true, Unknown: []string{"d3"}},
		{Name: "c", OneOwner: true},
	}}), "; ")
	if want := "a is owned by d2; b is owned by no director that answers; c has no owner"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
