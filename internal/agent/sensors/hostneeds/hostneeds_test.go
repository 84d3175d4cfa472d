package hostneeds

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/needs"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A fakeHost is 10.9.0.11 on eth0, which has the default route, and 10.1.0.11 on eth1.5.
type fakeHost struct {
	sysctls    map[string]string
	marks      []uint32
	unreadable bool // the marks
	lookUps    int  // of routes and of links by name
}

var (
	fakeLinks = []host.Link{
		{},
		{Name: "lo", Index: 1, NoARP: true, Flags: net.FlagLoopback},
		{Name: "eth0", Index: 2, Ethernet: true},
		{Name: "eth1.5", Index: 3, Ethernet: true},
		{Name: "tunl0", Index: 4, Kind: "ipip", NoARP: true},
		{Name: "vip0", Index: 5, Kind: "dummy", NoARP: true, Ethernet: true},
		{Name: "eth2", Index: 6, Ethernet: true},
		{Name: "wg0", Index: 7, Kind: "wireguard", NoARP: true},
		{Name: "eth3", Index: 8, Ethernet: true, NoARP: true},
	}
	fakeAddresses = []host.Address{
		{Prefix: netip.MustParsePrefix("10.9.0.11/24"), Index: 2},
		{Prefix: netip.MustParsePrefix("10.1.0.11/24"), Index: 3},
		{Prefix: netip.MustParsePrefix("10.7.0.11/24"), Index: 7},
		{Prefix: netip.MustParsePrefix("10.8.0.11/24"), Index: 8},
	}
)

func (h *fakeHost) Sysctl(path string) (string, error) {
	if value, ok := h.sysctls[path]; ok {
		return value, nil
	}
	return "", os.ErrNotExist
}

func (*fakeHost) Module(name string) ModuleState {
	return map[string]ModuleState{"ip_vs_wlc": Loaded, "ip_vs_rr": Installed, "ip_vs_mh": Absent, "ip_vs_ftp": Installed}[name]
}

func (h *fakeHost) RouteOf(p host.Packet) (host.Route, error) {
	h.lookUps++
	for _, a := range fakeAddresses {
		if a.Prefix.Contains(p.To) {
			return host.Route{Index: a.Index, Local: a.Prefix.Addr() == p.To}, nil
		}
	}
	return host.Route{Index: 2}, nil
}

func (*fakeHost) RefusesSource(_, _ netip.Addr, _ int) (bool, error) { return true, nil }
func (*fakeHost) LinkAt(index int) (host.Link, error)                { return fakeLinks[index], nil }

func (h *fakeHost) LinkNamed(name string) (host.Link, error) {
	h.lookUps++
	s, _ := h.Snapshot()
	return s.Links[name], nil
}

func (*fakeHost) Snapshot() (host.Snapshot, error) {
	s := host.Snapshot{Links: map[string]host.Link{}, Addresses: fakeAddresses}
	for _, l := range fakeLinks[1:] {
		s.Links[l.Name] = l
	}
	return s, nil
}

func (h *fakeHost) SetsMark(mark uint32, _ ipvs.Family) (bool, error) {
	if mark == 9 || h.unreadable {
		return false, errors.New("a rule computes marks")
	}
	return slices.Contains(h.marks, mark), nil
}

const ipForward = "net/ipv4/ip_forward"

// newExaminer returns one for a host that forwards nothing, apart from these settings below net/.
func newExaminer(settings string) (*Examiner, *fakeHost) {
	h := &fakeHost{sysctls: map[string]string{ipForward: "0", "net/ipv6/conf/all/forwarding": "0"}}
	for s := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(s, "=")
		h.sysctls["net/"+name] = value
	}

	e := &Examiner{Host: h, Others: []netip.Addr{netip.MustParseAddr("10.9.0.12")}}
	e.Config.Cluster.Address = netip.MustParseAddr("10.9.0.11")
	e.Config.VIP.Interface = "eth0"
	e.Config.VIP.Networks = map[string]string{"inside": "eth1.5"}
	for _, l := range fakeLinks {
		e.Config.VIP.Networks[l.Name] = l.Name
	}
	return e, h
}

