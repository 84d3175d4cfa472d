package host

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/agent"
)

func TestDoctorPrintsFacts(t *testing.T) {
	var out strings.Builder
	if err := diagnose([]agent.Area{{Name: "groups", Facts: []string{"a is owned by d2", "b has no owner"}}}).print(&out); err != nil {
		t.Fatal(err)
	}
	if want := "groups         a is owned by d2\n               b has no owner\n\nproblems: 0, notes: 0, not checked: 0\n"; out.String() != want {
		t.Errorf("printed\n%s", &out)
	}
}
