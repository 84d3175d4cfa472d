package e2e_test

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// The check has its own port, so that the servers can fail it while they serve. It has the default timings.
const commonTable = `
checks: {ready: {tcp: {}, port: 90}}
services:
  - {service: "tcp://10.9.0.100:80", scheduler: rr, checks: [ready], persistence: {timeout: 1h}, destinations: [10.9.0.21, 10.9.0.22, 10.9.0.23]}
  - {service: "udp://10.9.0.100:80", scheduler: rr, checks: [ready], destinations: [10.9.0.21, 10.9.0.22, 10.9.0.23]}
`

var commonService = netip.MustParseAddrPort(pairVIP + ":80")

// A commonSite is a pair with the servers of commonTable, and six clients that have a session and a flow each.
type commonSite struct {
	*lab
	ready   []*backend
	clients []string
	// sessions has a TCP session for each client, and flows a UDP flow. They end if they reach another server.
	sessions, flows []session
}

func startCommonSite(t *testing.T, table string) *commonSite {
	t.Helper()
	s := &commonSite{lab: newLab(t, aPair, owning(table), withProfile("wan"), checkedServers(pairVIP))}
	for _, server := range s.servers {
		s.ready = append(s.ready, s.serveOn(server.ns, "90"))
		udp := &netlab.Server{Host: server.ns}
		must(t, udp.Listen("udp", commonService.String()))
		t.Cleanup(udp.Close)
	}
	s.start()
	s.awaitPassed(s.owner(), commonService, len(s.servers))

	for i := range 6 {
		ns := fmt.Sprint(s.prefix, "p", i)
		s.host(ns, fmt.Sprint("10.9.0.", 60+i))
		s.clients = append(s.clients, ns)
		s.sessions = append(s.sessions, s.open(ns, false))
		s.flows = append(s.flows, s.open(ns, true))
	}
	return s
}

func (s *commonSite) open(ns string, udp bool) session {
	s.t.Helper()
	c := &netlab.Conn{To: commonService, UDP: udp, Pinned: true}
	must(s.t, c.Open(ns))
	s.t.Cleanup(c.Close)
	must(s.t, c.Ping(deadAfter))
	return c
}

// nobodyMoves uses all sessions and flows for that long, and lets each client connect again and again.
func (s *commonSite) nobodyMoves(when string, lasting time.Duration) {
	s.t.Helper()
	for end := time.Now().Add(lasting); time.Now().Before(end); time.Sleep(min(200*time.Millisecond, time.Until(end))) {
		s.survive(when, slices.Concat(s.sessions, s.flows))
		for i, ns := range s.clients {
			again := s.open(ns, false)
			again.Close()
			if got, want := again.Far().Server, s.sessions[i].Far().Server; got != want {
				s.fail("%s: a persistent client has moved from %s to %s", when, want, got)
			}
		}
	}
}

// TestCommonFailures: no client notices when all servers fail their check for a while, or only the directors lose them.
func TestCommonFailures(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign, testenv.Full)
	for _, clients := range []ipvs.PersistentClients{ipvs.ClientsMove, ipvs.ClientsStay} {
		t.Run(string(clients), func(t *testing.T) {
			s := startCommonSite(t, commonTable+"persistent_clients: "+string(clients))
			for i := range 20 {
				length := []time.Duration{1200, 2000, 4000, 6000, 3100}[i%5] * time.Millisecond
				mend := s.failAll(i%2 == 1)
				s.nobodyMoves(fmt.Sprintf("in failure %d of %s", i, length), length)
				mend()
				s.nobodyMoves(fmt.Sprintf("after failure %d of %s", i, length), 6500*time.Millisecond)
			}

			owner := s.owner()
			struck := time.Now()
			s.ready[0].kill()
			s.await("the end of the failed server", func() error {
				got := owner.weights(s.vip)
				return unless(strings.Count(got, "1") == 4, "%s", got)
			})
			t.Logf("one failed server has left after %s", time.Since(struck))
		})
	}
}

// failAll makes all checks fail, by refusals or by silence.
func (s *commonSite) failAll(silently bool) (mend func()) {
	if silently {
		return s.drop("tcp dport 90")
	}

	for _, port := range s.ready {
		port.kill()
	}
	return func() {
		for _, port := range s.ready {
			port.start()
		}
	}
}

func TestClientsOfADeadHostAreTold(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign, testenv.Full)
	s := startCommonSite(t, commonTable)
	owner, dead := s.owner(), s.servers[0]
	var orphans, others []session
	client := ""
	for i, c := range s.sessions {
		if c.Far().Server == dead.ns {
			orphans, client = append(orphans, c), fmt.Sprint("10.9.0.", 60+i)
		} else {
			others = append(others, c)
		}
	}

	dead.silence()
	s.awaitWeights("0 1 1 1 1", owner)
	if out, _ := owner.ha("why", client, "tcp://"+commonService.String()); !strings.Contains(out, "answered no probe at all for 30s") {
		t.Fatalf("why does not say when the connections end:\n%s", out)
	}

	s.awaitWithin(patience+30*time.Second, "the removal", func() error {
		got := owner.weights(s.vip)
		return unless(got == "1 1 1 1", "%s", got)
	})
	_, why := netlab.Lost(orphans, deadAfter)
	if err := errors.Join(why...); len(why) != 2 || errors.Is(err, netlab.ErrNoAnswer) {
		t.Errorf("want a reset for both sessions of the dead host, got: %v", err)
	}
	s.survive("the removal", others)

	dead.speak()
	s.awaitWeights("1 1 1 1 1 1", s.nodes...)
}
