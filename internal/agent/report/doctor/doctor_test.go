package doctor

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/portcheck"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/serverprobe"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// director returns an exam of d1.
func director() *exam {
	cfg := configs.Config{Node: "d1", Role: configs.Director}
	cfg.Cluster.Address, cfg.Cluster.Port, cfg.Cluster.GossipPort, cfg.Cluster.Expect = netip.MustParseAddr("10.9.0.1"), 7000, 7001, 3
	cfg.VIP.Interface = "eth0"
	return &exam{Options: Options{Version: "1"}, cfg: &cfg}
}

// want compares the codes and severities of l, and looks for part in its texts.
func want(t *testing.T, name string, l findings, verdicts, part string) {
	t.Helper()
	var got []string
	for _, f := range l {
		got = append(got, f.Code+" "+string(f.Severity))
	}
	if strings.Join(got, ", ") != verdicts || !strings.Contains(fmt.Sprint(l), part) {
		t.Errorf("%s: %s in %s, want %q with %q", name, got, l, verdicts, part)
	}
}

// wordings returns the text, other words, and words that other findings use.
func wordings(text string) []string {
	return []string{text, strings.Map(func(r rune) rune { return r + 0x400 }, text), text + " the agent, iptables-legacy"}
}

func TestFirewallFindings(t *testing.T) {
	for name, c := range map[string]struct {
		cause firewall.Cause
		open  bool
		want  string
	}{
		"a rule drops":                     {firewall.Drops, false, "firewall attention"},
		"a rule drops, but a visit passes": {firewall.Drops, true, "firewall attention"},
		"a doubt":                          {firewall.MayDrop, false, "unchecked note"},
		"a doubt that a visit settles":     {firewall.MayDrop, true, ""},
		"unreadable rules":                 {firewall.Unreadable, false, "unchecked note"},
		"legacy rules, which it has named": {firewall.Legacy, false, ""},
	} {
		for _, text := range wordings("rule 7") {
			var l findings
			f := firewall.Finding{Cause: c.cause, Message: text, Remedy: text}
			l.addRules([]firewall.Finding{f, f}, c.open)
			if want(t, name, l, c.want, ""); len(l) > 0 && l[0].Message != text {
				t.Errorf("%s: %q has become %q", name, text, l[0].Message)
			}
		}
	}
}

func TestFaultsThatAnAreaHasAreLeftOut(t *testing.T) {
	const gone = "no-such-link"
	e := director()
	e.cfg.VIP.Interface, e.cfg.Cluster.Address = gone, netip.Addr{}
	areas := []Area{{Name: "interfaces", Findings: append(Interfaces(*e.cfg), api.Fault{Code: "vip-link", Interface: "lo", Message: "no carrier"})}}
	lasts := func(f api.Fault) bool {
		f.Severity = api.Note // or doctor would ask again
		e.status = &api.Status{Faults: []api.Fault{f}}
		return len(e.lastingFaults(t.Context(), nil, time.Now(), areas)) > 0
	}
	own, said := []string{"d1"}, areas[0].Findings[0].Message
	for name, c := range map[string]struct {
		fault api.Fault
		lasts bool
	}{
		"a missing VIP interface":      {api.Fault{Code: "vip-link", Nodes: own, Interface: gone}, false},
		"a VIP interface that is down": {api.Fault{Code: "vip-link", Nodes: own, Interface: "lo"}, true},
		"a tracked interface":          {api.Fault{Code: "tracked", Nodes: own, Interface: "lo"}, false},
		"another interface":            {api.Fault{Code: "tracked", Nodes: own, Interface: "eth9"}, true},
		"of another node":              {api.Fault{Code: "tracked", Nodes: []string{"d2"}, Interface: gone}, true},
		"of this node and another":     {api.Fault{Code: "tracked", Nodes: []string{"d1", "d2"}, Interface: gone}, true},
	} {
		for _, c.fault.Message = range wordings(said) {
			if got := lasts(c.fault); got != c.lasts {
				t.Errorf("%s, worded %q: listed: %v", name, c.fault.Message, got)
			}
		}
	}
	if !lasts(api.Fault{Code: "vips", Nodes: own, Interface: gone, Message: "not allowed"}) {
		t.Error("the fault of an address counts as one of its interface")
	}
	shared := api.Fault{Code: "vip-ports-closed", Severity: api.Note, Nodes: []string{"d1", "d2"}}
	areas = append(areas, Area{Findings: []api.Fault{shared}})
	if lasts(shared) {
		t.Error("a note of both directors is listed twice")
	}
	if lasts(api.Fault{Code: "vip-link", Nodes: own, Message: said}) {
		t.Error("a fault without an interface is listed twice")
	}
}

