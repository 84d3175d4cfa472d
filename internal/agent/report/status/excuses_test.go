package status

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
)

// checked judges v, and lists the faults that fail status --check.
func checked(v view) (api.Status, string) {
	s := api.Status{Cluster: "lb", VIPCount: v.vips, Nodes: v.nodes}
	v.judge(&s)

	var list []string
	for _, f := range s.NeedsAttention() {
		if f.Planned {
			f.Code = "planned " + f.Code
		}
		list = append(list, f.Code)
	}
	return s, strings.Join(list, ", ")
}

func TestNoExcuseLastsForEver(t *testing.T) {
	three := func() view { return serve("d1", "d2", "d3") }
	alone := func() view { return serve("d1", "d2").lose("d2").paired(cluster.PairState{Alone: true}) }
	away := func(d time.Duration) func(*api.NodeStatus) {
		return func(n *api.NodeStatus) {
			drained(n)
			n.AbsentSeconds = int64(d / time.Second)
		}
	}
	drainedFor := func(d time.Duration, change func(*api.NodeStatus)) view {
		v := serve("d1", "d2").paired(cluster.PairState{HearsPeer: true}).with(change, "d2").with(drained, "d2")
		v.drained = map[string]time.Duration{"d2": d}
		return v
	}
	dead := failing("process", "no process haproxy runs", api.Attention)
	behind := func(n *api.NodeStatus) { n.AppliedRevision = 7 }
	hold := func(v *view) { v.hold = true }
	unfenced := func(n *api.NodeStatus) { n.Fence = "" }
	unheardOwner := serve("d2", "d1").lose("d2").paired(cluster.PairState{PeerServes: true, HearsPeer: true})

	for name, tt := range map[string]struct {
		view           view
		fails, standby string
	}{
		"two directors":                    {serve("d1", "d2"), "planned two-voters", "no"},
		"two that want to be a pair":       {serve("d1", "d2").also(func(v *view) { v.state.Pair.Wanted = true }), "planned two-voters", "no"},
		"two with hold":                    {serve("d1", "d2").also(hold), "", "excused"},
		"another program moves the VIPs":   {serve("d1", "d2").with(unfenced, "d1", "d2"), "", "excused"},
		"two with only an anycast group":   {cast("d1", "d2").inGroup(api.GroupServing, api.GroupServing), "", "excused"},
		"a director and a witness":         {serve("d1", "w1"), "planned two-voters", "no"},
		"a witness makes hold ineffectual": {serve("d1", "w1").also(hold), "planned two-voters", "no"},

		"one of three reboots":        {three().lose("d3").with(away(10*time.Minute-time.Second), "d3"), "", "excused"},
		"one of three stays away":     {three().lose("d3").with(away(10*time.Minute), "d3"), "planned unreachable", "no"},
		"one of five stays away":      {serve("d1", "d2", "d3", "d4", "d5").lose("d5").with(away(time.Hour), "d5"), "planned unreachable", "yes"},
		"half of a pair reboots":      {alone().with(away(9*time.Minute), "d2"), "", "excused"},
		"half of a pair stays away":   {alone().with(away(10*time.Minute), "d2"), "planned unreachable", "no"},
		"the absent one still serves": {unheardOwner.with(away(time.Hour), "d2"), "unreachable", "yes"},
		"no director is left":         {serve("w1", "w2", "w3", "d1").lose("d1").with(away(time.Hour), "d1"), "unreachable", "excused"},

		"work on a program":          {drainedFor(59*time.Minute, dead), "", "excused"},
		"the program stays dead":     {drainedFor(time.Hour, dead), "planned tracked", "no"},
		"the table stays old":        {drainedFor(time.Hour, behind), "planned behind", "no"},
		"a last resort that is well": {drainedFor(48*time.Hour, func(*api.NodeStatus) {}), "", "excused"},
		"no work explains a copy":    {drainedFor(time.Hour, having(fault.Copied, api.Attention, "x")), "copied", "no"},
	} {
		if s, fails := checked(tt.view); fails != tt.fails || s.Judgement.Standby != tt.standby {
			t.Errorf("%s: fails for %q with standby %s, want %q with %s: %v", name, fails, s.Judgement.Standby, tt.fails, tt.standby, s.Faults)
		}
	}
}

func TestADrainedServiceThatRefusesClientsFailsTheCheck(t *testing.T) {
	port := func(number uint16, drained bool) api.Port {
		p := api.Port{Address: netip.AddrPortFrom(vipA, number), Group: api.DefaultGroup, State: api.ClientsNotServed, Drained: drained}
		p.Service = p.Key()
		p.Cause = fmt.Sprint("refused on ", number)
		return p
	}
	// Only the first ports have a fault of their own.
	refusing := func(total, named int, ports ...api.Port) view {
		v := serve("d1", "d2", "d3").also(services(total, 1))
		owner := &v.nodes[0]
		owner.Measurement = &api.Measurement{Ports: ports}
		for _, p := range ports[:named] {
			owner.Faults = append(owner.Faults, reply.Lasting(clients.PortFault(p), time.Now(), true))
		}
		owner.Faults[named-1].More = len(ports) - named
		return v
	}

	const cause, planned = ": on d1, tcp://10.9.0.100:80: refused on 80; ", "planned port-unserved"
	for name, tt := range map[string]struct {
		view          view
		fails, impact string
	}{
		"the only service":            {refusing(1, 1, port(80, true)), planned, nobodyServes},
		"one of three":                {refusing(3, 1, port(80, true)), planned, someOutage},
		"on a drained owner":          {refusing(1, 1, port(80, true)).with(drained, "d1", "d2", "d3"), planned, nobodyServes},
		"beside a broken one":         {refusing(3, 2, port(80, true), port(81, false)), planned + ", port-unserved", someOutage},
		"it stands for a broken one":  {refusing(3, 1, port(80, true), port(81, false)), "port-unserved", someOutage},
		"it stands for a drained one": {refusing(3, 1, port(80, true), port(81, true)), planned, someOutage},
	} {
		s, fails := checked(tt.view)
		if fails != tt.fails || !strings.HasPrefix(s.Headline(), "lb: "+tt.impact+cause) {
			t.Errorf("%s: fails for %q, want %q: %s", name, fails, tt.fails, s.Headline())
		}
	}
}

func TestAnAbsenceCountsFromBeforeThisAgentsStart(t *testing.T) {
	r := Reporter{silence: func(name string) time.Duration { return map[string]time.Duration{"d2": time.Hour}[name] }}
	started := time.Now().Add(-time.Minute)
	for _, tt := range []struct {
		member cluster.Member
		want   time.Duration
	}{
		{cluster.Member{Name: "d2", AbsentSince: started}, time.Hour},
		{cluster.Member{Name: "d3", AbsentSince: started}, time.Minute},
		{cluster.Member{Name: "d2", Reachable: true}, 0},
	} {
		if got := r.absence(tt.member).Truncate(time.Minute); got != tt.want {
			t.Errorf("%+v: %v, want %v", tt.member, got, tt.want)
		}
	}
}
