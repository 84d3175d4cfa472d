package connsync

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

const virtualOfDoomed = "10.9.0.100:80"

// withServers returns the departures after a change to these servers.
func withServers(d *departures, now time.Duration, servers ...string) *departures {
	service := ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort(virtualOfDoomed))}
	for _, server := range servers {
		service.Destinations = append(service.Destinations, ipvs.Destination{Addr: netip.MustParseAddrPort(server)})
	}
	return d.then(ipvs.TableOf(service), now)
}

func TestOnlyConnectionsOfRemovedServersAreDoomed(t *testing.T) {
	const early, brief, back, stays = "10.9.0.21:80", "10.9.0.22:80", "10.9.0.23:80", "10.9.0.24:80"
	d := withServers(&departures{}, 0, early, back, stays, "10.9.0.25:0")
	d = withServers(d, 10*time.Second, brief, back, stays, "10.9.0.25:0")
	d = withServers(d, 20*time.Second, stays, "10.9.0.25:8080")
	d = withServers(d, 21*time.Second, back, stays, "10.9.0.25:8080")
	if d.doomedSince(21*time.Second) != nil {
		t.Error("an added server dooms connections")
	}

	isDoomed := d.doomedSince(15 * time.Second)
	for name, c := range map[string]struct {
		server string
		entry  conns.Connection
		want   bool
	}{
		"a server that came and left":       {brief, conns.Connection{Local: true, Exact: true}, true},
		"a removal before the round":        {early, conns.Connection{}, false},
		"a server that is back":             {back, conns.Connection{}, false},
		"a remaining server":                {stays, conns.Connection{}, false},
		"one port instead of all":           {"10.9.0.25:8080", conns.Connection{}, false},
		"a server that the table never had": {"10.9.0.26:80", conns.Connection{}, false},
		"a template":                        {brief, conns.Connection{Flags: conns.Template}, false},
		"an entry in doubt":                 {brief, conns.Connection{Guessed: true}, false},
	} {
		c.entry.Protocol = uint8(ipvs.TCP)
		c.entry.Virtual = netip.MustParseAddrPort(virtualOfDoomed)
		c.entry.Server = netip.MustParseAddrPort(c.server)
		if got := isDoomed(&c.entry); got != c.want {
			t.Errorf("%s: doomed = %v, want %v", name, got, c.want)
		}
	}
}

func TestDeparturesAreForgotten(t *testing.T) {
	d := &departures{}
	for range maxDepartures + 10 {
		d = withServers(withServers(d, 0, "10.9.0.21:80"), 0)
	}
	if len(d.list) != maxDepartures {
		t.Errorf("%d departures are kept, want %d", len(d.list), maxDepartures)
	}

	if d = withServers(d, rememberFor+time.Second); len(d.list) != 0 {
		t.Errorf("%d old departures are kept", len(d.list))
	}
}
