package cli

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestTop(t *testing.T) {
	c := newCLI(t)
	c.agent.status = degraded
	c.want("top", `lb: 2 faults need attention; 1 note
d1 has been serving for 2 h
last move, as logged 2 h ago: took over from d2: an operator asked for it
attention: d2: cannot be reached; start the agent there
attention: d1, d3: tcp://10.9.0.1:80: no scheduler

services: 3, with faults: 2; most connections first

  SERVICE               NAME  SERVERS       OPEN  CONN/S  IN/S    OUT/S   FAULT
> tcp://10.9.0.110:443  shop  4 down        0     0       0 B     0 B     all 4 servers fail their checks; no server gets new connections
    10.1.0.21:80        -     up            400   51      1.1 MB  9.7 MB
    10.1.0.22:80        web2  down          0     0       0 B     0 B     tcp: connection refused
  tcp://10.9.0.100:443  web   1 up, 1 down  400   51      1.1 MB  9.7 MB  1 server is down
  fwmark://7            -     1 up          2     1       999 B   0 B
`, c.must("", "top"))
	c.agent.err = api.NewProblem(api.Internal, "broken")
	if _, errOut, code := c.run("", "top"); code != exitFailed || !strings.Contains(errOut, "broken") {
		t.Errorf("exit %d: %s", code, errOut)
	}
}

func TestTopKeys(t *testing.T) {
	report := threeServices()
	v := &topView{focus: focus{order: api.OrderConnections}, sight: sight{status: allWell, services: report, servers: make([]api.DestinationState, 2)}}
	for _, tt := range []struct {
		key      string
		selected int
		order    api.ServicesOrder
	}{
		{"k", 0, api.OrderConnections},
		{"j", 1, api.OrderConnections},
		{"\x1b[B", 2, api.OrderConnections},
		{"j", 2, api.OrderConnections},
		{"\x1b[A", 1, api.OrderConnections},
		{"s", 1, api.OrderBytes},
		{"s", 1, api.OrderTrouble},
		{"s", 1, api.OrderConnections},
		{"x", 1, api.OrderConnections},
	} {
		if quit := v.press(tt.key); quit || v.find(v.selected) != tt.selected || v.order != tt.order {
			t.Errorf("key %q: service %d, order %s, quit: %t; want service %d, order %s", tt.key, v.find(v.selected), v.order, quit, tt.selected, tt.order)
		}
	}
	if !v.press("q") {
		t.Error("q does not quit")
	}
	v.show(sight{err: errors.New("no agent")})
	head, table, _ := v.lines(time.Now(), 0)
	if text := strings.Join(append(head, table...), "\n"); !strings.Contains(text, "d1 has been serving") || !strings.Contains(text, "ipvs-ha: no agent") || !strings.Contains(text, "shop") {
		t.Errorf("when the agent stops, the last state disappears:\n%s", text)
	}
}

func TestTopShowsWholeFaultsIn80Columns(t *testing.T) {
	report := threeServices()
	v := &topView{focus: focus{selected: report.Services[1].Service}, sight: sight{status: allWell, services: report}}
	_, table, selected := v.lines(time.Now(), 80)
	const want = `  SERVICE               NAME  SERVERS       OPEN  CONN/S  IN/S    OUT/S
  tcp://10.9.0.110:443  shop  4 down        0     0       0 B     0 B
      all 4 servers fail their checks; no server gets new connections
> tcp://10.9.0.100:443  web   1 up, 1 down  400   51      1.1 MB  9.7 MB
      1 server is down
  fwmark://7            -     1 up          2     1       999 B   0 B`
	if got := strings.Join(table, "\n"); got != want || selected != 3 {
		t.Errorf("row %d is selected in\n%s\nwant 3 in\n%s", selected, got, want)
	}
}

func TestTopWithoutServices(t *testing.T) {
	v := &topView{sight: sight{status: api.Status{
		VIPCount: 1, VIPs: []api.VIPState{{Address: netip.MustParsePrefix("10.9.0.100/32"), Holders: []string{"d1"}}},
		Nodes: []api.NodeStatus{{Name: "d2", State: api.StateStandby, Track: []api.Tracked{{Kind: "process", Name: "haproxy", State: api.TrackedFailing}}}},
	}}}
	_, table, _ := v.lines(time.Now(), 80)
	for _, want := range []string{"d2    standby", "10.9.0.100  d1", "process haproxy  failing  d2"} {
		if got := strings.Join(table, "\n"); !strings.Contains(got, want) || strings.Contains(got, "SERVICE") {
			t.Errorf("want %q, and no services:\n%s", want, got)
		}
	}
}
