package status

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/history"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	workingServers = `destinations: ["10.9.0.21"]`
	failingServers = `checks: [tcp], destinations: ["10.9.0.21"]`
	closedServers  = `destinations: [{address: "10.9.0.21", weight: 0}]`
)

// beside returns a table in which another service works beside web.
func beside(web string) string {
	return `{services: [{service: "tcp://10.9.0.100:25", ` + workingServers + `}, {service: "tcp://10.9.0.100:80", name: web, ` + web + `}]}`
}

// proofAfter returns the proof for the default group, some seconds after began.
func proofAfter(p *Prover, began time.Time, seconds int) history.Proof {
	return p.Look([]string{api.DefaultGroup}, began.Add(time.Duration(seconds)*time.Second)).Proofs[api.DefaultGroup]
}

// recorded returns what a proof gives the record, with times in seconds after began.
func recorded(proof history.Proof, began time.Time) string {
	list := slices.Concat(proof.Lacks, proof.Doubts)
	for f, known := range proof.Down {
		text := fmt.Sprint(f.Service, ": ", f.Cause, " since ", known.Since.Sub(began))
		if !known.Until.IsZero() {
			text = fmt.Sprint(f.Service, " until ", known.Until.Sub(began))
		}
		if f.Untried {
			text += ", untried"
		}
		list = append(list, text)
	}
	return strings.Join(list, "; ")
}

func TestServiceWithoutServersFailsAlone(t *testing.T) {
	p, node := proving(t, bereft{}, `{services: []}`)
	began := time.Now()
	udp := `}, {service: "udp://10.9.0.100:53", ` + failingServers
	for i, step := range []struct{ web, want string }{
		{closedServers, "tcp://10.9.0.100:80 web: no server takes new connections since 0s, untried"},
		{closedServers, "tcp://10.9.0.100:80 web: no server takes new connections since 1s, untried"},
		{workingServers, ""},
		{closedServers, "tcp://10.9.0.100:80 web: no server takes new connections since 3s"},
		{failingServers, "tcp://10.9.0.100:80 web: no healthy server since 4s"},
		{workingServers + udp, "udp://10.9.0.100:53: no healthy server since 5s"},
	} {
		node.Apply(t, beside(step.web))
		if got := recorded(proofAfter(p, began, i), began); got != step.want {
			t.Errorf("step %d: %q, want %q", i, got, step.want)
		}
	}
}

func TestRepliesOverruleChecksThatFailOpen(t *testing.T) {
	began := time.Now()
	at := func(seconds int) time.Time { return began.Add(time.Duration(seconds) * time.Second) }
	for name, c := range map[string]struct {
		latest handshakes.Latest
		// until is the end of the outage after 8 s and after 20 s.
		until [2]time.Time
	}{
		"no client":                      {handshakes.Latest{Replied: at(-1)}, [2]time.Time{}},
		"only the checks fail":           {handshakes.Latest{Replied: at(5), Failed: at(-60)}, [2]time.Time{began, began}},
		"the checks fail after a repair": {handshakes.Latest{Replied: at(5), Failed: at(2)}, [2]time.Time{{}, at(5)}},
	} {
		p := presumption{}.next(handshakes.Latest{}, began)
		for i, seconds := range []int{8, 20} {
			if p = p.next(c.latest, at(seconds)); !p.until.Equal(c.until[i]) {
				t.Errorf("%s: after %d s, the outage ends at %v, want %v", name, seconds, p.until, c.until[i])
			}
		}
	}
}

func TestGroupIsServedWhileOnlyItsChecksAreCutOff(t *testing.T) {
	for check, refuted := range map[string]int{"tcp": 1, "http": 0} {
		p, _ := proving(t, bereft{}, `{checks: {c: {`+check+`: {}}}, services: [{service: "tcp://10.9.0.100:80", checks: [c], destinations: ["10.9.0.21"]}]}`)
		m, began := &fakeMeasurer{}, time.Now()
		p.Clients = m

		lacked := false
		for seconds := range 10 {
			// A client comes every 4 s.
			replied := began.Add(time.Duration(seconds/4*4)*time.Second - time.Millisecond)
			m.Services = map[ipvs.ServiceKey]handshakes.Latest{ipvs.ServiceAt(ipvs.TCP, webPort): {Replied: replied}}
			lacked = len(proofAfter(p, began, seconds).Lacks) > 0 || lacked
		}
		signs := p.vouch(api.Signs{Group: api.DefaultGroup}, m.Group, nil, began)
		if lacked != (refuted == 0) || signs.Refuted != refuted {
			t.Errorf("with the check %s, the group has an outage: %t, and the signs are %+v", check, lacked, signs)
		}
	}
}

