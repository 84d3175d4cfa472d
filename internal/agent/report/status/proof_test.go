package status

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/metrics"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/history"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestLongDrainIsANote(t *testing.T) {
	var p past
	nodes := []api.NodeStatus{{Name: "d1"}, {Name: "d2", State: api.StateUnreachable}}
	for _, now := range []time.Duration{time.Minute, time.Hour} {
		p.note(ipvs.Table{}, 1, []fsm.Director{{Node: "d2", Drained: true}, {Node: "removed", Drained: true}}, now)
	}
	if early, due := p.longDrains(nodes, time.Hour), p.longDrains(nodes, 61*time.Minute); len(early) != 0 || len(due) != 1 || due[0].Severity != api.Note {
		t.Errorf("after 59 minutes: %v; after 60: %v", early, due)
	}
}

// bereft is a director whose real servers all fail their checks. It is not the active one, and so has no fault.
type bereft struct{}

func (bereft) Report(*api.NodeStatus, cluster.State) bool { return false }

func (bereft) Sample(state fsm.State, _ bool) *metrics.Director {
	effective := state.Effective()
	for s := range state.Table().Services() {
		effective = effective.WithVerdicts(ipvs.ServiceVerdict{Key: s.Key, Verdict: ipvs.Verdict{Shares: []ipvs.Share{{Address: s.Destinations[0].Addr}}}})
	}
	return &metrics.Director{Effective: effective}
}

// healthy is a director whose kernel has the cluster's verdicts.
type healthy struct{ bereft }

func (healthy) Sample(state fsm.State, _ bool) *metrics.Director {
	return &metrics.Director{Effective: state.Effective()}
}

// proving returns the Prover of a director that has this table.
func proving(t *testing.T, director Director, table string) (*Prover, *nodetest.Node) {
	node := nodetest.New(func(string, string, []byte) ([]byte, error) { return []byte("{}"), nil })
	node.Elect("d1", "d1")
	node.Apply(t, table)
	var current role.Current
	current.Set(role.Role{CaughtUp: true})
	return &Prover{
		Reporter: New(Config{Settings: func() *configs.Config { return &configs.Config{Node: "d1"} }, Node: node, Director: director, Replica: node.Replica, Pace: &Pace{}}), Tracker: track.New(track.Config{}), Role: &current,
		Doubts: func() []cluster.Contact { return nil }, VIPs: func() vip.Status { return vip.Status{} },
		EndedUnanswered: func(string) bool { return false },
	}, node
}

func TestNoRealServerLeftIsAnOutage(t *testing.T) {
	owned := []string{api.DefaultGroup}
	for hasVIP, want := range map[string]bool{"true": true, "false": false} {
		p, node := proving(t, bereft{}, `{services: [{service: "tcp://10.9.0.100:80", vip: `+hasVIP+`, destinations: ["10.9.0.21:80"]}]}`)
		looked := time.Now()
		if proof := p.Look(owned, looked).Proofs[api.DefaultGroup]; len(proof.Lacks) > 0 {
			t.Errorf("an outage with a server in use: %+v", proof)
		}
		node.Apply(t, `{services: [{service: "tcp://10.9.0.100:80", vip: `+hasVIP+`, checks: [tcp], destinations: ["10.9.0.21:80"]}]}`)
		if proof := p.Look(owned, looked.Add(verdictDelay)).Proofs[api.DefaultGroup]; len(proof.Lacks) > 0 {
			t.Errorf("an outage while the first checks may be running: %+v", proof)
		}
		look := p.Look(owned, looked.Add(2*verdictDelay))
		proof := look.Proofs[api.DefaultGroup]
		if look.InUse[api.DefaultGroup] != want || len(proof.Lacks) != 1 || !proof.Exact || proof.Until.Sub(looked) != verdictDelay {
			t.Errorf("vip: %s: %+v, want an outage: %t", hasVIP, look, want)
		}
	}
}

