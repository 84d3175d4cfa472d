package status

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/history"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
)

var webPort = netip.MustParseAddrPort("10.9.0.100:80")

type fakeMeasurer struct{ handshakes.Group }

func (m *fakeMeasurer) Of(string) handshakes.Group { return m.Group }
func (*fakeMeasurer) Explained(map[string]bool)    {}

func (m *fakeMeasurer) Measurement() (*api.Measurement, map[string]handshakes.Group) {
	return nil, map[string]handshakes.Group{api.DefaultGroup: m.Group}
}

func TestMeasuredOutageHasTheTimesOfItsClients(t *testing.T) {
	p, _ := proving(t, healthy{}, `{vips: [10.9.0.100], services: []}`)
	m, began := &fakeMeasurer{}, time.Now()
	p.Clients = m
	at := func(seconds int) time.Time { return began.Add(time.Duration(seconds) * time.Second) }
	look := func(seconds int) history.Proof {
		return p.Look([]string{api.DefaultGroup}, at(seconds)).Proofs[api.DefaultGroup]
	}
	failing := func(since, last int) []handshakes.Port {
		return []handshakes.Port{{Address: webPort, Verdict: rule.Verdict{State: rule.NoAnswer, Since: at(since), Last: at(last)}}}
	}
	look(0)

	m.Troubled = failing(5, 16)
	if proof := look(20); len(proof.Lacks) != 1 || !proof.Until.Equal(at(5)) || proof.Estimate {
		t.Errorf("at its start: %+v", proof)
	}
	m.Group = handshakes.Group{Ending: rule.Ending{At: at(21)}}
	if proof := look(23); len(proof.Lacks)+len(proof.Doubts) > 0 || !proof.Since.Equal(at(21)) {
		t.Errorf("at its end: %+v", proof)
	}

	m.Troubled = failing(30, 50)
	if proof := look(600); !proof.Estimate {
		t.Errorf("long after the last client: %+v", proof)
	}
	m.Group = handshakes.Group{Ending: rule.Ending{At: at(50), Lapsed: at(650)}}
	if proof := look(651); len(proof.Lacks) > 0 || len(proof.Doubts) != 1 || !proof.Since.Equal(at(50)) || !proof.Until.Equal(at(50)) {
		t.Errorf("when it lapses: %+v", proof)
	}
}

func TestFirstClientDoesNotProlongAnOutageWithAKnownCause(t *testing.T) {
	now := time.Now()
	looked := now.Add(-time.Second)
	ending := rule.Ending{Failed: now.Add(-5 * time.Second), At: now.Add(-time.Second / 10)}
	for other, want := range map[clients.Kind]time.Time{clients.Measured: ending.At, clients.Program: looked} {
		g := groupProof{now: looked}
		g.endMeasured([]clients.Cause{{Kind: clients.Measured, Outage: true}, {Kind: other, Outage: true}})
		g.now = now
		g.clients.Ending = ending
		if g.endMeasured(nil); !g.Since.Equal(want) {
			t.Errorf("with the cause %v, service has returned %s ago, want %s", other, now.Sub(g.Since), now.Sub(want))
		}
	}
}

func TestOnlyNewerRepliesOverruleAGuess(t *testing.T) {
	now := time.Now()
	ago := func(seconds int) time.Time { return now.Add(-time.Duration(seconds) * time.Second) }
	dead := track.Proof{Failure: "dead", Program: "p", Until: ago(20), PortUnknown: true}
	closed := track.Proof{Failure: "dead", Program: "p", Until: ago(20)}

	for name, c := range map[string]struct {
		guess   guesses
		proof   track.Proof
		replied int
		want    [2]bool
	}{
		"after the guess":            {guesses{found: ago(60)}, track.Proof{}, 30, [2]bool{true, true}},
		"before it":                  {guesses{found: ago(60)}, track.Proof{}, 61, [2]bool{}},
		"long ago":                   {guesses{found: ago(3600)}, track.Proof{}, 1800, [2]bool{}},
		"before a silence":           {guesses{found: ago(60), cutOff: true}, track.Proof{}, 30, [2]bool{}},
		"before the program's death": {guesses{}, dead, 21, [2]bool{}},
		"after it":                   {guesses{}, dead, 5, [2]bool{true, true}},
		"from another program":       {guesses{}, closed, 5, [2]bool{true, false}},
	} {
		p, m := &Prover{}, handshakes.Group{ProgramReplied: ago(c.replied)}
		p.guessed.Store("a", c.guess)
		if s := p.vouch(api.Signs{Group: "a"}, m, []track.Proof{c.proof}, now); [2]bool{s.Replies, s.ProgramReplies} != c.want {
			t.Errorf("%s: %+v", name, s)
		}
	}
}

