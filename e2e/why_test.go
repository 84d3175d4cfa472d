package e2e_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// brokenTable has a service for each situation of TestWhy. It has no checks, so the kernel keeps the
// connections of deleted servers.
const brokenTable = `
services:
  - service: tcp://10.9.0.100:80
    persistence: {timeout: 5m}
    destinations: [{address: "10.9.0.21:80"}]
  - service: tcp://10.9.0.101:80
    destinations: [{address: "10.9.0.21:80", weight: 0}]
  - service: tcp://10.9.0.102:80
    destinations: [{address: "10.9.0.21:80", upper: 1}]
  - service: tcp://10.9.0.103:80
    destinations: [{address: "10.9.0.12:80"}]
  - service: tcp://10.9.0.104:80
    destinations: [{address: "10.9.0.21:80", forward: masq}]
  - service: tcp://10.9.0.106:80,443
    destinations: [{address: 10.9.0.21}]
  - service: tcp://10.9.0.105:80
    destinations: [{address: "10.9.0.21:80"}]
`

// TestWhy asks why a client is not served, in seven situations. It asks a witness, which passes the
// question on to the active director. The host of the witness is a real server and a client too.
func TestWhy(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	t.Parallel()
	l := newLab(t, named("d1", "w1"), twoVoters, slowly, withVIPs)
	director, witness := l.nodes[0], l.nodes[1]
	l.net().Sysctl(director.ns, "net.ipv4.ip_forward=1")
	l.realServer("r1", "10.9.0.21", "10.9.0.100", "10.9.0.102", "10.9.0.106")
	l.realServer("r2", "10.9.0.22", "10.9.0.100")
	l.net().Address(witness.ns, "lo", "10.9.0.103/32") // without the sysctls that hide it
	client := l.prefix + "c"
	l.host(client, "10.9.0.51")
	l.run("ip", "-n", client, "route", "add", "blackhole", "10.9.0.105")
	l.startAll()

	apply := func(table string) { l.applyOn(nil, table, "--force") } // the witness answers for a VIP

	connection := func(ns, vip string) session { // stays open until the test ends
		t.Helper()
		conn, err := connect(ns, netip.AddrPortFrom(netip.MustParseAddr(vip), 80))
		must(t, err)
		t.Cleanup(conn.Close)
		return conn
	}
	served := func() {
		t.Helper()
		l.await("answer", func() error { return connection(client, "10.9.0.100").Ping(patience) })
	}
	// explained waits until the only cause is want. An empty one means that the service works.
	explained := func(situation, vip string, want api.CauseCode) {
		t.Helper()
		l.await(fmt.Sprintf("cause %q: %s", want, situation), func() error {
			out, code := witness.ha("why", "10.9.0.51", "tcp://"+vip+":80", "-o", "json")
			if code != 0 {
				return errors.New(out)
			}
			var why api.Why
			if err := json.Unmarshal([]byte(out), &why); err != nil {
				return err
			}
			if why.Node == director.name && why.Missing == "" && len(why.Services) == 1 {
				switch causes := why.Services[0].Causes; {
				case len(causes) == 0 && want == "", len(causes) == 1 && causes[0].Code == want:
					return nil
				}
			}
			return errors.New(out)
		})
	}

	apply(brokenTable)
	served()
	explained("it works", "10.9.0.100", "")
	apply(strings.Replace(brokenTable, "10.9.0.21", "10.9.0.22", 1))
	served() // by the other server, although persistence had assigned the client to the deleted one
	explained("a deleted server has left no connection and no template", "10.9.0.100", "")
	must(t, connection(client, "10.9.0.106").Ping(patience))
	explained("a port list works", "10.9.0.106", "")
	explained("weight 0", "10.9.0.101", api.CauseWeight)
	connection(witness.ns, "10.9.0.102")
	explained("full server", "10.9.0.102", api.CauseFull)
	explained("real server that answers ARP", "10.9.0.103", api.CauseAddress)
	connection(client, "10.9.0.104")
	explained("real server behind NAT without a route back", "10.9.0.104", api.CauseNoAnswer)
	explained("packets that do not arrive", "10.9.0.105", api.CauseNoPacket)
}
