package e2e_test

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// fences are the values of vip.fence that must keep a second owner out.
var fences = []string{"bpf", "nft"}

// faultsOf returns the faults that apply to a fence, and that keep returns true for.
func faultsOf(fence string, keep func(fault) bool) []fault {
	return slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return f.only != "" && f.only != fence || !keep(f) })
}

// watchPermit returns a function that reads from the kernel how long the BPF fence on n stays open.
func (n *node) watchPermit() (left func() time.Duration, close func()) {
	n.lab.t.Helper()
	var handle *netlink.Handle
	var eth0 netlink.Link
	n.lab.net().Change(n.ns, "eth0", func(link netlink.Link) (err error) {
		eth0 = link
		handle, err = netlink.NewHandle(unix.NETLINK_ROUTE)
		return err
	})
	return func() time.Duration {
		filters, _ := handle.FilterList(eth0, netlink.HANDLE_MIN_INGRESS)
		if len(filters) == 0 {
			return 0
		}
		deadline, err := deadlineOf(ebpf.ProgramID(filters[0].(*netlink.BpfFilter).Id))
		if err != nil && !errors.Is(err, unix.ENOENT) { // a new agent has just replaced the program
			n.lab.t.Errorf("read the permit of %s: %v", n.name, err)
		}
		var now unix.Timespec
		_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &now)
		return max(time.Duration(deadline-now.Nano()), 0)
	}, handle.Close
}

// deadlineOf reads the first number in a program's first map. In every release, that is when the first permit ends.
func deadlineOf(id ebpf.ProgramID) (int64, error) {
	program, err := ebpf.NewProgramFromID(id)
	if err != nil {
		return 0, err
	}
	defer program.Close()
	info, err := program.Info()
	if err != nil {
		return 0, err
	}
	maps, _ := info.MapIDs()
	m, err := ebpf.NewMapFromID(maps[0])
	if err != nil {
		return 0, err
	}
	defer m.Close()
	var deadlines []byte
	if err := m.Lookup(uint32(0), &deadlines); err != nil {
		return 0, err
	}
	return int64(binary.NativeEndian.Uint64(deadlines)), nil
}

// flushedAfterDeath kills the owner's agent, and flushes its ruleset.
func flushedAfterDeath(l *lab, owner *node) func() {
	start := killed(l, owner)
	l.runIn(owner.ns, "nft", "flush", "ruleset")
	return start
}

// deletedQdisc deletes the qdisc with the owner's fence.
func deletedQdisc(l *lab, owner *node) func() {
	l.runIn(owner.ns, "tc", "qdisc", "del", "dev", "eth0", "clsact")
	return func() {}
}

// published returns a fault that strikes while a client has a session with a container's port on the owner. The
// client misses the announcements of the next owner. The container must get nothing that was sent after that one's
// first packet.
func published(strike func(*lab, *node) func()) func(*lab, *node) func() {
	return func(l *lab, owner *node) func() {
		container, client := owner.ns+"k", l.prefix+"c9"
		l.net().AddHost(container)
		l.net().AddHost(client)
		l.link(l.bridge, client, "eth0", "10.9.0.59/24")
		l.runIn(client, "ip", "neigh", "add", "10.9.0.100", "lladdr", l.net().MAC(owner.ns, "eth0").String(), "dev", "eth0")
		l.runIn(owner.ns, "sh", "-ec", `ip link add docker0 up type veth peer name eth0 netns `+container+`; ip addr add 172.17.0.1/16 dev docker0
			sysctl -qw net.ipv4.ip_forward=1; ip neigh flush to 10.9.0.59
			nft 'table ip docker { chain in { type nat hook prerouting priority dstnat; ip daddr 10.9.0.100 tcp dport 8080 dnat to 172.17.0.2; }; }'`)
		l.runIn(container, "sh", "-ec", "ip link set eth0 up; ip addr add 172.17.0.2/16 dev eth0; ip route add default via 172.17.0.1")
		newest, end := l.session(client, container)
		heal := strike(l, owner)
		return func() {
			end()
			if first := l.probe.firstOfAnother(owner.name); first.Before(newest()) {
				l.t.Errorf("the container of %s has served for %v beside the next owner", owner.name, newest().Sub(first))
			}
			l.runIn(owner.ns, "sh", "-ec", "sysctl -qw net.ipv4.ip_forward=0; nft delete table ip docker; ip link del docker0")
			l.net().RemoveHost(client)
			l.run("ip", "netns", "del", container)
			heal()
		}
	}
}