func TestOutageOfAProgramThatMayRunIsAnEstimate(t *testing.T) {
	for _, unstarted := range []bool{false, true} {
		g := groupProof{checks: []track.Proof{{Failure: "no answer", Unstarted: unstarted}}}
		if _, doubt := g.date(clients.Cause{Kind: clients.Program}, clients.Director{}); doubt.Estimate != unstarted {
			t.Errorf("neither started nor checked: %t: %+v", unstarted, doubt)
		}
	}
}

func TestProofJudgesEachGroupByItsOwnServices(t *testing.T) {
	const (
		works  = `destinations: ["10.9.0.21:80"]`
		closed = `destinations: [{address: "10.9.0.22:80", weight: 0}]`
		fails  = `checks: [tcp], destinations: ["10.9.0.22:80"]`
	)
	for _, tt := range []struct {
		director      Director
		first, second string // the services of group b, on a VIP each
		lacks         string
		down          int
	}{
		{bereft{}, works, works, "", 0},
		{bereft{}, fails, fails, "no healthy server in tcp://10.9.1.1:80 (and 1 more)", 2},
		{healthy{}, closed, closed, "no server takes new connections in tcp://10.9.1.1:80 (and 1 more)", 2},
		{bereft{}, works, fails, "", 1},
		{healthy{}, works, closed, "", 1},
	} {
		p, _ := proving(t, tt.director, `{groups: {b: {vips: [10.9.1.1, 10.9.1.2]}}, services: [{service: "tcp://10.9.0.100:80", `+works+`},
			{service: "tcp://10.9.1.1:80", `+tt.first+`}, {service: "tcp://10.9.1.2:80", `+tt.second+`}]}`)
		proofs := p.Look([]string{"b", api.DefaultGroup}, time.Now()).Proofs
		b, other := proofs["b"], proofs[api.DefaultGroup]
		if strings.Join(b.Lacks, "; ") != tt.lacks || len(b.Down) != tt.down || len(b.Doubts)+len(other.Lacks)+len(other.Down) > 0 {
			t.Errorf("%s and %s: %+v", tt.first, tt.second, proofs)
		}
	}
}

func TestOutageBeginsWithTheLastWorkingService(t *testing.T) {
	table := func(second string) string {
		return `{services: [{service: "tcp://10.9.0.100:80", checks: [tcp], destinations: ["10.9.0.21:80"]}, {service: "tcp://10.9.0.101:80", ` + second + `}]}`
	}
	p, node := proving(t, bereft{}, table(`destinations: ["10.9.0.22:80"]`))
	owned, began := []string{api.DefaultGroup}, time.Now()
	p.Look(nil, began)
	for _, later := range []time.Duration{time.Second, time.Hour} {
		if proof := p.Look(owned, began.Add(later)).Proofs[api.DefaultGroup]; len(proof.Down) != 1 || len(proof.Lacks) > 0 {
			t.Fatalf("with one VIP left: %+v", proof)
		}
	}
	node.Apply(t, table(`checks: [tcp], destinations: ["10.9.0.22:80"]`))
	p.Look(owned, began.Add(time.Hour+verdictDelay))
	if proof := p.Look(owned, began.Add(time.Hour+2*verdictDelay)).Proofs[api.DefaultGroup]; len(proof.Lacks) != 1 || proof.Until.Sub(began) < 59*time.Minute {
		t.Errorf("the outage begins after %v: %+v", proof.Until.Sub(began), proof)
	}
}

func TestFirstServiceOfAVIPIsNoOutageUntilItHasWorked(t *testing.T) {
	const vips, service = `{vips: [10.9.0.100], services: [`, `{service: "tcp://10.9.0.100:80"`
	p, node := proving(t, healthy{}, vips+`]}`)
	now := time.Now()
	after := func(table string) (proof history.Proof) {
		node.Apply(t, table)
		for range 3 {
			now = now.Add(time.Second)
			proof = p.Look([]string{api.DefaultGroup}, now).Proofs[api.DefaultGroup]
		}
		return proof
	}
	after(vips + `]}`)
	if proof := after(vips + service + `}]}`); len(proof.Lacks)+len(proof.Doubts) > 0 {
		t.Errorf("before its first server: %+v", proof)
	}
	after(vips + service + `, destinations: ["10.9.0.21:80"]}]}`)
	if proof := after(vips + service + `, destinations: [{address: "10.9.0.21:80", weight: 0}]}]}`); len(proof.Lacks) != 1 {
		t.Errorf("after it has worked: %+v", proof)
	}
}