func table(t *testing.T, text string) ipvs.Table {
	t.Helper()
	doc, err := configs.ParseTable([]byte(text), "table")
	if err != nil {
		t.Fatal(err)
	}
	table, err := doc.Table()
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func masq(key, keys string, servers ...string) string {
	for i, s := range servers {
		servers[i] = fmt.Sprintf("{address: '%s', forward: masq}", s)
	}
	return fmt.Sprintf("\nservices: [{service: '%s', %s destinations: [%s]}]", key, keys, strings.Join(servers, ","))
}

func TestExamine(t *testing.T) {
	const web, snat = "tcp://10.9.0.100:80", "snat: auto,"
	vip := func(address, network string) string {
		return fmt.Sprintf("vips: [{address: %s, network: %s}]\nservices: []", address, network)
	}
	direct := "services: [{service: '" + web + "', destinations: [10.9.0.21]}]"
	used := func(entries int) string {
		return fmt.Sprint("ipv4/conf/eth0/forwarding=1 netfilter/nf_conntrack_max=100 netfilter/nf_conntrack_count=", entries)
	}

	for name, tt := range map[string]struct{ table, settings, state, words string }{
		"no forwarding":          {masq(web, "", "10.1.0.21"), "", "lacking no-forwarding", "sysctl -w net.ipv4.ip_forward=1"},
		"on the servers' side":   {masq(web, "", "10.1.0.21"), "ipv4/conf/eth1.5/forwarding=1", "", ""},
		"on the clients' side":   {masq(web, "", "10.1.0.21"), "ipv4/conf/eth0/forwarding=1", "lacking no-forwarding", "ip_forward"},
		"off on one interface":   {masq(web, "", "10.1.0.21"), "ipv4/ip_forward=1", "lacking no-forwarding", "sysctl -w net/ipv4/conf/eth1.5/forwarding=1"},
		"a route of a VIP":       {"vips: [{address: 10.2.0.1/24, network: eth2}]" + masq(web, "", "10.2.0.21"), "ipv4/conf/eth2/forwarding=1", "", ""},
		"IPv6":                   {masq("tcp://[fd09::100]:80", "", "fd01::21"), "ipv4/ip_forward=1", "lacking no-forwarding", "net.ipv6.conf.all.forwarding=1"},
		"IPv6 on one interface":  {masq("tcp://[fd09::100]:80", "", "fd01::21"), "ipv6/conf/eth0/force_forwarding=1", "", ""},
		"an unreadable sysctl":   {masq(web, "", "10.1.0.21"), "ipv4/ip_forward=", "noted no-forwarding", "cannot be read"},
		"directors":              {masq(web, "", "10.9.0.11", "10.9.0.12"), "", "", ""},
		"directors, inside":      {masq(web, "", "10.1.0.11", "10.1.0.12"), "", "noted no-forwarding", ""},
		"a director and another": {masq(web, "", "10.9.0.11", "10.9.0.21"), "", "lacking no-forwarding", ""},
		"directors with snat":    {masq(web, snat, "10.9.0.11", "10.9.0.12"), "", "lacking no-forwarding", "snat needs"},
		"one-way UDP":            {masq("udp://10.9.0.100:514", "", "10.1.0.21"), "", "noted no-forwarding", ""},
		"droute":                 {direct, "", "", ""},

		"no scheduler": {masq(web, "scheduler: mh,"), "", "lacking no-scheduler", "ip_vs_mh"},
		"FTP":          {masq("tcp://10.9.0.100:21", "", "10.9.0.21"), used(0), "noted no-helper", "modprobe ip_vs_ftp"},
		"own tunnel":   {strings.Replace(masq(web, "", "10.9.0.11"), "masq", "tunnel", 1), "", "noted no-helper", "tunl0 up"},
		"a tunnel":     {strings.Replace(masq(web, "", "10.9.0.21"), "masq", "tunnel", 1), "", "", ""},
		"no mark":      {masq("fwmark://7", "", "10.9.0.21"), used(0), "noted no-mark", "meta mark set 7"},
		"any mark":     {masq("fwmark://9", "", "10.9.0.21"), used(0), "unknown", "computes"},
		"estimation":   {direct, "ipv4/vs/run_estimation=0", "noted sysctl", "run_estimation=1"},

		"room":              {masq(web, snat, "10.9.0.21"), used(79), "", ""},
		"crowded with snat": {masq(web, snat, "10.9.0.21"), used(80), "lacking conntrack-full", "nf_conntrack_max=200"},
		"snat refuses":      {masq(web, snat, "10.9.0.21"), used(90), "lacking conntrack-refuses", ""},
		"crowded":           {direct, used(90), "noted conntrack-full", ""},
		"full":              {direct, used(100), "lacking conntrack-refuses", ""},

		"on a tunnel":      {vip("10.9.0.100", "tunl0"), "", "lacking vip-unannounced", "name eth0 instead of tunl0"},
		"routed":           {vip("192.0.2.1", "vip0"), "", "", ""},
		"perhaps routed":   {vip("10.9.0.100", "lo"), "", "noted vip-unannounced", "by a route"},
		"in a VPN":         {vip("10.7.0.100", "wg0"), "", "", ""},
		"ARP is off":       {vip("10.8.0.100", "eth3"), "", "lacking vip-unannounced", "ip link set eth3 arp on"},
		"a strict filter":  {vip("10.1.0.100", "inside"), "ipv4/conf/all/rp_filter=1", "noted sysctl", "rp_filter=2"},
		"strict on uplink": {vip("10.9.0.100", "eth0"), "ipv4/conf/all/rp_filter=1", "", ""},
	} {
		e, _ := newExaminer(tt.settings)
		var states, words string
		for _, r := range e.Examine(needs.Of(table(t, tt.table))) {
			if r.State != needs.Met {
				states += fmt.Sprint(r.State, " ", r.Code, " ")
				words += r.Message + r.Remedy
			}
		}
		if strings.TrimSpace(states) != tt.state || !strings.Contains(words, tt.words) {
			t.Errorf("%s: %q, %q; want %q, %q", name, states, words, tt.state, tt.words)
		}
	}
}

// A tunnelHost has tunl0 up, perhaps with an address.
type tunnelHost struct {
	*fakeHost
	addresses []host.Address
}

func (h tunnelHost) Snapshot() (host.Snapshot, error) {
	s, err := h.fakeHost.Snapshot()
	s.Links["tunl0"] = host.Link{Name: "tunl0", Index: 4, Kind: "ipip", Up: true}
	s.Addresses = slices.Concat(s.Addresses, h.addresses)
	return s, err
}

func TestFilterOfTheOwnTunnel(t *testing.T) {
	address := []host.Address{{Prefix: netip.MustParsePrefix("10.6.0.11/32"), Index: 4}}
	list := needs.Of(table(t, "services: [{service: 'tcp://10.9.0.100:80', destinations: [{address: 10.9.0.11, forward: tunnel}]}]"))

	for name, c := range map[string]struct {
		settings  string
		addresses []host.Address
		drops     bool
	}{
		"off":                    {"ipv4/conf/tunl0/rp_filter=0 ipv4/conf/all/rp_filter=0", nil, false},
		"loose":                  {"ipv4/conf/tunl0/rp_filter=2", nil, true},
		"loose for all":          {"ipv4/conf/tunl0/rp_filter=0 ipv4/conf/all/rp_filter=2", nil, true},
		"loose with an address":  {"ipv4/conf/tunl0/rp_filter=2", address, false},
		"strict with an address": {"ipv4/conf/tunl0/rp_filter=1", address, true},
	} {
		e, h := newExaminer(c.settings)
		e.Host = tunnelHost{h, c.addresses}

		results := e.Examine(list)
		noted := slices.ContainsFunc(results, func(r needs.Result) bool {
			return r.State == needs.Noted && strings.HasPrefix(r.Remedy, `run there: printf 'net/ipv4/conf/%s/rp_filter=0\n' all tunl0 >/etc/sysctl.d/90-tunl0.conf && sysctl -p /etc/sysctl.d/90-tunl0.conf;`)
		})
		if noted != c.drops {
			t.Errorf("%s: want a note: %t, got %+v", name, c.drops, results)
		}
	}
}

// unmet returns the states and codes of the needs that e does not meet.
func unmet(e *Examiner, list []needs.Need) (text string) {
	for _, r := range e.Examine(list) {
		if r.State != needs.Met {
			text += fmt.Sprint(r.State, " ", r.Code)
		}
	}
	return text
}

func TestEvictableEntriesAreRoom(t *testing.T) {
	list := needs.Of(table(t, "services: [{service: 'tcp://10.9.0.100:80', snat: auto, destinations: [10.9.0.21]}]"))
	for evictable, want := range map[int]string{10: "lacking conntrack-refuses", 20: "lacking conntrack-full", 21: "noted conntrack-full"} {
		e, _ := newExaminer("ipv4/conf/eth0/forwarding=1 netfilter/nf_conntrack_max=100 netfilter/nf_conntrack_count=100")
		e.Evictable = func() int { return evictable }

		if got := unmet(e, list); got != want {
			t.Errorf("with %d evictable entries: %q, want %q", evictable, got, want)
		}
	}
}

func TestOthersAnnounce(t *testing.T) {
	list := needs.Of(table(t, "vips: [{address: 10.9.0.100, network: tunl0}]\nservices: []"))
	for name, change := range map[string]func(*Examiner){
		"a hook":  func(e *Examiner) { e.Config.Hooks.Active = []string{"/bin/true"} },
		"no move": func(e *Examiner) { e.Others = nil },
	} {
		e, _ := newExaminer("")
		change(e)
		if r := e.Examine(list)[0]; r.State != needs.Noted {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

// A bench runs a Watcher step by step.
type bench struct {
	*Watcher
	t        *testing.T
	examiner *Examiner
	host     *fakeHost
	others   []needs.State // one for each director that answers
	peer     *Examiner     // another one, or nil
	asked    int
	drains   ipvs.Drains
	now      time.Time
}

func newBench(t *testing.T, text string) *bench {
	b := &bench{t: t, now: time.Unix(1_000_000, 0)}
	b.examiner, b.host = newExaminer("")
	parsed := table(t, text)
	b.Watcher = New(Config{
		Examiner: func() Examiner { return *b.examiner },
		Table:    func() (ipvs.Table, ipvs.Drains, bool) { return parsed, b.drains, true },
		Logger:   slog.New(slog.DiscardHandler),
		AskOthers: func(_ context.Context, list []needs.Need) (all [][]needs.Result) {
			b.asked++
			if b.peer != nil {
				all = append(all, b.peer.Examine(list))
			}
			for _, state := range b.others {
				all = append(all, slices.Repeat([]needs.Result{{State: state}}, len(list)))
			}
			return all
		},
	})
	return b
}

func (b *bench) expect(when string, faults, notes int) {
	b.t.Helper()
	b.now = b.now.Add(askAgain)
	b.update(b.t.Context(), b.now, true)
	if f, n := b.Lacks(); len(f) != faults || len(n) != notes {
		b.t.Fatalf("%s: faults %+v and notes %+v, want %d and %d", when, f, n, faults, notes)
	}
}

func (b *bench) own(s track.Start) { b.SetOwned(map[string]track.Start{"default": s}) }

func TestAHookMaySupplyANeed(t *testing.T) {
	b := newBench(t, masq("tcp://10.9.0.100:80", "", "10.9.0.21"))
	forward := func(value string) { b.host.sysctls["net/ipv4/conf/eth0/forwarding"] = value }
	ended := track.Start{Began: b.now, Ended: b.now}
	b.expect("without a hook", 1, 0)

	b.examiner.Config.Hooks.Active = []string{"/bin/true"}
	b.expect("a standby", 0, 1)
	b.own(track.Start{Began: b.now})
	b.expect("while the hook runs", 0, 1)
	forward("1")
	b.own(ended)
	b.expect("after the hook", 0, 0)

	forward("0")
	b.expect("broken on the owner", 1, 0)
	if faults, _ := b.Lacks(); !faults[0].Since.Equal(b.now) {
		t.Errorf("the fault began at %v, want %v", faults[0].Since, b.now)
	}
	b.SetOwned(nil)
	b.expect("a standby whose hook has worked", 0, 1)

	b.own(ended)
	b.expect("after a hook that has failed", 1, 0)
	b.SetOwned(nil)
	b.expect("a standby whose hook has failed", 1, 0)
	forward("1")
	b.expect("repaired", 0, 0)
	forward("0")
	b.expect("a standby again", 0, 1)
}

func TestAMarkCountsIfAnotherDirectorSetsIt(t *testing.T) {
	b := newBench(t, "vips: [10.9.0.100]\ngroups: {a: {vips: [10.9.0.101]}, b: {vips: ['fd09::1']}}\nservices: [{service: 'fwmark://7', destinations: [10.9.0.21]}]")
	b.expect("nobody answers", 0, 1)
	b.others = []needs.State{needs.Noted, needs.Unknown}
	b.expect("nobody sets it", 0, 1)

	b.others = []needs.State{needs.Noted, needs.Met}
	b.expect("another sets it", 1, 0)
	if faults, _ := b.Lacks(); faults[0].Groups != ipvs.GroupNamesOf("a", "default") {
		t.Errorf("the fault is for the groups %v", faults[0].Groups)
	}
	b.others = nil
	b.expect("that one is silent", 1, 0)
	b.host.marks = []uint32{7}
	b.expect("repaired", 0, 0)
}

func TestAHookMaySetAMark(t *testing.T) {
	b := newBench(t, "services: [{service: 'fwmark://7', destinations: [10.9.0.21]}]")
	b.examiner.Config.Hooks.Active = []string{"/bin/true"}
	b.others = []needs.State{needs.Met}
	b.expect("a standby", 0, 1)

	b.others = []needs.State{needs.Noted}
	b.host.marks = []uint32{7}
	b.own(track.Start{Began: b.now, Ended: b.now})
	b.expect("the owner", 0, 0)
	b.host.marks = nil
	b.expect("its rule is lost", 1, 0)
}

func TestEntriesAboutToBeEvictedAreNoFault(t *testing.T) {
	list := needs.Of(table(t, "services: [{service: 'tcp://10.9.0.100:80', snat: auto, destinations: [10.9.0.21]}]"))
	for _, c := range []struct {
		entries, kept int
		known         bool
		want          string
	}{
		{82, 66, true, ""},
		{82, 80, true, "lacking conntrack-full"},
		{82, 0, false, "lacking conntrack-full"},
		{88, 81, true, "lacking conntrack-full"},
		{70, 85, true, ""},
		{92, 66, true, "lacking conntrack-refuses"},
	} {
		e, _ := newExaminer(fmt.Sprint("ipv4/conf/eth0/forwarding=1 netfilter/nf_conntrack_max=100 netfilter/nf_conntrack_count=", c.entries))
		e.Evictable = func() int { return 2 }
		e.Kept = func() (int, bool) { return c.kept, c.known }

		if got := unmet(e, list); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
