package clients

import (
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var vipA, vipB = netip.MustParseAddr("10.9.0.100"), netip.MustParseAddr("10.9.0.101")

func serviceAt(a netip.Addr, port uint16) ipvs.ServiceKey {
	return ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(a, port))
}

type change func(*Facts)

// services gives an address one service for each condition.
func services(a netip.Addr, conditions ...condition) change {
	return func(f *Facts) {
		for i, c := range conditions {
			f.Services.add(serviceAt(a, uint16(80+i)), "", c)
		}
	}
}

func bare(f *Facts)    { f.Services.Bare = append(f.Services.Bare, vipA) }
func twoVIPs(f *Facts) { f.Group.VIPCount, f.Directors[0].VIPCount = 2, 2 }
func nobody(f *Facts)  { f.Group.Owner, f.Directors = nil, nil }

func check(c Check) change {
	return func(f *Facts) { f.Directors[0].Checks = append(f.Directors[0].Checks, c) }
}

func having(code fault.Code, severity api.Severity, nodes ...string) change {
	return func(f *Facts) {
		f.Faults = append(f.Faults, api.Fault{Code: string(code), Severity: severity, Nodes: nodes, Message: string(code)})
	}
}

func unserved(a netip.Addr, all bool) change {
	return func(f *Facts) {
		f.Directors[0].Unserved = append(f.Directors[0].Unserved, api.Unserved{Service: serviceAt(a, 80), All: all, Cause: "x"})
	}
}

