package fault

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func serviceKey(t *testing.T, text string) ipvs.ServiceKey {
	t.Helper()
	k, err := ipvs.ParseServiceKey(text)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// layoutWith returns a layout with the groups "all" (.1, .2 and ::1) and "one" (.3), and with these services.
func layoutWith(t *testing.T, serveOne bool, services ...string) *Layout {
	t.Helper()
	a := netip.MustParseAddr
	doc := ipvs.Document{Groups: ipvs.Groups{
		{Name: "all", VIPs: []netip.Addr{a("192.0.2.1"), a("192.0.2.2"), a("2001:db8::1")}, Everywhere: true},
		{Name: "one", VIPs: []netip.Addr{a("192.0.2.3")}, Everywhere: true, ServeOne: serveOne},
	}}
	for _, s := range services {
		doc.Services = append(doc.Services, ipvs.Service{Key: serviceKey(t, s), Scheduler: "rr"})
	}
	table, err := doc.Table()
	if err != nil {
		t.Fatal(err)
	}
	return (*Layout)(nil).For(table)
}

func concerned(l *Layout, f Fault) string {
	var words []string
	if l.Active(f) {
		words = append(words, "active")
	}
	if l.Ordinary(f) {
		words = append(words, "ordinary")
	}
	for _, a := range l.Grouped(f) {
		words = append(words, strings.NewReplacer("192.0.2", "", "2001:db8", "").Replace(a.String()))
	}
	return strings.Join(words, " ")
}

func TestConcernedAddresses(t *testing.T) {
	const ordinary, inAll, inOne, mark = "tcp://10.0.0.1:80", "tcp://192.0.2.1:80", "tcp://192.0.2.3:80", "fwmark://1"
	mixed := layoutWith(t, true, ordinary, inAll, inOne)
	refused := func(s string) Fault { return Fault{Code: Refused, Subject: Subject{Service: serviceKey(t, s)}} }
	unannounced := func(a string) Fault { return Fault{Code: Anycast, Subject: Subject{Address: netip.MustParseAddr(a)}} }
	for name, c := range map[string]struct {
		layout *Layout
		fault  Fault
		want   string
	}{
		"a tracked object":          {mixed, Fault{Code: TrackedProcess}, "active ordinary .1 .2 ::1 .3"},
		"a route":                   {mixed, Fault{Code: VIPRouting}, "active ordinary"},
		"cold":                      {mixed, Fault{Code: NotSynced}, "active"},
		"an ordinary service":       {mixed, refused(ordinary), "active ordinary"},
		"a service of all":          {mixed, refused(inAll), ".1"},
		"a service of one":          {mixed, refused(inOne), "active .3"},
		"an address of all":         {mixed, unannounced("192.0.2.2"), ".2"},
		"an address of one":         {mixed, unannounced("192.0.2.3"), "active .3"},
		"the interfaces of groups":  {mixed, Fault{Code: Anycast}, "active .1 .2 ::1 .3"},
		"the kernel":                {mixed, Fault{Code: NoIPVS}, "active ordinary .1 .3"},
		"a kernel for one group":    {layoutWith(t, true, inAll), Fault{Code: NoIPVS}, ".1"},
		"a mark":                    {layoutWith(t, true, mark), refused(mark), "active ordinary .1 .2 .3"},
		"nothing follows":           {layoutWith(t, false, inAll), refused(inAll), "active .1"},
		"nothing follows, address":  {layoutWith(t, false, inAll), unannounced("192.0.2.3"), ".3"},
		"no groups":                 {nil, Fault{Code: Kernel}, "active ordinary"},
		"a group that was just cut": {nil, unannounced("192.0.2.3"), ""},
	} {
		if got := concerned(c.layout, c.fault); got != c.want {
			t.Errorf("%s: concerns %q, want %q", name, got, c.want)
		}
	}
}

// A code that counts, and whose rule forgets the scope, would withdraw all groups.
func TestOnlyFaultsOfTheHostConcernAllAddresses(t *testing.T) {
	ofHost := map[Code]bool{CatchingUp: true, Drained: true, Disk: true, Diverged: true, OldTable: true}
	for code, rule := range rules {
		if rule.Class != 0 && rule.Scope == OfHost && rule.Group != Tracked && !ofHost[code] {
			t.Errorf("%s concerns all addresses: give its rule a Scope, or list it here", code)
		}
	}
}