func TestPorts(t *testing.T) {
	const open, dropped, refused = portcheck.Open, portcheck.Dropped, portcheck.Refused
	all := func(s portcheck.State) portcheck.Ports { return portcheck.Ports{s, s, s, s} }
	there := &portcheck.About{}
	for name, c := range map[string]struct {
		result     portcheck.Result
		noSecret   bool
		want, part string
	}{
		"open":         {result: portcheck.Result{About: there, Out: all(open), In: all(open)}},
		"one way":      {portcheck.Result{About: there, Out: all(open), In: portcheck.Ports{open, dropped, open, dropped}}, false, "port-blocked attention", "from d2 (10.9.0.2): packets to 7000/udp, 7001/udp are dropped;"},
		"rejected":     {portcheck.Result{About: there, Out: portcheck.Ports{open, open, refused, open}, In: all(open)}, false, "port-blocked attention", "to d2 (10.9.0.2): packets to 7001/tcp are refused;"},
		"no agent":     {portcheck.Result{Out: all(refused)}, false, "unchecked attention", "the ports in both directions: the host refuses"},
		"no host":      {portcheck.Result{Out: portcheck.Ports{dropped, "", dropped}}, false, "port-blocked attention, unchecked attention", "7100/tcp, 7001/tcp are dropped, or the host is down"},
		"other secret": {portcheck.Result{Mismatch: "x", Out: all(open)}, false, "unchecked attention", "do not accept each other"},
		"no secret":    {portcheck.Result{Out: all(open)}, true, "unchecked attention", "cluster.secret_file"},
		"no way back":  {portcheck.Result{About: there, Out: all(open)}, false, "unchecked attention", "all ports from it: this host's agent"},
	} {
		m := member{"d2", netip.MustParseAddrPort("10.9.0.2:7100"), c.result}
		want(t, name, director().judgePorts(m, !c.noSecret), c.want, c.part)
	}
}

func TestDifferences(t *testing.T) {
	type both struct {
		*exam
		m      *member
		theirs *settings
	}
	says := func(code string) *api.Status { return &api.Status{Faults: []api.Fault{{Code: code}}} }
	for name, c := range map[string]struct {
		change     func(both)
		want, part string
	}{
		"alike":                    {func(both) {}, "", ""},
		"no answer":                {func(b both) { b.m.About = nil }, "", ""},
		"other secret":             {func(b both) { b.m.About, b.m.Mismatch = nil, "the secrets differ" }, "rejected-peer attention", "secrets differ"},
		"same name":                {func(b both) { b.m.About.Name = "d1" }, "differs attention", "same name"},
		"gossip port":              {func(b both) { b.m.About.GossipPort = 9 }, "differs attention", "9 there, and 7001 here"},
		"expect before a start":    {func(b both) { b.unstarted, b.m.About.StandIn, b.m.About.Expect = true, true, 5 }, "differs attention", "cluster.expect"},
		"expect later":             {func(b both) { b.m.About.StandIn, b.m.About.Expect = true, 5 }, "", ""},
		"half a pair":              {func(b both) { b.m.About.Pair = true }, "pair-key attention", "cluster.pair"},
		"half a pair, in status":   {func(b both) { b.m.About.Pair, b.status = true, says("pair-key") }, "", ""},
		"versions":                 {func(b both) { b.m.About.Version = "2" }, "versions note", "2 on d2"},
		"versions, in status":      {func(b both) { b.m.About.Version, b.status = "2", says("versions") }, "", ""},
		"clocks that nearly agree": {func(b both) { b.m.Ahead = maxSkew }, "", ""},
		"a clock behind":           {func(b both) { b.m.Ahead = -time.Minute }, "clock note", "1m0s behind"},
		"no VIP interface":         {func(b both) { b.theirs.VIPs = false }, "differs attention", "vip.interface is not set there"},
		"a witness needs none":     {func(b both) { *b.theirs = settings{} }, "", ""},
		"it tracks more":           {func(b both) { b.theirs.Track = []api.Tracked{{Kind: "process", Name: "a"}} }, "track-differs attention", "d1: does not track process a"},
		"it tracks for more groups": {func(b both) {
			b.cfg.Track = []configs.Tracked{{Process: "a", Groups: ipvs.GroupNamesOf("web")}}
			b.theirs.Track = []api.Tracked{{Kind: "process", Name: "a"}}
		}, "track-differs attention", "d1: does not track process a for all groups"},
		"an agent there, none here": {func(b both) { b.theirs.Track = nil }, "unchecked note", "its track"},
	} {
		e := director()
		about, theirs := e.about(), e.settings()
		about.Name = "d2"
		m := member{"d2", netip.MustParseAddrPort("10.9.0.2:7000"), portcheck.Result{About: &about}}
		c.change(both{e, &m, &theirs})
		about.Settings, _ = json.Marshal(theirs)
		want(t, name, e.compare([]member{m}), c.want, c.part)
	}
}

