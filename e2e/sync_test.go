package e2e_test

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// syncTable has a short timeout, so that a forgotten connection is noticed within a minute.
const syncTable = `
timeouts: {tcp: 20s}
services:
  - service: tcp://10.9.0.100:80
    scheduler: rr
    destinations: [{address: "10.9.0.21:80"}, {address: "10.9.0.22:80"}]
  - service: tcp://10.9.0.101:80
    scheduler: rr
    persistence: {timeout: 5m}
    destinations: [{address: "10.9.0.21:80"}, {address: "10.9.0.22:80"}]
`

// TestConnectionSync checks the sync behaviour that depends on the net.ipv4.vs sysctls that the
// agent sets. It also checks that the agent detects another cluster with the same sync id.
func TestConnectionSync(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	t.Parallel()
	c := newLab(t, threeNodes, owning(syncTable), withProfile("wan"))
	for _, last := range []string{"21", "22"} {
		c.realServer("r"+last, "10.9.0."+last, "10.9.0.100", "10.9.0.101")
	}
	client := c.prefix + "c2"
	c.host(client, "10.9.0.51")
	c.start()
	owner := c.owner()

	t.Run("weight 0 drains a persistent service", func(t *testing.T) {
		const service = "10.9.0.101:80"
		old := c.open(client, service)
		drained := owner.connections()[old.From.String()].destination
		if next := c.open(client, service); owner.connections()[next.From.String()].destination != drained {
			t.Fatal("the service is not persistent")
		}
		owner.mustHA("destination", "set", "tcp://"+service, drained, "--weight", "0")
		for range 3 {
			if next := c.open(client, service); owner.connections()[next.From.String()].destination == drained {
				t.Errorf("a new connection went to %s, which has weight 0", drained)
			}
		}
		if err := old.Ping(patience); err != nil {
			t.Errorf("the old connection did not survive: %v", err)
		}
	})

	c.sendAsMaster(client, 141) // master of another cluster; detected while the next part runs

	t.Run("standbys know slow connections", func(t *testing.T) {
		alone := c.others(owner)[0] // without its agent, this kernel depends on the sysctls alone
		c.strike(kill9, alone)
		defer c.awaitWarm(alone)
		defer c.heal(kill9, alone)
		c.checkSlow(t, client, owner)
	})

	t.Run("another cluster has the same sync id", func(t *testing.T) {
		c.await("word of the other master", func() error {
			if now := c.owner(); now != nil { // on a busy machine the role may have moved
				owner = now
			}
			s, err := owner.sees(owner)
			if err == nil && !strings.Contains(fmt.Sprint(s.Faults), "10.9.0.51 is sending sync messages with this cluster's sync id, 141") {
				err = fmt.Errorf("%+v", s.Faults)
			}
			return err
		})
		for _, standby := range c.others(owner) {
			if s, err := standby.sees(standby); err != nil || len(s.Errors) > 0 {
				t.Errorf("%s says %+v, error %v", standby.name, s.Errors, err)
			}
		}
		c.await("standbys that drop the messages of the other master", func() error {
			for _, standby := range c.others(c.owner()) {
				out := c.run("ip", "netns", "exec", standby.ns, "sh", "-c", "nft list table inet ipvs-ha-sync 2>&1 || true")
				if !strings.Contains(out, "counter packets") || strings.Contains(out, "counter packets 0 ") {
					return fmt.Errorf("%s: %s", standby.name, out)
				}
			}
			return nil
		})
	})
}

// checkSlow fails the test if a standby forgets one of six connections in a minute. Each gets a
// packet every 4 s. checkSlow returns the connections.
func (l *lab) checkSlow(t *testing.T, client string, owner *node) []session {
	const (
		rest    = 4 * time.Second
		lasts   = time.Minute
		settled = 5 * time.Second // the kernel buffers an update for up to 3 s
	)
	slow := make([]session, 6)
	for i := range slow {
		slow[i] = l.open(client, "10.9.0.100:80")
	}
	for began := time.Now(); time.Since(began) < lasts; {
		for _, conn := range slow {
			must(t, conn.Ping(patience))
		}
		for end := time.Now().Add(rest); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
			if time.Since(began) < settled {
				continue
			}
			for _, standby := range l.others(owner) {
				known := standby.connections()
				unknown := slices.DeleteFunc(slices.Clone(slow), func(conn session) bool { return known[conn.From.String()].state == "ESTABLISHED" })
				if len(unknown) > 0 {
					t.Fatalf("after %v %s knows %d of %d connections", time.Since(began).Round(time.Second), standby.name, len(slow)-len(unknown), len(slow))
				}
			}
		}
	}
	return slow
}

// sendAsMaster makes a host send empty sync messages until the test ends.
func (l *lab) sendAsMaster(ns string, id byte) {
	l.t.Helper()
	l.run("ip", "-n", ns, "route", "add", "224.0.0.0/4", "dev", "eth0")
	conn := netlab.Open(l.net(), ns, func() (net.Conn, error) { return net.Dial("udp", "224.0.0.81:8848") })
	go func() {
		for err := error(nil); err == nil; time.Sleep(time.Second) {
			_, err = conn.Write([]byte{0, id, 0, 8, 0, 1, 0, 0})
		}
	}()
}

// open returns a connection from a host that has received an answer.
func (l *lab) open(ns, to string) session {
	l.t.Helper()
	conn, err := connect(ns, netip.MustParseAddrPort(to))
	if err == nil {
		l.t.Cleanup(conn.Close)
		err = conn.Ping(patience)
	}
	if err != nil {
		l.logs()
		l.t.Fatalf("connect to %s: %v", to, err)
	}
	return conn
}

// known is an entry of a kernel's connection table.
type known struct{ state, destination string }

// connections returns the connections that the node's kernel knows, by the client's address and
// port.
func (n *node) connections() map[string]known {
	n.lab.t.Helper()
	list := map[string]known{}
	for _, f := range n.listed() {
		if f[2] != "NONE" && f[2] != "ASSURED" { // these states mark persistence templates
			list[f[3]] = known{state: f[2], destination: f[5]}
		}
	}
	return list
}
