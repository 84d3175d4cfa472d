package linearizability

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
)

const (
	gateway  = "10.9.0.254" // the bridge
	diskSize = 16 << 20
	patience = 2 * time.Minute // for anything that must happen
)

// A node is a director with the default timings. Its network namespace and its port on the bridge have its name.
type node struct {
	t                                *testing.T
	name, address, config, disk, log string
	api                              *api.Client
	agent                            *exec.Cmd // nil: the test expects it to be down
	exited                           chan struct{}
}

type cluster struct {
	t     *testing.T
	pair  bool
	nodes []*node
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func ip(t *testing.T, format string, args ...any) {
	t.Helper()
	line := fmt.Sprintf(format, args...)
	if out, err := exec.Command("ip", strings.Fields(line)...).CombinedOutput(); err != nil {
		t.Fatalf("ip %s: %v: %s", line, err, out)
	}
}

// startCluster starts three agents or a pair, which write their logs to the directory logs.
func startCluster(t *testing.T, logs string, pair bool) *cluster {
	c := &cluster{t: t, pair: pair}
	size, settings := 3, "join: [10.9.0.1, 10.9.0.2, 10.9.0.3], expect: 3}"
	if pair {
		size, settings = 2, "join: [10.9.0.1, 10.9.0.2], pair: true}\nvip: {interface: eth0}"
	}
	ip(t, "link add switch up type bridge")
	t.Cleanup(func() { ip(t, "link delete switch") })
	ip(t, "address add %s/24 dev switch", gateway)
	for i := 1; i <= size; i++ {
		name, dir := fmt.Sprint("d", i), t.TempDir()
		socket := filepath.Join(dir, "api")
		n := &node{
			t: t, name: name, address: fmt.Sprint("10.9.0.", i), config: filepath.Join(dir, "config.yaml"), disk: t.TempDir(),
			log: filepath.Join(logs, name+".log"), api: api.NewClient("unix://" + socket),
		}
		ip(t, "netns add %s", name)
		t.Cleanup(func() { ip(t, "netns delete %s", name) })
		ip(t, "link add %s up master switch type veth peer name eth0 netns %[1]s", name)
		t.Cleanup(func() { ip(t, "link delete %s", name) })
		ip(t, "-n %s address add %s/24 dev eth0", name, n.address)
		ip(t, "-n %s link set eth0 up", name)
		ip(t, "-n %s link set lo up", name)
		ip(t, "-n %s route add default via %s", name, gateway)
		must(t, syscall.Mount("disk", n.disk, "tmpfs", 0, fmt.Sprint("size=", diskSize)))
		t.Cleanup(func() { must(t, syscall.Unmount(n.disk, syscall.MNT_DETACH)) })
		must(t, os.WriteFile(n.config, fmt.Appendf(nil, `node: %s
data_dir: %q
cluster: {name: lb, address: %s, %s
api: {socket: %q}
`, name, filepath.Join(n.disk, "data"), n.address, settings, socket), 0o600))
		n.start()
		t.Cleanup(func() {
			if n.agent != nil {
				_ = n.agent.Process.Kill() // it may have exited
				<-n.exited
			}
		})
		c.nodes = append(c.nodes, n)
	}
	return c
}

func (n *node) start() {
	log, err := os.OpenFile(n.log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	must(n.t, err)
	defer log.Close()
	agent, exited := exec.Command("ip", "netns", "exec", n.name, os.Getenv("IPVS_HA_BIN"), "agent", "--config", n.config), make(chan struct{})
	agent.Stdout, agent.Stderr = log, log
	must(n.t, agent.Start())
	n.agent, n.exited = agent, exited
	go func() {
		_ = agent.Wait() // ProcessState has the result
		close(exited)
	}()
}

func (n *node) signal(s syscall.Signal) {
	n.t.Helper()
	must(n.t, n.agent.Process.Signal(s))
}

// awaitExit waits for the agent to end with that status; -1 stands for a signal.
func (n *node) awaitExit(status int) {
	n.t.Helper()
	select {
	case <-n.exited:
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
			select {
			case <-n.exited:
				if n.agent != nil {
					c.t.Fatalf("%s has ended: %v", n.name, n.agent.ProcessState)
				}
			default:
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
