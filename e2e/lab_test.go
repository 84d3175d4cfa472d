// Package e2e_test runs whole clusters on a real kernel with IPVS. Each agent is a process in its
// own network namespace.
//
// A test builds its hosts with newLab, whose options are listed in options_test.go.
package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// patience is how long a test waits for an expected state. An emulated kernel may be many times
// slower than a real machine.
const patience = time.Minute

func TestMain(m *testing.M) {
	if testenv.Offered(testenv.Netns) && os.Getenv("IPVS_HA_BIN") == "" {
		fmt.Println("IPVS_HA_BIN does not name the ipvs-ha binary")
		os.Exit(1)
	}
	// Go asks once whether there is IPv6, in the namespace of the first listener. A lab's may not have it yet.
	if first, err := net.Listen("tcp", ":0"); err == nil {
		first.Close()
	}
	code := m.Run()
	results.print(os.Stdout)
	os.Exit(code)
}

// lab is a switch with hosts. Its names are short and unique, so that several labs can run at the
// same time.
type lab struct {
	t      testing.TB
	dir    string
	bridge string // the main segment of the switch
	prefix string
	nodes  []*node
	probe  *probe // nil = not watched
	probe6 *probe // for an IPv6 VIP; nil = not watched

	vipOnly bool // the directors have VIPs but no services, and need no ip_vs

	formation  formation   // empty for named nodes
	names      []string    // of the nodes that newLab creates
	table      string      // that start applies
	vips       []string    // if not nil, start applies a table with only these
	keepalived *keepalived // nil = the directors run ipvs-ha
	router     string      // of the options anycast and inCloud
	client     string      // the host that comes with the real servers of an option
	inCloud    bool
	opened     int // connections of openNext so far; they use the services in turn

	// The state of the options. It is zero in a lab without the option.
	gatewayHosts
	groupState
	natHosts
	warmState
	checkedHosts
	overloadState
	anycastNetwork
}

// newLab builds the hosts for the options, and starts no agent.
func newLab(t testing.TB, options ...option) *lab {
	t.Helper()
	testenv.Need(t, testenv.Netns)
	features, err := plan(options...)
	must(t, err)
	l := &lab{t: t, dir: t.TempDir(), bridge: "lan", prefix: netlab.New(t, "lan").Prefix, vipOnly: native, table: "services: []\n"}
	for dir := l.dir; dir != os.TempDir(); dir = filepath.Dir(dir) {
		if err := os.Chmod(dir, 0o777); err != nil { // agents may run without root
			t.Fatal(err)
		}
	}
	for _, f := range features {
		f.build(l)
	}
	return l
}

// addNodes puts the nodes of the formation on the bridge.
func (l *lab) addNodes() {
	l.t.Helper()
	for i, name := range l.names {
		l.nodes = append(l.nodes, l.addNode(name, fmt.Sprintf("10.9.0.%d", 11+i)))
	}
}

// net returns the lab's network for the test or subtest that runs now.
func (l *lab) net() netlab.Network { return netlab.Network{T: l.t, Prefix: l.prefix} }

// addNode creates a host for a node, but does not start the node.
func (l *lab) addNode(name, address string) *node {
	l.t.Helper()
	l.host(l.prefix+name, address)
	return l.newNode(name, address, l.prefix+name)
}

// newNode returns a node on the host ns, which may have other nodes.
func (l *lab) newNode(name, address, ns string) *node {
	n := &node{lab: l, name: name, address: address, ns: ns, dir: filepath.Join(l.dir, name), expect: 3, keys: map[string]string{}}
	n.socket = filepath.Join(l.dir, name+".sock")
	l.t.Cleanup(n.cleanup)
	return n
}

// part returns the lab with only these nodes.
func (l *lab) part(nodes ...*node) *lab {
	p := *l
	p.nodes = nodes
	return &p
}

// host creates a namespace that is connected to the bridge.
func (l *lab) host(ns, address string) {
	l.t.Helper()
	l.namespace(ns)
	l.link(l.bridge, ns, "eth0", address+"/24")
}

// namespace creates a host without links.
func (l *lab) namespace(ns string) {
	l.t.Helper()
	l.net().AddHost(ns)
	// A host resolves no neighbours for forwarded packets while its link-local address is tentative.
	l.net().Sysctl(ns, "net.ipv6.conf.default.accept_dad=0")
}

// link connects a namespace to a bridge.
func (l *lab) link(bridge, ns, device string, addresses ...string) {
	l.t.Helper()
	l.net().Link(bridge, ns, device, nil, addresses...)
}