func TestJudge(t *testing.T) {
	dead1, listens := check(Check{Kind: "process", Failure: "dead"}), func(f *Facts) { f.Directors[0].Listens = true }
	moved := check(Check{Kind: "unit", Failure: "moved", PortClosed: true, Reconfigured: true})
	closedFor := func(f *Facts) {
		f.Faults = append(f.Faults, api.Fault{Code: string(fault.Firewall), Nodes: []string{"d1"}, Service: serviceAt(vipA, 80), Message: "drops"})
	}
	noted := func(f *Facts) { f.Faults[0].Severity = api.Note }
	helper := func(f *Facts) {
		f.Faults = append(f.Faults, api.Fault{Code: string(fault.VIPNoListener), Severity: api.Note, Address: vipA, Ports: serviceAt(vipA, 2)})
	}
	unfit := func(f *Facts) { f.Directors[0].Eligible = false }
	unheard := func(f *Facts) { f.Unheard = true }
	silent := func(f *Facts) { f.Directors[0].Silent = "eth0" }
	mistyped := check(Check{Kind: "process", Failure: "typo", NeverPassed: true})
	inherited := func(f *Facts) { f.Directors[0].Unanswered = true }
	anycast := func(f *Facts) { f.Group.OneOwner = false }
	unplugged := func(f *Facts) { f.Directors[0].Faults = []api.Fault{{Code: string(fault.VIPLink), Message: "down"}} }
	second := func(f *Facts) { f.Group.OneOwner, f.Directors = false, append(f.Directors, Director{}) }
	port := func(state string, service ipvs.ServiceKey) change {
		return func(f *Facts) {
			f.Directors[0].Ports = append(f.Directors[0].Ports, api.Port{Address: netip.AddrPortFrom(vipA, 80), Service: service, State: state})
		}
	}
	programFails, serviceFails := port(api.ClientsNotServed, ipvs.ServiceKey{}), port(api.ClientsNotServed, serviceAt(vipA, 80))
	otherPort := func(f *Facts) { f.Directors[0].ServesPort = true }
	replies := func(f *Facts) { f.Directors[0].Replies = true }
	programReplies := func(f *Facts) { f.Directors[0].Replies, f.Directors[0].ProgramReplies = true, true }
	const failing = "new connections to tcp://10.9.0.100:80 fail"
	// The record counts an outage, or else marks a doubt about a whole VIP, or else counts service.
	const outage, doubt, service = "outage", "doubt", "service"
	for name, tt := range map[string]struct {
		changes            []change
		state, record, why string
	}{
		"no VIP":                                {[]change{func(f *Facts) { f.Group.VIPCount = 0 }}, "", service, ""},
		"a VIP alone":                           {[]change{bare}, api.ClientsServed, service, ""},
		"a working service":                     {[]change{services(vipA, works)}, api.ClientsServed, service, ""},
		"dead servers":                          {[]change{services(vipA, dead)}, api.ClientsNotServed, outage, "no healthy server in tcp://10.9.0.100:80"},
		"dead servers that stay in":             {[]change{services(vipA, ignored)}, api.ClientsNotServed, outage, "no healthy server in tcp://10.9.0.100:80"},
		"drained servers":                       {[]change{services(vipA, closed)}, api.ClientsNotServed, outage, "no server takes new connections in tcp://10.9.0.100:80"},
		"broken for the last owner":             {[]change{services(vipA, works), inherited}, api.ClientsUnknown, outage, "no client has got through since the real servers were found broken or full"},
		"broken for it, and now dead":           {[]change{services(vipA, dead), inherited}, api.ClientsNotServed, outage, "no healthy server in tcp://10.9.0.100:80"},
		"a check that has never passed":         {[]change{bare, mistyped}, api.ClientsUnknown, outage, "typo"},
		"that beside a dead program":            {[]change{bare, dead1, mistyped}, api.ClientsNotServed, outage, "dead"},
		"no servers":                            {[]change{services(vipA, empty)}, api.ClientsNotServed, outage, "no server in tcp://10.9.0.100:80"},
		"backups":                               {[]change{services(vipA, onBackups)}, api.ClientsPartly, service, "no healthy server in tcp://10.9.0.100:80"},
		"one service of two":                    {[]change{services(vipA, works, dead)}, api.ClientsPartly, service, "no healthy server in tcp://10.9.0.100:81"},
		"one VIP of two":                        {[]change{twoVIPs, services(vipA, works), services(vipB, dead)}, api.ClientsPartly, doubt, "no healthy server in tcp://10.9.0.101:80"},
		"one VIP of two is drained":             {[]change{twoVIPs, services(vipA, works), services(vipB, closed)}, api.ClientsPartly, service, "no server takes new connections in tcp://10.9.0.101:80"},
		"dead beside a bare VIP":                {[]change{twoVIPs, bare, services(vipB, dead)}, api.ClientsPartly, outage, "no healthy server in tcp://10.9.0.101:80"},
		"dead beside their gateway":             {[]change{twoVIPs, bare, func(f *Facts) { f.Services.Gateways = f.Services.Bare }, services(vipB, dead)}, api.ClientsNotServed, outage, "no healthy server in tcp://10.9.0.101:80"},
		"closed beside a bare VIP":              {[]change{twoVIPs, bare, services(vipA, works), closedFor}, api.ClientsUnknown, doubt, "drops"},
		"closed for one service of two":         {[]change{services(vipA, works, works), closedFor, replies}, api.ClientsPartly, service, "drops"},
		"drained beside a bare VIP":             {[]change{twoVIPs, bare, services(vipB, closed)}, api.ClientsPartly, doubt, "no server takes new connections in tcp://10.9.0.101:80"},
		"empty beside a program":                {[]change{listens, services(vipA, empty)}, api.ClientsPartly, service, "no server in tcp://10.9.0.100:80"},
		"a server without the VIP":              {[]change{services(vipA, works), unserved(vipA, false)}, api.ClientsPartly, service, "in tcp://10.9.0.100:80, x"},
		"all servers full":                      {[]change{services(vipA, works), unserved(vipA, true)}, api.ClientsNotServed, outage, "in tcp://10.9.0.100:80, x"},
		"full and failing count once":           {[]change{twoVIPs, services(vipA, ignored), services(vipB, works), unserved(vipA, true)}, api.ClientsPartly, doubt, "in tcp://10.9.0.100:80, x"},
		"a dead program":                        {[]change{bare, dead1}, api.ClientsNotServed, outage, "dead"},
		"dead beside a service":                 {[]change{dead1, services(vipA, works)}, api.ClientsPartly, outage, "dead"},
		"dead beside dead servers":              {[]change{dead1, bare, twoVIPs, services(vipB, dead)}, api.ClientsNotServed, outage, "dead"},
		"a maintenance file":                    {[]change{bare, check(Check{Kind: "file", Failure: "exists"})}, api.ClientsServed, service, ""},
		"a file for the primary":                {[]change{bare, check(Check{Kind: "file", Primary: true, Failure: "replica"})}, api.ClientsNotServed, outage, "replica"},
		"a program that has moved":              {[]change{bare, moved}, api.ClientsNotServed, outage, "moved"},
		"a service has replaced it":             {[]change{moved, services(vipA, works)}, api.ClientsServed, service, ""},
		"another program listens":               {[]change{bare, moved, listens}, api.ClientsPartly, doubt, "moved"},
		"unused beside a check":                 {[]change{check(Check{Kind: "http"}), services(vipA, empty)}, api.ClientsUnknown, doubt, "no server in tcp://10.9.0.100:80"},
		"dead beside a check":                   {[]change{check(Check{Kind: "http"}), services(vipA, dead)}, api.ClientsNotServed, outage, "no healthy server in tcp://10.9.0.100:80"},
		"its lowest port is elsewhere":          {[]change{bare, listens, having(fault.VIPNoListener, api.Note, "d1")}, api.ClientsUnknown, doubt, "vip-no-listener"},
		"no anycast director is known to serve": {[]change{bare, dead1, second, having(fault.VIPPortsClosed, api.Note)}, api.ClientsUnknown, outage, "dead"},
		"a program that starts":                 {[]change{bare, having(fault.Starting, api.Note, "d1")}, api.ClientsNotServed, outage, "program-starting"},
		"closed ports":                          {[]change{bare, having(fault.VIPPortsClosed, api.Note, "d1")}, api.ClientsUnknown, doubt, "vip-ports-closed"},
		"closed for one VIP of two":             {[]change{twoVIPs, having(fault.VIPPortsClosed, api.Note, "d1"), replies}, api.ClientsPartly, service, "vip-ports-closed"},
		"closed on the standby":                 {[]change{bare, having(fault.VIPPortsClosed, api.Note, "d2")}, api.ClientsServed, service, ""},
		"closed for the service":                {[]change{services(vipA, works), closedFor}, api.ClientsUnknown, doubt, "drops"},
		"rules that delay a close":              {[]change{services(vipA, works), having(fault.Firewall, api.Attention, "d1")}, api.ClientsServed, service, ""},
		"cut off":                               {[]change{bare, unfit, having(fault.VIPIsolated, api.Attention, "d1")}, api.ClientsNotServed, outage, "vip-isolated"},
		"cut off from its peer too":             {[]change{bare, unfit, unheard, having(fault.VIPIsolated, api.Attention, "d1")}, api.ClientsUnknown, outage, "vip-isolated"},
		"cut off from its peer and servers":     {[]change{services(vipA, dead), unheard, silent}, api.ClientsUnknown, outage, "no healthy server in tcp://10.9.0.100:80"},
		"cut off, and the checks are ignored":   {[]change{services(vipA, ignored), unheard, silent}, api.ClientsUnknown, outage, "no healthy server in tcp://10.9.0.100:80"},
		"cut off, with drained servers":         {[]change{services(vipA, closed), unheard, silent}, api.ClientsNotServed, outage, "no server takes new connections in tcp://10.9.0.100:80"},
		"dead servers, and its peer is down":    {[]change{services(vipA, dead), unheard}, api.ClientsNotServed, outage, "no healthy server in tcp://10.9.0.100:80"},
		"dead servers, one of two is cut off":   {[]change{services(vipA, dead), silent, second, unheard}, api.ClientsNotServed, outage, "no healthy server in tcp://10.9.0.100:80"},
		"neither started nor checked":           {[]change{bare, check(Check{Kind: "exec", Failure: "no checker", Unstarted: true})}, api.ClientsUnknown, outage, "no checker"},
		"anycast with dead servers":             {[]change{services(vipA, dead), anycast, unheard}, api.ClientsNotServed, outage, "no healthy server in tcp://10.9.0.100:80"},
		"dead, and its peer is down":            {[]change{bare, dead1, unheard}, api.ClientsNotServed, outage, "dead"},
		"anycast, one is unheard":               {[]change{bare, dead1, anycast, unheard}, api.ClientsUnknown, outage, "dead"},
		"an unplugged reserve":                  {[]change{bare, anycast, unfit, unplugged}, api.ClientsUnknown, doubt, "down"},
		"anycast without servers":               {[]change{services(vipA, closed), anycast, unheard}, api.ClientsNotServed, outage, "no server takes new connections in tcp://10.9.0.100:80"},
		"it or its peer is cut off":             {[]change{bare, having(fault.VIPIsolated, api.Attention, "d1")}, api.ClientsServed, service, ""},
		"a silent gateway":                      {[]change{bare, silent}, api.ClientsUnknown, outage, "neither another member nor the gateway is heard on eth0"},
		"a missing VIP":                         {[]change{func(f *Facts) { f.Group.VIPCount = 2 }, having(fault.VIP, api.Attention, "d1")}, api.ClientsPartly, doubt, "1 of the VIPs cannot be served: vips"},
		"no owner":                              {[]change{nobody, having(fault.NoMajority, api.Outage)}, api.ClientsNotServed, outage, "no-majority"},
		"this node is cut off":                  {[]change{nobody, having(fault.CutOff, api.Outage)}, api.ClientsUnknown, outage, "cut-off"},
		"an owner without a report":             {[]change{func(f *Facts) { f.Directors = nil }}, api.ClientsUnknown, doubt, "d1 may serve the group, but sends no report"},
		"a program's port fails":                {[]change{bare, listens, programFails}, api.ClientsNotServed, outage, failing},
		"beside a port that serves":             {[]change{bare, programFails, otherPort}, api.ClientsPartly, outage, failing},
		"the only service fails":                {[]change{services(vipA, works), serviceFails}, api.ClientsNotServed, outage, failing},
		"beside a service without clients":      {[]change{services(vipA, works, works), serviceFails}, api.ClientsPartly, outage, failing},
		"its cause is known":                    {[]change{bare, dead1, programFails}, api.ClientsNotServed, outage, "dead"},
		"some connections fail":                 {[]change{bare, port(api.ClientsPartly, ipvs.ServiceKey{})}, api.ClientsPartly, service, "some " + failing},
		"no replies":                            {[]change{bare, port(api.PortNoReplies, ipvs.ServiceKey{})}, api.ClientsUnknown, doubt, "requests to tcp://10.9.0.100:80 get no reply"},
		"only strangers fail":                   {[]change{bare, port(api.ClientsUnknown, ipvs.ServiceKey{})}, api.ClientsServed, service, ""},
		"replies overrule a dead process":       {[]change{bare, dead1, programReplies}, api.ClientsServed, service, ""},
		"but not those of a service":            {[]change{bare, dead1, replies}, api.ClientsPartly, outage, "dead"},
		"nor a failed check":                    {[]change{bare, check(Check{Kind: "http", Failure: "503"}), programReplies}, api.ClientsNotServed, outage, "503"},
		"nor failed health checks":              {[]change{services(vipA, ignored), replies}, api.ClientsNotServed, outage, "no healthy server in tcp://10.9.0.100:80"},
		"replies overrule a firewall's note":    {[]change{services(vipA, works), closedFor, noted, replies, port(api.ClientsServed, serviceAt(vipA, 80))}, api.ClientsServed, service, ""},
		"but not those of another port":         {[]change{services(vipA, works), closedFor, noted, replies, port(api.ClientsServed, ipvs.ServiceKey{})}, api.ClientsPartly, service, "drops"},
		"a helper that listens elsewhere":       {[]change{bare, helper, replies, port(api.ClientsServed, ipvs.ServiceKey{})}, api.ClientsServed, service, ""},
		"a note beside a failing port":          {[]change{services(vipA, works, works), closedFor, serviceFails}, api.ClientsPartly, outage, failing},
		"and weaken a silent gateway":           {[]change{bare, silent, replies}, api.ClientsPartly, service, "neither another member nor the gateway is heard on eth0"},
		"no IPVS beside a program":              {[]change{bare, services(vipB, works), having(fault.NoIPVS, api.Attention, "d1")}, api.ClientsPartly, service, "no-ipvs"},
		"one anycast director fails":            {[]change{bare, dead1, second}, api.ClientsPartly, outage, "dead"},
	} {
		owner := &api.Serving{Node: "d1"}
		f := Facts{
			Group:     api.GroupSummary{Name: "a", OneOwner: true, VIPCount: 1, Owner: owner},
			Directors: []Director{{NodeStatus: api.NodeStatus{Name: "d1", Serving: owner, Eligible: true, VIPCount: 1}}},
		}
		for _, apply := range tt.changes {
			apply(&f)
		}
		v, record := Judge(f), service
		for _, c := range v.Causes {
			if c.Outage {
				record = outage
			} else if c.Reach != SomeClients && record == service {
				record = doubt
			}
		}
		if v.State != tt.state || record != tt.record || v.Why() != tt.why {
			t.Errorf("%s: got %q, %s, %q; want %q, %s, %q", name, v.State, record, v.Why(), tt.state, tt.record, tt.why)
		}
	}
}

func TestLastDirectorsCheckIsDoubtedOnlyIfItHasNeverPassed(t *testing.T) {
	for neverPassed, want := range map[bool]string{false: "", true: "every director"} {
		owner := &api.Serving{Node: "d1"}
		track := []api.Tracked{{Kind: "process", State: api.TrackedFailing, Cause: "gone", NeverPassed: neverPassed}}
		s := api.Status{Serving: owner, Nodes: []api.NodeStatus{{Name: "d1", Role: api.RoleDirector, Serving: owner, Track: track}}}
		f := api.Fault{Code: string(fault.Tracked), Severity: api.Outage, Message: "gone", Nodes: []string{"d1"}}
		if got := FailsEverywhere(s, f); got != want {
			t.Errorf("never passed %t: %q, want %q", neverPassed, got, want)
		}
	}
}