func TestSeverityOfAProbe(t *testing.T) {
	server := netip.MustParseAddrPort("10.9.0.21:80")
	silent, unprepared := serverprobe.Finding{Code: fault.ServerSilent}, serverprobe.Finding{Code: fault.ServerSetup, Remedy: "prepare it"}
	for name, c := range map[string]struct {
		found      serverprobe.Finding
		weight     int32
		drained    bool
		want, part string
	}{
		"it works":               {serverprobe.Finding{}, 1, false, "", ""},
		"down":                   {silent, 1, false, "server-silent attention", "start the server"},
		"down and drained":       {silent, 1, true, "server-silent note", ""},
		"down with weight 0":     {silent, 0, false, "server-silent note", ""},
		"unprepared and drained": {unprepared, 1, true, "server-setup attention", "prepare it"},
		"no probe can tell":      {serverprobe.Finding{Code: fault.Unchecked, Impossible: true}, 1, false, "unchecked note", ""},
		"the probe has failed":   {serverprobe.Finding{Code: fault.Unchecked}, 1, false, "unchecked attention", ""},
	} {
		e := director()
		if c.drained {
			e.drains = []api.DrainedServer{{Drain: ipvs.Drain{Address: server.Addr()}}}
		}
		want(t, name, e.probed(use{&ipvs.Service{}, ipvs.Destination{Addr: server, Weight: c.weight}}, c.found), c.want, c.part)
	}
}

func TestDirectorsAreTriedOnlyForSNAT(t *testing.T) {
	peer, own := netip.MustParseAddrPort("192.0.2.12:80"), netip.MustParseAddrPort("127.0.0.1:80")
	for name, c := range map[string]struct {
		server     netip.AddrPort
		snat       bool
		want, part string
	}{
		"a peer":            {peer, false, "", ""},
		"a peer, with snat": {peer, true, "unchecked attention", "have used up"},
		"this host":         {own, true, "", ""},
	} {
		e := director()
		e.status, e.peers = &api.Status{}, []member{{address: peer}}
		u := use{&ipvs.Service{SNAT: ipvs.SNAT{Auto: c.snat}}, ipvs.Destination{Addr: c.server, Forward: ipvs.Masq}}
		found, _ := e.server(t.Context(), c.server.Addr(), []use{u}, newRound(time.Time{})) // too late to send a packet
		want(t, name, found, c.want, c.part)
	}
}

func TestChecksLeftOutForOneReasonAreJoined(t *testing.T) {
	var l findings
	for _, server := range []string{"a", "b", "b", "c", "d", "e"} {
		l.beyond(server, "one reason", "")
	}
	l.beyond("f", "another", "")
	l = append(l, director().probed(use{}, serverprobe.Finding{Code: fault.ServerSilent, Message: "down"})...)
	l = append(l, director().probed(use{}, serverprobe.Finding{Code: fault.ServerSilent, Message: "down"})...)
	want(t, "alike", alike(l), "unchecked note, unchecked note, server-silent note, server-silent note", "a, b, c and 2 more: one reason")
}

func TestANamesakeIsNotThisHost(t *testing.T) {
	nodes := []api.NodeStatus{{Name: "d1", Address: "10.9.0.3:7000"}, {Name: "d1", Address: "10.9.0.1:7000"}, {Name: "d2", Address: "10.9.0.2:7000"}}
	for agent, own := range map[string]int{"": 1, "10.9.0.1:7000": 1, "10.9.0.2:7000": 2} {
		e := director()
		e.status = &api.Status{AnsweredBy: agent, Nodes: nodes}
		if got := e.own(); got != &nodes[own] {
			t.Errorf("the agent at %q is taken for that at %s", agent, got.Address)
		}
	}
}