// refusing is a director that reports services whose clients get nothing.
type refusing struct {
	healthy
	list *[]api.Unserved
}

func (r refusing) Report(own *api.NodeStatus, _ cluster.State) bool {
	own.Unserved = *r.list
	return true
}

func TestOutageBeginsWithTheFirstSignOfBrokenServers(t *testing.T) {
	for found, want := range map[time.Duration]time.Duration{30 * time.Second: 20 * time.Second, time.Hour: time.Hour - 10*time.Second} {
		var list []api.Unserved
		p, _ := proving(t, refusing{list: &list}, `{services: [{service: "tcp://10.9.0.100:80", destinations: ["10.9.0.21:80"]}]}`)
		owned, began := []string{api.DefaultGroup}, time.Now()
		p.Look(owned, began)
		p.Look(owned, began.Add(found-2*verdictDelay))
		list = []api.Unserved{{Service: ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(vipA, 80)), All: true, AgeMS: 10_000}}
		p.Look(owned, began.Add(found-verdictDelay))
		if proof := p.Look(owned, began.Add(found)).Proofs[api.DefaultGroup]; len(proof.Lacks) != 1 || proof.Until.Sub(began) != want {
			t.Errorf("found after %v: the outage begins after %v, want %v: %+v", found, proof.Until.Sub(began), want, proof)
		}
	}
}

func TestInheritedOutageLastsUntilTheOwnerKnowsBetter(t *testing.T) {
	const table = `{groups: {b: {vips: [10.9.1.1]}}, services: [{service: "tcp://10.9.1.1:80", destinations: ["10.9.0.21:80"]}`
	own, other := ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(vipA, 80)), ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.1.1:80"))
	for _, end := range []string{"a client", "a repair", "a deletion", "only a mark"} {
		var list []api.Unserved
		working := []ipvs.ServiceKey{other}
		p, node := proving(t, refusing{list: &list}, table+`, {service: "tcp://10.9.0.100:80", destinations: ["10.9.0.21:80"]}]}`)
		p.EndedUnanswered = func(group string) bool { return group == api.DefaultGroup }
		p.Working = func() []ipvs.ServiceKey { return working }
		now := time.Now()
		lasts := func(want bool) {
			t.Helper()
			now = now.Add(time.Hour)
			proofs := p.Look([]string{"b", api.DefaultGroup}, now).Proofs
			proof := proofs[api.DefaultGroup]
			if got := len(proof.Lacks) == 1 && proof.Topics[proof.Lacks[0]].Traffic && proof.Estimate; got != want || len(proofs["b"].Lacks) > 0 {
				t.Errorf("with %s: %+v, want an outage: %t", end, proofs, want)
			}
		}
		p.Look(nil, now)
		lasts(true)
		lasts(true)
		status := api.NodeStatus{Serving: &api.Serving{}}
		if p.Report(&status); !slices.Equal(status.Signs, []api.Signs{{Group: api.DefaultGroup, Unanswered: true}}) {
			t.Errorf("the report has %+v", status.Signs)
		}
		switch end {
		case "a client":
			working = append(working, own)
		case "a repair":
			list = []api.Unserved{{Service: own}} // the first of its broken servers
			lasts(true)
			list = []api.Unserved{{Service: own, All: true}}
			lasts(true)
			list = nil
		case "a deletion":
			node.Apply(t, table+`]}`)
		case "only a mark":
			node.Apply(t, `{vips: [10.9.0.100], `+table[1:]+`, {service: "fwmark://7", destinations: ["10.9.0.21"]}]}`)
		}
		lasts(false)
	}
}

