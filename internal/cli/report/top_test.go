package report

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/clitest"
)

func TestTopKeys(t *testing.T) {
	report := clitest.ThreeServices()
	v := &topView{focus: focus{order: api.OrderConnections}, sight: sight{status: clitest.AllWell, services: report, servers: make([]api.DestinationState, 2)}}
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
	report := clitest.ThreeServices()
	v := &topView{focus: focus{selected: report.Services[1].Service}, sight: sight{status: clitest.AllWell, services: report}}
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
