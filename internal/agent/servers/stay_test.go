package servers

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestStayWithOlderMemberAndInAScope(t *testing.T) {
	c := newTeams(t, levelWithoutDeadlines)
	r := c.inspector.replica
	doc := r.State().Table().Document()
	write := func(clients ipvs.PersistentClients, only ipvs.ScopeText) error {
		doc.PersistentClients = clients
		_, err := r.Write(t.Context(), api.Write{ID: api.NewID(), Wait: api.WaitNone, Replace: &doc, Only: only.Scope()})
		return err
	}
	if err := write(ipvs.ClientsMove, ""); err != nil {
		t.Errorf("the default beside an older member: %v", err)
	}
	written := write(ipvs.ClientsStay, "")
	_, planned := r.Plan(t.Context(), api.Proposal{Replace: &doc})
	for _, err := range []error{written, planned} {
		if api.KindOf(err) != api.Refused || !strings.Contains(err.Error(), "stay), which need a newer release on every member:\nd3 runs an older release") {
			t.Errorf("%v, want a refusal that names d3", err)
		}
	}
	c.level = fsm.MaxLevel
	if write(ipvs.ClientsStay, shop) == nil {
		t.Error("a team has set the key")
	}
	if err := write(ipvs.ClientsStay, ""); err != nil {
		t.Fatal(err)
	}
	for clients, allowed := range map[ipvs.PersistentClients]bool{"": true, ipvs.ClientsStay: true, ipvs.ClientsMove: false} {
		if err := write(clients, shop); (err == nil) != allowed || r.State().Table().PersistentClients() != ipvs.ClientsStay {
			t.Errorf("a team's table with %q: %v", clients, err)
		}
	}
}
