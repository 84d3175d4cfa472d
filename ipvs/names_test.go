package ipvs

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

// serversCalled returns a table in which each "SERVICE=SERVER" is a service 10.9.0.SERVICE with a server 10.8.0.SERVER called web1.
func serversCalled(list string) Table {
	var services []Service
	for one := range strings.FieldsSeq(list) {
		service, server, _ := strings.Cut(one, "=")
		services = append(services, Service{
			Key:          ServiceAt(TCP, netip.MustParseAddrPort("10.9.0."+service+":80")),
			Destinations: []Destination{{Addr: netip.MustParseAddrPort("10.8.0." + server + ":80"), Name: "web1"}},
		})
	}
	return TableOf(services...)
}

func TestANameKeepsItsMeaning(t *testing.T) {
	const a, b, c ScopeText = "10.9.0.16/28", "10.9.0.32/28", "10.9.0.48/28"
	var table Table
	var names LocalNames
	for _, step := range []struct {
		what  string
		by    ScopeText
		table string
		local int
		means string // to a caller without limits, a, b and c; 0: nothing definite
	}{
		{"the first", a, "17=1", 0, "[1 1 1 1]"},
		{"the same server", b, "17=1 33=1", 0, "[1 1 1 1]"},
		{"another server", b, "17=1 33=2", 1, "[1 1 2 1]"},
		{"a second service", b, "17=1 33=2 34=2", 1, "[1 1 2 1]"},
		{"a third team", c, "17=1 33=2 49=3", 2, "[1 1 2 3]"},
		{"the first team replaces its server", a, "17=4 33=2 49=3", 2, "[4 4 2 3]"},
		{"a caller without limits takes it", "", "17=4 33=2 49=3 99=5", 2, "[0 4 2 3]"},
		{"the third gives it up", "", "17=4 33=2", 1, "[4 4 2 4]"},
		{"the first gives it up", a, "33=2", 0, "[2 2 2 2]"},
		{"and returns", a, "17=1 33=2", 1, "[2 1 2 2]"},
	} {
		next := serversCalled(step.table)
		names, table = names.Following(table, next, step.by.Scope()), next
		var means []byte
		for _, caller := range []ScopeText{"", a, b, c} {
			means = append(means, 0)
			if meant := names.Meant("web1", table.Bearers("web1", true), caller.Scope()); agree(meant) {
				means[len(means)-1] = meant[0].Server.Addr().As4()[3]
			}
		}
		if fmt.Sprint(means) != step.means || len(names) != step.local {
			t.Errorf("%s: web1 means %v, with the local names %v; want %s and %d", step.what, means, names, step.means, step.local)
		}
	}
}

func TestADrainForAScopeFollowsAnEditedList(t *testing.T) {
	old, _ := ParseServiceKey("tcp://10.9.0.65:80,443")
	heir, _ := ParseServiceKey("tcp://10.9.0.65:80,443,8443")
	other, _ := ParseServiceKey("tcp://10.9.0.66:80")
	server := netip.MustParseAddrPort("10.8.0.1:0")
	drains, err := DrainsOf(Drain{Address: server.Addr(), Only: ScopeText(old.String())})
	if drains = drains.following(map[ServiceKey]ServiceKey{old: heir}); err != nil || !drains.Cover(heir, server) || drains.Cover(other, server) {
		t.Errorf("%v, %v", drains.List(), err)
	}
}
