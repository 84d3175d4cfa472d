package conns

import (
	"context"
	"io"
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const lastPortServer = "10.1.0.1:65535"

// onKernel makes the test run on a kernel that ignores all templates with the server's port 65535, or on an older one.
func onKernel(t *testing.T, portAlone bool) {
	before := portAloneAbandons
	t.Cleanup(func() { portAloneAbandons = before })
	portAloneAbandons = portAlone
}

func TestAbandoned(t *testing.T) {
	at := netip.MustParseAddrPort
	table := ipvs.TableOf(
		service("tcp://192.0.2.1:80", lastPortServer, ipvs.Masq, 300), service("tcp://192.0.2.1:81", serverA, ipvs.Masq, 300),
		service("tcp://192.0.2.2:0", lastPortServer, ipvs.Masq, 300), service("fwmark://7", lastPortServer, ipvs.Masq, 300),
	)

	for _, c := range []struct {
		name            string
		protocol        ipvs.Protocol
		virtual, server string
		older, newer    bool
	}{
		{"in use", ipvs.TCP, "192.0.2.1:81", serverA, false, false},
		{"both ports", ipvs.TCP, "192.0.2.1:65535", lastPortServer, true, true},
		{"the server's port", ipvs.TCP, "192.0.2.1:81", lastPortServer, true, true},
		{"a server that has the port", ipvs.TCP, "192.0.2.1:80", lastPortServer, false, true},
		{"its neighbour", ipvs.TCP, "192.0.2.1:80", "10.1.0.2:65535", true, true},
		{"all ports", ipvs.TCP, "192.0.2.2:0", lastPortServer, true, true},
		{"a mark", 0, "0.0.0.7:0", lastPortServer, true, true},
		{"a mark in use", 0, "0.0.0.7:0", "10.1.0.1:0", false, false},
	} {
		for portAlone, want := range map[bool]bool{false: c.older, true: c.newer} {
			onKernel(t, portAlone)
			if got := Abandoned(table, c.protocol, at(c.virtual), at(c.server)); got != want {
				t.Errorf("%s, on a newer kernel %t: %t, want %t", c.name, portAlone, got, want)
			}
		}
	}
}

// TestRoundsIgnoreAbandoned: whichever kernel has one, and wherever it is in the list, the standby gets no record.
func TestRoundsIgnoreAbandoned(t *testing.T) {
	onKernel(t, false)
	table := ipvs.TableOf(service("tcp://192.0.2.1:80", serverB, ipvs.DRoute, 300))
	right, abandoned := template(1, serverB), template(1, lastPortServer)

	for name, c := range map[string]struct{ active, own fixed }{
		"first on the owner":   {fixed{abandoned, right}, fixed{right}},
		"last on the owner":    {fixed{right, abandoned}, fixed{right}},
		"first on the standby": {fixed{right}, fixed{abandoned, right}},
		"last on the standby":  {fixed{right}, fixed{right, abandoned}},
		"alone on the standby": {nil, fixed{abandoned}},
		"for an empty standby": {fixed{abandoned}, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			daemon := newKernel(t)
			f := &Follower{
				Fetch: func(ctx context.Context, _ string) (io.ReadCloser, error) { return stream(ctx, c.active), nil },
				Table: c.own, Empty: func() bool { return len(c.own) == 0 },
				Open:     func(ipvs.Daemon) (Daemon, error) { return daemon, nil },
				Services: func() (written, effective ipvs.Table) { return table, table },
			}
			for range staleAfter {
				if s := f.Round(t.Context(), Target{"d1", backup}); daemon.sent > 0 || s.Proven != s.Began || s.Outdated > 0 || s.Failure != nil {
					t.Fatalf("%s: %d messages, %+v", name, daemon.sent, s)
				}
			}
		})
	}
}

// TestRenewerIgnoresAbandoned: a copy of a connection keeps a template only if that is in use.
func TestRenewerIgnoresAbandoned(t *testing.T) {
	table := ipvs.TableOf(service("tcp://192.0.2.1:80", lastPortServer, ipvs.DRoute, 300))
	expiring := with(template(1, lastPortServer), func(c *Connection) { c.Left = 5 })

	for portAlone, want := range map[bool]int{false: 1, true: 0} {
		onKernel(t, portAlone)
		k := newKernel(t, expiring, tcp(1, lastPortServer))
		r := &Renewer{
			Table: k, Services: func() ipvs.Table { return table }, Open: func(ipvs.Daemon) (Daemon, error) { return k, nil },
			Backup: func(context.Context) (ipvs.Daemon, error) { return backup, nil },
			Sites:  func() func(*Connection) Site { return func(*Connection) Site { return Here } },
		}
		if _, _, err := r.Renew(t.Context()); err != nil || k.sent != want {
			t.Errorf("on a newer kernel %t: %d messages, want %d; %v", portAlone, k.sent, want, err)
		}
	}
}