// session sends from a client to port 8080 of the VIP, over one connection, and gets no answers. After end, newest
// returns when the last message was sent that the server has received.
func (l *lab) session(client, server string) (newest func() time.Time, end func()) {
	l.t.Helper()
	const size = 8 // of a message
	var received atomic.Int64
	program := &netlab.Server{Host: server, Saw: func(_ uint16, _ netip.AddrPort, b []byte) { received.Add(int64(len(b))) }}
	program.Hangs.Store(true)
	defer program.Close()
	conn := &netlab.Conn{To: netip.MustParseAddrPort("10.9.0.100:8080"), Graceful: true}
	if err := errors.Join(program.Listen("tcp", ":8080"), conn.Open(client)); err != nil {
		l.t.Fatalf("connect to the container: %v", err)
	}
	var sent []time.Time
	var running sync.WaitGroup
	running.Go(func() {
		for err := error(nil); err == nil; time.Sleep(probeInterval) {
			sent = append(sent, time.Now())
			err = conn.Send(patience)
		}
	})
	l.await("session with the container", func() error {
		if received.Load() < size {
			return errors.New("nothing has arrived")
		}
		return nil
	})
	return func() time.Time { return sent[received.Load()/size-1] }, func() {
		conn.Close()
		running.Wait()
	}
}

// firstOfAnother returns when another director first answered, after the last answer of this one.
func (p *probe) firstOfAnother(director string) time.Time {
	last, accepts := p.last(director), p.Accepted()
	i := slices.IndexFunc(accepts, func(a acceptance) bool { return a.Director != director && a.Sent.After(last) })
	if i < 0 {
		p.t.Fatalf("nobody has answered after %s", director)
	}
	return accepts[i].Answered
}

// TestFenceIsRebuilt removes the owner's fence and its address, and checks that both are restored.
func TestFenceIsRebuilt(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	for _, tc := range []struct{ fence, remove, list, status string }{
		{"", "tc qdisc del dev eth0 clsact", "tc filter show dev eth0 ingress", "bpf (vip.fence is auto"},
		{"nft", "nft flush ruleset", "nft list tables arp", "nft (vip.fence is nft)"},
	} {
		t.Run(tc.remove, func(t *testing.T) {
			l, p := startVIP(t, withFence(tc.fence))
			owner := l.node(p.awaitOwner(l, "nobody"))
			l.runIn(owner.ns, "sh", "-ec", tc.remove+"; ip addr del 10.9.0.100/32 dev eth0")
			l.await("fence and address", func() error {
				if out := l.runIn(owner.ns, "sh", "-c", tc.list+"; ip addr show eth0"); !strings.Contains(out, "ipvs-ha") || !strings.Contains(out, "10.9.0.100") {
					return errors.New(out)
				}
				return nil
			})
			if out := owner.mustHA("status", "-o", "wide"); !strings.Contains(out, "fence of d1, d2, d3: "+tc.status) {
				t.Errorf("status does not name the fence:\n%s", out)
			}
			resume := stopped(l, owner)
			p.awaitOwner(l, owner.name)
			time.Sleep(500 * time.Millisecond) // the former owner must accept no packets in the meantime
			resume()
			p.check("SIGSTOP after the loss of the fence")
		})
	}
}

// TestFenceLapses blocks the renewals of the nftables fence, which is an event. That would stall other tests.
func TestFenceLapses(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	l, _ := startVIP(t, withFence("nft"), unstretched) // a filler that outlasts a stretched lease takes minutes on a busy machine
	l.await("event of a lapse", func() error {         // if a busy machine ends the lease too, the fence has not lapsed
		owner := l.settle()
		blockedNFT(l, owner)()
		l.settle()
		_, err := owner.findEvent(owner.name, "fence-lapsed", "the nftables fence blocked the VIPs for ")
		return err
	})
}

// TestFenceIsIdle checks that a cluster makes no nftables transactions, which auditd would record and which make other programs
// read the ruleset again.
func TestFenceIsIdle(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	l, _ := startVIP(t, slowly)
	l.settle()
	changes := make(chan string, len(l.nodes))
	for _, n := range l.nodes {
		err := netlab.Enter(n.ns, func() error {
			monitor := nftables.NewMonitor()
			t.Cleanup(func() { _ = monitor.Close() })
			events, err := new(nftables.Conn).AddMonitor(monitor)
			if err == nil {
				go func() { <-events; changes <- n.name }()
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	select {
	case name := <-changes:
		t.Errorf("%s has changed nftables", name)
	case <-time.After(3 * time.Second):
		_ = exec.Command("ip", "netns", "exec", l.nodes[0].ns, "nft", "add", "table", "ip", "control").Run()
		select {
		case <-changes:
		case <-time.After(patience):
			t.Error("the test sees no changes")
		}
	}
}
