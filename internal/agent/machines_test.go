package agent_test

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// A site is an agent with machines in several services.
type site struct {
	t     *testing.T
	admin *apiclient.Client
}

// apply writes a table with one line for each service: its address, and then the name and the address of each server.
func (s site) apply(lines ...string) {
	s.t.Helper()
	var doc ipvs.Document
	for _, line := range lines {
		words := strings.Fields(line)
		service := ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort(words[0])), Name: "web", NoVIP: true, DeleteDelay: ipvs.NoDelay}
		for i := 1; i < len(words); i += 2 {
			service.Destinations = append(service.Destinations, ipvs.Destination{Name: words[i], Addr: netip.MustParseAddrPort(words[i+1]), Forward: ipvs.Masq, Weight: 1})
		}
		doc.Services = append(doc.Services, service)
	}
	if _, err := s.admin.Write(s.t.Context(), api.Write{Replace: &doc, AllowDeletes: new(9)}); err != nil {
		s.t.Fatal(err)
	}
}

// leaves returns a function that checks a successful request, and the drains that it has left. It returns the warnings.
func (s site) leaves(want string) func(api.DrainResult, error) string {
	return func(result api.DrainResult, err error) string {
		s.t.Helper()
		drains, _ := s.admin.Drains(s.t.Context())
		var have []string
		for _, one := range drains {
			have = append(have, one.Drain.Target().String())
		}
		if err != nil || strings.Join(have, ", ") != want {
			s.t.Fatalf("drained: %q, %v; want %s", have, err, want)
		}
		return fmt.Sprint(result.Warnings)
	}
}

func (s site) says(text, want string) {
	s.t.Helper()
	if !strings.Contains(text, want) {
		s.t.Errorf("%q lacks %q", text, want)
	}
}

func (s site) refuses(kind api.Kind, want string) func(api.DrainResult, error) {
	return func(_ api.DrainResult, err error) {
		s.t.Helper()
		if api.KindOf(err) != kind || !strings.Contains(fmt.Sprint(err), want) {
			s.t.Errorf("%v; want %s with %q", err, kind, want)
		}
	}
}

func TestANameMeansTheMachine(t *testing.T) {
	t.Parallel()
	c, ctx := startRemote(t, memkernel.New())[0].client, t.Context()
	s, all := site{t, c}, ipvs.ServiceKey{}
	v4, v6, rs1 := netip.MustParseAddr("10.9.0.21"), netip.MustParseAddr("fd00::21"), ipvs.Drain{Name: "rs1"}
	table := []string{
		"10.9.0.100:80 rs1 10.9.0.21:80 rs2 10.9.0.22:80",
		"10.9.0.100:443 rs1 10.9.0.21:443 a 10.9.0.30:8081 b 10.9.0.30:8082 twin 10.9.0.41:443",
		"[fd00::100]:80 rs1 [fd00::21]:80 rs2 [fd00::22]:80",
		"10.9.0.101:80 twin 10.9.0.42:80 own 10.9.0.50:80 rs2 10.9.0.22:80",
	}
	s.apply(table...)

	// The name and each address end the whole drain.
	s.leaves("10.9.0.21, fd00::21")(c.DrainServer(ctx, rs1))
	if h, err := c.HealthOf(ctx, "server", "rs1"); err != nil || len(h.Servers) != 3 || h.Count.States.Drained != 3 {
		t.Errorf("the health of the machine: %+v, %v", h, err)
	}
	s.leaves("10.9.0.21, fd00::21")(c.DrainServer(ctx, ipvs.Drain{Address: v6, Deadline: ipvs.DeadlineAfter(600)}))
	s.leaves("")(c.UndrainServer(ctx, ipvs.Target{Address: v6}))
	s.leaves("10.9.0.21")(c.DrainServer(ctx, ipvs.Drain{Address: v4}))
	s.leaves("")(c.UndrainMachine(ctx, "rs1", all))

	// So they do after a deletion, and a narrower drain stays.
	const remedy = "ipvs-ha server undrain 10.9.0.21:80"
	s.leaves("10.9.0.21:80")(c.DrainServer(ctx, ipvs.Drain{Address: v4, Port: 80}))
	s.refuses(api.NotFound, remedy)(c.UndrainMachine(ctx, "rs1", all))
	s.leaves("10.9.0.21, 10.9.0.21:80, fd00::21")(c.DrainServer(ctx, rs1))
	s.apply(table[3])
	s.says(s.leaves("10.9.0.21:80")(c.UndrainMachine(ctx, "rs1", all)), remedy)
	s.refuses(api.NotFound, remedy)(c.UndrainServer(ctx, ipvs.Target{Address: v4}))
	s.apply(table...)

	// The drains into which an older release has expanded the name end together.
	s.leaves("10.9.0.21:80, 10.9.0.21:443")(c.DrainServer(ctx, ipvs.Drain{Address: v4, Port: 443}))
	s.leaves("10.9.0.21:80, 10.9.0.21:443, [fd00::21]:80")(c.DrainServer(ctx, ipvs.Drain{Address: v6, Port: 80}))
	s.leaves("")(c.UndrainMachine(ctx, "rs1", all))

	s.leaves("10.9.0.30:8081")(c.DrainServer(ctx, ipvs.Drain{Name: "a"}))
	s.refuses(api.NotFound, "b is not drained")(c.UndrainMachine(ctx, "b", all))
	s.leaves("")(c.UndrainMachine(ctx, "a", all))
	s.refuses(api.Refused, "use the address")(c.DrainServer(ctx, ipvs.Drain{Name: "twin"}))
	s.refuses(api.NotFound, "no destination has that name")(c.DrainServer(ctx, ipvs.Drain{Name: "rs9"}))

	s.leaves("10.9.0.21 in tcp://10.9.0.100:80")(c.DrainServer(ctx, ipvs.Drain{Name: "rs1", Service: web}))
	s.refuses(api.NotFound, "undrain 10.9.0.21 --service tcp://10.9.0.100:80")(c.UndrainMachine(ctx, "rs1", all))
	s.leaves("")(c.UndrainMachine(ctx, "rs1", web))

	// A team means its own machine, and only in its own services.
	credential, err := c.CreateToken(ctx, api.NewToken{Name: "shop", Role: access.Operator, Only: ipvs.ScopeText("10.9.0.101").Scope()})
	if err != nil {
		t.Fatal(err)
	}
	shop := apiclient.NewTokenClient(credential)
	defer shop.Close()
	await(t, "the token", func(ctx context.Context) error { _, err := shop.Whoami(ctx); return err })
	s.refuses(api.Forbidden, "also has the server rs2")(shop.DrainServer(ctx, ipvs.Drain{Name: "rs2"}))
	s.refuses(api.Forbidden, "also has the server rs1")(shop.DrainServer(ctx, rs1))
	s.leaves("10.9.0.42 in 10.9.0.101/32")(shop.DrainServer(ctx, ipvs.Drain{Name: "twin"}))
	s.leaves("")(shop.UndrainMachine(ctx, "twin", all))
	s.leaves("10.9.0.21, fd00::21")(c.DrainServer(ctx, rs1))
	s.refuses(api.Forbidden, "may not")(shop.UndrainMachine(ctx, "rs1", all))
	s.leaves("")(c.UndrainMachine(ctx, "rs1", all))
}
