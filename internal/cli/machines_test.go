package cli

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/machine"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func (f *fake) KeepsNames() bool { return true }

func (f *fake) DrainServers(ctx context.Context, d ipvs.Drain, servers machine.Servers, _ bool) (api.DrainResult, error) {
	if f.nameless {
		return api.DrainResult{}, api.NewProblem(api.Malformed, `unknown field "name"`)
	}
	for _, s := range servers {
		d.Address, d.Port = s.Addr(), s.Port()
		_, _ = f.DrainServer(ctx, d)
	}
	services := servers.Services(f.table)
	if d.Service != (ipvs.ServiceKey{}) {
		services = []ipvs.ServiceKey{d.Service}
	}
	return api.DrainResult{Services: services, Servers: servers}, f.err
}

func (f *fake) UndrainServers(ctx context.Context, targets []ipvs.Target) (all api.DrainResult, _ error) {
	for _, t := range targets {
		one, _ := f.UndrainServer(ctx, t)
		all.Services, all.Servers = append(all.Services, one.Services...), append(all.Servers, netip.AddrPortFrom(t.Address, t.Port))
	}
	return all, f.err
}

const siteTable = `services:
  - {service: "tcp://10.9.0.100:80", name: web, destinations: [{address: 10.9.0.21, name: rs1, weight: 3, comment: old}, {address: 10.9.0.22, name: rs2}]}
  - {service: "tcp://10.9.0.100:6379", name: redis, destinations: [{address: "10.9.0.21:7000", forward: masq}]}
  - {service: "tcp://[fd00::100]:80", name: web, destinations: [{address: "fd00::21", name: rs1}]}
`

func TestAMachineIsAddedAndDeletedInOneRevision(t *testing.T) {
	c := newCLI(t)
	c.must(siteTable, "apply", "-f", "-")
	for args, says := range map[string]string{
		"add --like rs1 10.9.0.23":                     "give the new machine's IPv6 address too",
		"add --like rs2 10.9.0.23 fd00::23":            "rs2 has no IPv6 address",
		"add --like rs1 10.9.0.23 10.9.0.24":           "both IPv4 addresses",
		"add --like rs1 10.9.0.23:81 fd00::23":         "has several ports",
		"add --like rs1 --name rs2 10.9.0.23 fd00::23": "already has the name",
		"add --like rs2 10.9.0.21":                     "have the new machine already",
		"add --like rs9 10.9.0.23":                     "no destination has that name",
		"add --like rs1":                               "ADDRESS is missing",
		"delete rs1":                                   "the only server of tcp://10.9.0.100:6379, tcp://[fd00::100]:80",
		"delete web":                                   "the name of a service",
		"delete 10.9.0.99":                             "no service has the server",
	} {
		if _, errOut, code := c.run("", strings.Fields("server "+args)...); code == exitOK || !strings.Contains(errOut, says) || c.agent.revision != 1 {
			t.Errorf("%s: exit %d, %q, revision %d; want %q", args, code, errOut, c.agent.revision, says)
		}
	}

	const services = "3 services: tcp://10.9.0.100:80, tcp://10.9.0.100:6379, tcp://[fd00::100]:80"
	c.want("add", "revision 2: rs3 (10.9.0.23, fd00::23) added to "+services+"\n", c.must("", "server", "add", "--like", "rs1", "--name", "rs3", "10.9.0.23", "fd00::23"))
	c.want("the machine", "10.9.0.23:80\n10.9.0.23:7000\n[fd00::23]:80\n", c.must("", "server", "list", "rs3", "-o", "name"))
	if out := c.must("", "get"); !strings.Contains(out, `{address: "10.9.0.23:80", name: "rs3", forward: droute, weight: 3}`) {
		t.Errorf("the settings of the model:\n%s", out)
	}

	c.must("", "server", "drain", "rs1")
	out, errOut, _ := c.run("", "server", "delete", "rs1")
	c.want("delete", "revision 3: rs1 (10.9.0.21, fd00::21) deleted from "+services+"; to undo this, run: ipvs-ha rollback\n", out)
	if !strings.HasSuffix(errOut, "run: ipvs-ha server undrain 10.9.0.21\n") {
		t.Errorf("the note on the drain: %q", errOut)
	}
	c.want("a shared name", "10.9.0.22:80\n10.9.0.23:80\n[fd00::23]:80\n", c.must("", "server", "list", "web", "-o", "name"))
}

func TestANameSparesItsNeighbours(t *testing.T) {
	const table = `services:
  - {service: "tcp://10.9.0.100:80,443", destinations: [{address: 10.9.0.21, name: rs1}, {address: 10.9.0.22, name: app}]}
  - {service: "tcp://10.9.0.100:8080", name: app, destinations: [{address: 10.9.0.21, name: c2}, 10.9.0.23]}
`
	c := newCLI(t)
	c.must(table, "apply", "-f", "-")
	for args, says := range map[string]string{
		"delete rs1":               `would include "c2"`,
		"drain rs1":                `would include "c2"`,
		"add --like rs1 10.9.0.24": `would include "c2"`,
		"delete app":               "the name of a service",
	} {
		if _, errOut, code := c.run("", strings.Fields("server "+args)...); code == exitOK || !strings.Contains(errOut, says) || c.agent.revision != 1 {
			t.Errorf("%s: exit %d, %q, revision %d; want %q", args, code, errOut, c.agent.revision, says)
		}
	}

	c.must("", "server", "drain", "tcp://10.9.0.100:80,443", "rs1")
	c.must("", "server", "delete", "c2")
	c.want("the rest", "10.9.0.21:0\n", c.must("", "server", "list", "10.9.0.21", "-o", "name"))
}

func TestHealthOfAMachine(t *testing.T) {
	c := newCLI(t)
	c.must(siteTable, "apply", "-f", "-")
	for _, server := range []string{"rs2", "10.9.0.22"} { // the fake agent ignores the selection, as release 0.8.0 does
		c.want(server, "10.9.0.22:80\n", c.must("", "health", server, "-o", "name"))
	}
}

func TestAMachineInManyServicesIsAddedWithAWholeTable(t *testing.T) {
	c := newCLI(t)
	c.must(siteTable, "apply", "-f", "-")
	c.agent.small = true
	c.must("", "server", "add", "--like", "10.9.0.21", "10.9.0.23")
	c.want("the machine", "10.9.0.23:80\n10.9.0.23:7000\n", c.must("", "server", "list", "10.9.0.23", "-o", "name"))
	if w := c.agent.writes[len(c.agent.writes)-1]; w.IfRevision == nil || *w.IfRevision != 1 {
		t.Errorf("the table replaces the revision %v", w.IfRevision)
	}
}

func TestChangesThatFitNoLogEntryAreNotSent(t *testing.T) {
	const services = 3000
	c := newCLI(t)
	c.must(manyServices(1, services), "apply", "-f", "-")
	c.agent.writes = nil

	c.must("", "server", "add", "--like", "10.9.0.21", "10.9.0.23")
	if w := c.agent.writes; len(w) != 1 || w[0].Replace == nil || c.agent.table.Destinations() != 2*services {
		t.Errorf("%d writes led to %d destinations", len(w), c.agent.table.Destinations())
	}
}

func TestTheCommandExpandsANameForAnOlderAgent(t *testing.T) {
	c := newCLI(t)
	c.must(siteTable, "apply", "-f", "-")
	c.agent.nameless = true
	c.want("drain", "10.9.0.21:80 is drained: tcp://10.9.0.100:80\n[fd00::21]:80 is drained: tcp://[fd00::100]:80\n", c.must("", "server", "drain", "rs1"))
}
