package linearizability

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

const (
	gateway  = "10.9.0.254"
	segment  = "lan"
	diskSize = 16 << 20
	patience = 2 * time.Minute // for anything that must happen
)

// A node is a director with the default timings.
type node struct {
	t                                      *testing.T
	network                                lab.Network
	name, host, address, config, disk, log string
	api                                    *apiclient.Client
	agent                                  *lab.Process // nil: the test expects it to be down
}

// A setup is a kind of cluster, and what happens to it.
type setup struct {
	pair, changesAlone bool
	faults             []fault
}

type cluster struct {
	setup
	t     *testing.T
	nodes []*node
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startCluster starts three agents or a pair, which write their logs to the directory logs.
func startCluster(t *testing.T, logs string, s setup) *cluster {
	c := &cluster{t: t, setup: s}
	size, settings := 3, "join: [10.9.0.1, 10.9.0.2, 10.9.0.3], expect: 3}"
	if s.pair {
		size, settings = 2, "join: [10.9.0.1, 10.9.0.2], pair: true}\nvip: {interface: eth0}"
	}
	if s.changesAlone {
		settings = "changes_alone: after-stop, " + settings
	}
	settings = "secret_file: none, " + settings
	network := lab.New(t, segment)
	addHost := func(name, address string) string {
		host := network.Prefix + name
		network.AddHost(host)
		network.Link(segment, host, "eth0", nil, address+"/24")
		return host
	}
	addHost("gateway", gateway)
	for i := 1; i <= size; i++ {
		name, dir := fmt.Sprint("d", i), t.TempDir()
		socket := filepath.Join(dir, "api")
		n := &node{
			t: t, network: network, name: name, address: fmt.Sprint("10.9.0.", i), config: filepath.Join(dir, "config.yaml"), disk: t.TempDir(),
			log: filepath.Join(logs, name+".log"), api: apiclient.NewClient("unix://" + socket),
		}
		n.host = addHost(name, n.address)
		n.route(netlink.RouteAdd, &netlink.Route{Gw: net.ParseIP(gateway)})
		must(t, syscall.Mount("disk", n.disk, "tmpfs", 0, fmt.Sprint("size=", diskSize)))
		t.Cleanup(func() { must(t, syscall.Unmount(n.disk, syscall.MNT_DETACH)) })
		must(t, os.WriteFile(n.config, fmt.Appendf(nil, `node: %s
data_dir: %q
cluster: {name: lb, address: %s, %s
api: {socket: %q}
`, name, filepath.Join(n.disk, "data"), n.address, settings, socket), 0o600))
		n.start()
		c.nodes = append(c.nodes, n)
	}
	return c
}

func (n *node) start() {
	n.agent = n.network.Start(n.host, exec.Command(os.Getenv("IPVS_HA_BIN"), "agent", "--config", n.config), n.log)
}

// route adds or deletes a route.
func (n *node) route(change func(*netlink.Route) error, route *netlink.Route) {
	n.t.Helper()
	must(n.t, lab.Enter(n.host, func() error { return change(route) }))
}

// changePort changes the node's port on the switch.
func (n *node) changePort(change func(netlink.Link) error) {
	n.t.Helper()
	n.network.Change(n.network.Switch(), lab.Port(n.host, "eth0"), change)
}

func (n *node) signal(s syscall.Signal) {
	n.t.Helper()
	must(n.t, n.agent.Process.Signal(s))
}

// awaitExit waits for the agent to end with that status; -1 stands for a signal.
func (n *node) awaitExit(status int) {
	n.t.Helper()
	select {
	case <-n.agent.Done:
	case <-time.After(patience):
		n.t.Fatalf("%s does not exit", n.name)
	}
	if got := n.agent.ProcessState; got.ExitCode() != status {
		n.t.Fatalf("%s: %v, want status %d", n.name, got, status)
	}
	n.agent = nil
}

func (n *node) hasSnapshot() bool {
	found, err := filepath.Glob(filepath.Join(n.disk, "data", "snapshots", "*[0-9]")) // not *.tmp
	must(n.t, err)
	return len(found) > 0
}

// paired reports whether n has recorded the other half of its pair.
func (n *node) paired() bool {
	var record struct{ Peer struct{ ID string } }
	text, err := os.ReadFile(filepath.Join(n.disk, "data", "node.json"))
	return err == nil && json.Unmarshal(text, &record) == nil && record.Peer.ID != ""
}

// sees reports whether n answers, and lists other as a member that satisfies is.
func (n *node) sees(other *node, is func(api.Member) bool) bool {
	ctx, cancel := context.WithTimeout(n.t.Context(), requestTimeout)
	defer cancel()
	members, err := n.api.Members(ctx)
	return err == nil && slices.ContainsFunc(members, func(m api.Member) bool { return m.Name == other.name && is(m) })
}

func leading(m api.Member) bool     { return m.Leader }
func voting(m api.Member) bool      { return m.Voter && m.Reachable }
func unreachable(m api.Member) bool { return !m.Reachable }

// await polls until the condition holds. No agent may end by itself in the meantime.
func (c *cluster) await(what string, holds func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(patience); !holds(); time.Sleep(100 * time.Millisecond) {
		for _, n := range c.nodes {
			if n.agent != nil && n.agent.Ended() {
				c.t.Fatalf("%s has ended: %v", n.name, n.agent.ProcessState)
			}
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("waited %v for %s", patience, what)
		}
	}
}

// roles waits until the cluster is whole, and returns the leader and its followers. In a pair, b is nil.
func (c *cluster) roles() (leader, a, b *node) {
	c.t.Helper()
	c.await("a leader with all its followers", func() bool {
		for i := range c.nodes {
			if c.pair {
				if leader, a = c.nodes[i], c.nodes[1-i]; a.sees(leader, leading) && leader.sees(a, voting) && leader.paired() && a.paired() {
					return true
				}
				continue
			}
			leader, a, b = c.nodes[i], c.nodes[(i+1)%3], c.nodes[(i+2)%3]
			if a.sees(leader, leading) && b.sees(leader, leading) && leader.sees(a, voting) && leader.sees(b, voting) {
				return true
			}
		}
		return false
	})
	return leader, a, b
}