func TestPortFailsAlone(t *testing.T) {
	p, node := proving(t, bereft{}, beside(workingServers))
	m, began := &fakeMeasurer{}, time.Now()
	p.Clients = m
	at := func(seconds int) time.Time { return began.Add(time.Duration(seconds) * time.Second) }
	port := func(state rule.State, since, last int) []handshakes.Port {
		verdict := rule.Verdict{State: state, Since: at(since), Last: at(last)}
		return []handshakes.Port{{Address: webPort, Service: ipvs.ServiceAt(ipvs.TCP, webPort), Verdict: verdict}}
	}
	expect := func(seconds int, want string) {
		t.Helper()
		if got := recorded(proofAfter(p, began, seconds), began); got != want {
			t.Errorf("after %d s: %q, want %q", seconds, got, want)
		}
	}

	m.Troubled = port(rule.NoReplies, 1, 9)
	expect(10, "")
	m.Troubled = port(rule.NoAnswer, 5, 16)
	expect(20, "tcp://10.9.0.100:80 web: on d1, new connections to tcp://10.9.0.100:80 fail since 5s")
	m.Group = handshakes.Group{Ended: m.Troubled}
	m.Ended[0].Ending = rule.Ending{At: at(21)}
	expect(23, "tcp://10.9.0.100:80 web until 21s")
	expect(24, "")

	// The checks date the outage, however late the next client comes.
	node.Apply(t, beside(failingServers))
	m.Group = handshakes.Group{Troubled: port(rule.NoAnswer, 28, 39)}
	expect(40, "tcp://10.9.0.100:80 web: no healthy server since 40s")
	node.Apply(t, beside(workingServers))
	expect(41, "")
	m.Troubled = port(rule.NoAnswer, 28, 45)
	expect(50, "tcp://10.9.0.100:80 web: on d1, new connections to tcp://10.9.0.100:80 fail since 40s")
}

func TestRecordNamesALimitedNumberOfServices(t *testing.T) {
	var services []string
	for port := range 2 * maxDown {
		services = append(services, fmt.Sprintf(`{service: "tcp://10.9.0.100:%d", %s}`, port+1, failingServers))
	}
	p, _ := proving(t, bereft{}, "{services: ["+strings.Join(services, ", ")+"]}")
	for seconds := range 2 {
		if down := proofAfter(p, time.Now(), seconds).Down; len(down) != maxDown+1 {
			t.Errorf("look %d has %d failures", seconds, len(down))
		}
	}
}

// reporting is a director whose report a test writes.
type reporting struct {
	healthy
	own *api.NodeStatus
}

func (r reporting) Report(own *api.NodeStatus, _ cluster.State) bool {
	own.VIPs = r.own.VIPs
	own.VIPCount = len(own.VIPs)
	own.Faults = slices.Clone(r.own.Faults)
	return !slices.ContainsFunc(own.Faults, func(f api.Fault) bool { return f.Blocks })
}

func TestNotesAndNewVIPsStayOutOfTheRecord(t *testing.T) {
	attaching := reply.Fault(fault.Attaching, "attaching")
	attaching.Blocks = true
	one, two := []netip.Addr{webPort.Addr()}, []netip.Addr{webPort.Addr(), webPort.Addr().Next()}
	for name, c := range map[string]struct {
		own  api.NodeStatus
		want string
	}{
		"a closed port":     {api.NodeStatus{VIPs: one, Faults: []api.Fault{reply.Fault(fault.VIPPortsClosed, "closed")}}, ""},
		"a new VIP":         {api.NodeStatus{VIPs: two, Faults: []api.Fault{attaching}}, ""},
		"a VIP that is due": {api.NodeStatus{VIPs: one, Faults: []api.Fault{attaching}}, "on d1, attaching"},
	} {
		own, began := api.NodeStatus{VIPs: one}, time.Now()
		p, _ := proving(t, reporting{own: &own}, `{vips: [10.9.0.100], services: []}`)
		proofAfter(p, began, 0)
		own = c.own
		if got := recorded(proofAfter(p, began, 1), began); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
