package servers

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestRecordCheckWithOlderMember(t *testing.T) {
	c := newTeams(t, levelWithoutDeadlines)
	r := c.inspector.replica
	doc := r.State().Table().Document()
	write := func(check ipvs.DNSCheck) error {
		doc.Checks = ipvs.Checks{{Name: "names", DNS: &check}}
		_, err := r.Write(t.Context(), api.Write{ID: api.NewID(), Wait: api.WaitNone, Replace: &doc})
		return err
	}
	if err := write(ipvs.DNSCheck{}); err != nil {
		t.Errorf("a check without the keys: %v", err)
	}
	written := write(ipvs.DNSCheck{RequireAnswer: true})
	_, planned := r.Plan(t.Context(), api.Proposal{Replace: &doc})
	for _, err := range []error{written, planned} {
		if api.KindOf(err) != api.Refused || !strings.Contains(err.Error(), "require_answer or expect, which need a newer release on every member:\nd3 runs an older release") {
			t.Errorf("%v, want a refusal that names d3", err)
		}
	}
	c.level = fsm.MaxLevel
	if err := write(ipvs.DNSCheck{RequireAnswer: true}); err != nil {
		t.Error(err)
	}
}