func TestPortWithLongSessionsStillHasClients(t *testing.T) {
	now := time.Now()
	failing := []handshakes.Port{{Verdict: rule.Verdict{State: rule.NoAnswer, Since: now.Add(-time.Minute)}}}
	for age, want := range map[time.Duration]bool{time.Hour: true, 48 * time.Hour: false} {
		m := handshakes.Group{Troubled: failing, Served: now.Add(-age), Untouched: now.Add(-age)}
		if s := new(Prover).vouch(api.Signs{Group: "a"}, m, nil, now); s.ServesPort != want {
			t.Errorf("%v after its last handshake: %+v", age, s)
		}
	}
}

func TestPortThatRecoversDuringALookSparesItsGroup(t *testing.T) {
	p, _ := proving(t, healthy{}, `{vips: [10.9.0.100], services: []}`)
	m, began := &fakeMeasurer{}, time.Now()
	p.Clients = m
	failing := []handshakes.Port{{Address: webPort, Verdict: rule.Verdict{State: rule.NoAnswer, Since: began.Add(-time.Minute), Last: began}}}
	m.Served = began

	// This call waits for the Watcher's lock, and so for its next verdicts.
	p.UsedPorts = func() ([]netip.AddrPort, bool) {
		m.Troubled = nil
		return nil, true
	}

	m.Troubled = failing
	if proof := proofAfter(p, began, 0); len(proof.Lacks) > 0 || len(proof.Down) != 1 {
		t.Errorf("the record gets %q, want only the port", recorded(proof, began))
	}

	m.Troubled = failing
	own := api.NodeStatus{Serving: &api.Serving{}}
	if p.Report(&own); len(own.Signs) != 1 || !own.Signs[0].ServesPort {
		t.Errorf("status gets the signs %+v, want that another port serves", own.Signs)
	}
}

func TestStatusTellsOfMeasuredPorts(t *testing.T) {
	measured := func(state string, more ...api.Fault) view {
		v := cast("d1", "d2", "d3")
		v.vips = 1
		port := api.Port{Address: webPort, Group: api.DefaultGroup, State: state, Cause: "12 failed"}
		v.nodes[0].Measurement = &api.Measurement{Ports: []api.Port{port}}
		v.nodes[0].VIPCount = 1
		v.nodes[0].Faults = append(more, reply.Lasting(clients.PortFault(port), time.Now(), true))
		return v
	}
	firewall := api.Fault{Code: string(fault.VIPPortsClosed), Severity: api.Note, Address: webPort.Addr(), Message: "rule 7 drops", Remedy: "remove it"}
	closed := func(stays bool) view {
		v := cast("d1", "d2", "d3")
		v.vips = 1
		v.nodes[0].VIPCount = 1
		v.nodes[0].Signs = []api.Signs{{Group: api.DefaultGroup, ClosedPort: "p no longer listens", StaysClosed: stays}}
		return v
	}

	for want, v := range map[string]view{
		"NOBODY SERVES: on d1, tcp://10.9.0.100:80: 12 failed; if no other fault names the cause": measured(api.ClientsNotServed),
		"NOBODY SERVES: on d1, tcp://10.9.0.100:80: 12 failed: rule 7 drops; remove it":           measured(api.ClientsNotServed, firewall),
		"attention: d1: tcp://10.9.0.100:80: 12 failed; if no other fault names the cause":        measured(api.ClientsPartly),
		"note: d1: tcp://10.9.0.100:80: 12 failed; unless these are long polls":                   measured(api.PortNoReplies),
		"NOBODY SERVES: on d1, p no longer listens; restart the program":                          closed(true),
		"lb: on d1, p no longer listens":                                                          closed(false),
	} {
		if got := told(v, 0); !strings.Contains(got, want) {
			t.Errorf("got %s\nwant %s", got, want)
		}
	}
}
