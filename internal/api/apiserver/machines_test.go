package apiserver

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/machine"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// besideOlder is an agent in a cluster that cannot store the names of drains. Its machine rs1 has two ports.
type besideOlder struct {
	api.Agent
	drains []api.DrainedServer
}

func (*besideOlder) KeepsNames() bool            { return false }
func (*besideOlder) LocalNames() ipvs.LocalNames { return nil }

func (a *besideOlder) Drains(context.Context) ([]api.DrainedServer, error) { return a.drains, nil }

func (*besideOlder) Table(context.Context, bool) (api.TableView, error) {
	s := ipvs.Service{Key: ipvs.ServiceMarked(ipvs.IPv4, 1)}
	for _, server := range []string{"10.9.0.21:80", "10.9.0.21:443"} {
		s.Destinations = append(s.Destinations, ipvs.Destination{Addr: netip.MustParseAddrPort(server), Name: "rs1", Forward: ipvs.Masq})
	}
	table, err := ipvs.Document{Services: []ipvs.Service{s}}.Table()
	return api.TableView{Table: table}, err
}

func (a *besideOlder) DrainServers(_ context.Context, d ipvs.Drain, servers machine.Servers, _ bool) (api.DrainResult, error) {
	for _, s := range servers {
		d.Address, d.Port = s.Addr(), s.Port()
		a.drains = append(a.drains, api.DrainedServer{Drain: d})
	}
	return api.DrainResult{}, nil
}

func TestANameIsExpandedBesideAnOlderMember(t *testing.T) {
	agent := &besideOlder{}
	rs, r := &resources{agent: agent}, httptest.NewRequestWithContext(context.WithValue(t.Context(), callerKey{}, named("ann")), http.MethodPost, "/", http.NoBody)
	d := ipvs.Drain{Name: "rs1"}
	drain, err := rs.machineDrain(r, d)
	if err == nil {
		_, err = drain(t.Context(), d)
	}
	if err != nil || len(agent.drains) != 2 || agent.drains[0].Drain.Port != 80 || agent.drains[0].Drain.Name != "" {
		t.Fatalf("%+v, %v", agent.drains, err)
	}

	// A service may have got the machine after the drain.
	u := undrain{rs: rs, r: r}
	u.view, u.drains, _ = rs.machines(r, ipvs.ServiceKey{})
	u.drains = u.drains[:1]
	if err := u.byName("rs1", ipvs.Target{}); err != nil || fmt.Sprint(u.ends) != "[10.9.0.21:80]" {
		t.Errorf("the undrain ends %v, %v", u.ends, err)
	}
}