// changePort changes the port of a host's device on the switch.
func (l *lab) changePort(ns, device string, change func(netlink.Link) error) {
	l.t.Helper()
	l.net().Change(l.net().Switch(), netlab.Port(ns, device), change)
}

// addIPv6 adds IPv6 addresses to the directors.
func (l *lab) addIPv6() {
	l.t.Helper()
	for i, n := range l.nodes {
		l.net().Address(n.ns, "eth0", fmt.Sprintf("2001:db8::%d/64", 11+i))
	}
}

func (l *lab) run(name string, args ...string) string {
	l.t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		l.t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// runIn runs a program in a network namespace. That is much quicker in an emulator than "ip netns exec",
// but /sys stays that of the lab.
func (l *lab) runIn(ns, name string, args ...string) string {
	l.t.Helper()
	return l.net().Run(ns, name, args...)
}

// startAll starts all nodes at the same time.
func (l *lab) startAll() {
	l.t.Helper()
	for _, n := range l.nodes {
		n.start()
	}
}

// status returns the status that the node reports.
func (n *node) status() (api.Status, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return apiclient.NewClient("unix://" + n.socket).Status(ctx)
}

// awaitLeader waits until all running nodes report the same leader, and returns it.
func (l *lab) awaitLeader() *node {
	l.t.Helper()
	var leader *node
	l.await("one leader that every node knows", func() error {
		leader = nil
		for _, n := range l.nodes {
			if n.cmd == nil {
				continue
			}
			s, err := n.status()
			switch {
			case err != nil:
				return err
			case s.Leader == "":
				return fmt.Errorf("%s knows no leader: %+v", n.name, s)
			case leader != nil && leader.name != s.Leader:
				return fmt.Errorf("%s says %s leads, another says %s", n.name, s.Leader, leader.name)
			}
			if leader = l.node(s.Leader); leader == nil {
				return fmt.Errorf("unknown leader %q", s.Leader)
			}
		}
		return nil
	})
	return leader
}

func (l *lab) node(name string) *node {
	for _, n := range l.nodes {
		if n.name == name {
			return n
		}
	}
	return nil
}

// others returns all nodes except n.
func (l *lab) others(n *node) []*node {
	var others []*node
	for _, o := range l.nodes {
		if o != n {
			others = append(others, o)
		}
	}
	return others
}

// await repeats check until it returns nil.
func (l *lab) await(what string, check func() error) {
	l.t.Helper()
	l.awaitWithin(patience, what, check)
}

func (l *lab) awaitWithin(limit time.Duration, what string, check func() error) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	for pause := 50 * time.Millisecond; ; pause = min(pause+pause/8, 500*time.Millisecond) { // leave the processor to the agents
		err := check()
		if err == nil {
			return
		}
		select {
		case <-ctx.Done():
			l.logs()
			l.t.Fatalf("no %s within %s: %v", what, limit, err)
		case <-time.After(pause):
		}
	}
}

// unless returns the error of a check for await, or nil if ok. Its arguments are evaluated in either case, so they
// must be cheap and safe.
func unless(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// must ends the test if err is not nil.
func must(t testing.TB, err error) {
	if err != nil {
		t.Helper()
		t.Fatal(err)
	}
}

// logs prints the end of every agent's log.
func (l *lab) logs() {
	for _, n := range l.nodes {
		log, _ := os.ReadFile(n.dir + ".log")
		l.t.Logf("log of %s:\n%s", n.name, log[max(0, len(log)-4000):])
	}
}

// awaitRoles waits until the leader runs only the master daemon, and every other director only the
// backup daemon. The leader may change during the wait, and the daemon of a former role keeps running for
// a while.
func (l *lab) awaitRoles() (leader *node) {
	l.t.Helper()
	l.await("sync daemons of the present roles", func() error {
		if leader = l.awaitLeader(); strings.HasPrefix(leader.name, "w") {
			return errors.New("a witness leads")
		}
		for _, n := range l.nodes {
			want, count := "backup sync daemon", 1
			switch {
			case n.cmd == nil:
				continue
			case strings.HasPrefix(n.name, "w"):
				count = 0
			case n == leader:
				want = "master sync daemon"
			}
			if got := n.ipvsadm("-l", "--daemon"); strings.Count(got, "sync daemon") != count || count > 0 && !strings.Contains(got, want) {
				return fmt.Errorf("%s, led by %s: %s", n.name, leader.name, got)
			}
		}
		return nil
	})
	return leader
}