func TestProofHasWhatCorrectsEarlierSpans(t *testing.T) {
	now := time.Now()
	since, served := now.Add(-20*time.Second), now.Add(-21*time.Second)
	for verdict, want := range map[rule.Verdict]struct{ witnessed, unserved time.Time }{
		{State: rule.NoAnswer, Since: since, Last: now}:                 {since, since},
		{State: rule.NoAnswer, Since: since, Last: now, Estimate: true}: {unserved: since},
		{State: rule.Partly, Since: since, Last: now}:                   {},
	} {
		p, _ := proving(t, healthy{}, `{vips: [10.9.0.100], services: []}`)
		p.Clients = &fakeMeasurer{handshakes.Group{Served: served, Troubled: []handshakes.Port{{Address: webPort, Verdict: verdict}}}}

		if got := p.Look(nil, now).Unserved[api.DefaultGroup]; !got.Equal(want.unserved) {
			t.Errorf("%+v: for a standby, the clients fail since %v", verdict, got)
		}
		if proof := p.Look([]string{api.DefaultGroup}, now).Proofs[api.DefaultGroup]; !proof.Witnessed.Equal(want.witnessed) || !proof.Served.Equal(served) {
			t.Errorf("%+v: the owner has %+v", verdict, proof)
		}
	}
}

func TestSilentNetworkCorrectsEarlierSpans(t *testing.T) {
	for silence, witnessed := range map[time.Duration]bool{3 * time.Second: true, 2 * isolationDelay: false} {
		p, node := proving(t, healthy{}, `{vips: [10.9.0.100], services: []}`)
		p.Role.Set(role.Role{CaughtUp: true, Slots: node.Replica.State().Slots()})
		p.Look([]string{api.DefaultGroup}, time.Now())
		p.Doubts = func() []cluster.Contact {
			return []cluster.Contact{{Link: "eth0", Last: boottime.Now() - silence, Lost: true}}
		}

		proof := p.Look([]string{api.DefaultGroup}, time.Now()).Proofs[api.DefaultGroup]
		if !proof.CutOff || !proof.Estimate || proof.Witnessed.Equal(proof.Until) != witnessed {
			t.Errorf("after %v of silence: %+v", silence, proof)
		}
	}
}

func TestShutFenceEndsTheProof(t *testing.T) {
	for lapsed, want := range map[slot.ID]bool{slot.Default: true, 1: false} {
		node := nodetest.New(func(string, string, []byte) ([]byte, error) { return []byte("{}"), nil })
		node.Elect("d1", "d1")
		r := New(Config{Settings: func() *configs.Config { return &configs.Config{} }, Node: node, Director: bereft{}, Replica: node.Replica, Pace: &Pace{}})
		p := Prover{Reporter: r, Tracker: track.New(track.Config{}), Role: &role.Current{}, Doubts: func() []cluster.Contact { return nil }}
		var vips vip.Status
		vips.SlotLapses[lapsed] = vip.Lapse{From: boottime.Now() - time.Hour, To: boottime.Now()}
		p.VIPs = func() vip.Status { return vips }
		p.EndedUnanswered = func(string) bool { return false }
		for range 2 {
			proof := p.Look([]string{api.DefaultGroup}, time.Now()).Proofs[api.DefaultGroup]
			shut := proof.Renewed.Sub(proof.Lapsed).Round(time.Hour) == time.Hour && strings.HasPrefix(proof.LapseCause, "fence")
			if shut != want {
				t.Errorf("a lapse of slot %d: %+v, want one: %t", lapsed, proof, want)
			}
			want = false // it counts once
		}

		vips.SlotLapses[lapsed].To++
		if proof := p.Look([]string{api.DefaultGroup}, time.Now()).Proofs[api.DefaultGroup]; proof.Renewed.IsZero() == (lapsed == slot.Default) {
			t.Errorf("a lapse of slot %d has grown: %+v", lapsed, proof)
		}
	}
}

func TestDrainedDirectorHasNoFailbackNote(t *testing.T) {
	for _, drained := range []bool{false, true} {
		state, err := fsm.State{}.Preview(fsm.Command{ID: "1", Request: fsm.Configure{{Node: "d2", Drained: &drained}}})
		if notes := pendingFailback(cluster.Failback{ID: "2", Name: "d2"}, state, time.Now()); err != nil || (len(notes) == 0) != drained {
			t.Errorf("drained %t: %v, %v", drained, notes, err)
		}
	}
}
