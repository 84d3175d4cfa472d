package e2e_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestSyncWithoutSettings: directors that have no sync settings, and strict firewalls, keep young connections.
func TestSyncWithoutSettings(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	s := newLab(t, threeNodes, owning(youngTable), youngServers, withoutSyncKey)
	s.closeFirewalls()
	s.start()
	active := s.awaitSynced()
	s.awaitPaths(active, "cluster")
	s.checkFrozenStandby(active)
	s.checkNudgesHidden(active)
	s.checkLoss(50)
	s.checkLoss(2)
}

// TestSyncTransports changes the network and the table under directors that have sync.interface and a secret.
// Multicast must cross a switch with the smallest MTU.
func TestSyncTransports(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	s := newLab(t, threeNodes, owning(youngTable), youngServers, withSecret)
	s.narrow(1280)
	s.start()
	active := s.awaitSynced()
	s.awaitPaths(active, "multicast")
	if seen := s.clientsSeen(active); seen != 2 {
		t.Fatalf("a capture of multicast shows %d of the client's 2 addresses, and so proves nothing", seen)
	}

	active.mustApply(youngTable+"sync: {transport: cluster}\n", "apply", "-f", "-", "--wait", "all")
	s.awaitPaths(active, "cluster")
	if seen := s.clientsSeen(active); seen != 0 {
		t.Errorf("with transport cluster, a capture shows %d of the client's addresses", seen)
	}
	s.checkForeignRecords(active)

	active.mustApply(youngTable, "apply", "-f", "-", "--wait", "all")
	s.awaitPaths(active, "multicast")
	s.checkLoss(50)

	active = s.awaitSynced()
	s.awaitPaths(active, "multicast")
	defer s.dropMulticast()()
	s.awaitPaths(active, "cluster")
	s.checkLoss(2)
}

// TestWithoutSyncConnectionsBreak is the control of all tests in which held connections survive: the lab sees them break.
func TestWithoutSyncConnectionsBreak(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	s := newLab(t, threeNodes, withVIPs, urgent, youngServers)
	s.startAll()
	s.mustTake(youngTable + "sync: {enabled: false}\n")
	s.awaitEcho(s.client, pairVIP)
	s.awaitEcho(s.client, pairVIP6)
	held := []session{s.openNext(), s.openNext(), s.openNext(), s.openNext()}
	time.Sleep(mature) // sync would have told the standbys by now
	if _, why := dead(held); why != nil {
		t.Fatalf("before the failover: %v", why)
	}
	s.net().Cable(s.owner().ns, false)
	s.awaitEcho(s.client, pairVIP)
	s.awaitEcho(s.client, pairVIP6)
	if lost, why := netlab.Lost(held, deadAfter); len(lost) != len(held) {
		t.Errorf("only %d of %d connections broke: %v", len(lost), len(held), why)
	}
}

// paced reports whether the clock counts instructions.
func paced() bool { return testenv.Offered(testenv.Paced) }

// timed skips the rest of a test unless the clock counts instructions. On a real clock, a busy machine misses any deadline.
func timed(t testing.TB) {
	t.Helper()
	testenv.Need(t, testenv.Paced)
}

func (l *lab) checkLoss(rate int) {
	l.t.Helper()
	timed(l.t)
	var sum share
	if why := l.loseActive(rate, &sum); why != nil {
		l.logs()
		l.t.Fatalf("host loss at %d connections a second: %v survived:\n%v", rate, sum, why)
	}
	l.t.Logf("host loss at %d connections a second: %v survived", rate, sum)
}

// checkFrozenStandby stops the agent of one standby for longer than any timeout of a stream or a lease.
func (l *lab) checkFrozenStandby(active *node) {
	l.t.Helper()
	timed(l.t)
	l.awaitSame()
	frozen, other := l.others(active)[0], l.others(active)[1]
	since := time.Now()
	_ = frozen.cmd.Process.Signal(syscall.SIGSTOP)
	if worst := slices.Max(l.delays(10, 30, other)); worst > safeAge {
		l.t.Errorf("while %s is frozen, %s learns a connection after %v", frozen.name, other.name, worst)
	}
	_ = frozen.cmd.Process.Signal(syscall.SIGCONT)
	l.awaitSame()
	l.checkStayedActive(active, since)
}

func (l *lab) checkStayedActive(active *node, since time.Time) {
	l.t.Helper()
	events, err := active.events()
	must(l.t, err)
	for _, e := range events.Events {
		if e.Time.After(since) && (e.Kind == "active" || e.Kind == "standby") {
			l.t.Errorf("a role has changed: %+v", e)
		}
	}
}

// checkNudgesHidden fails the test if ipvs-ha shows the internal service that the kernels have.
func (l *lab) checkNudgesHidden(active *node) {
	l.t.Helper()
	shown := map[string]string{}
	for _, command := range []string{"get -o ipvsadm", "service list -o json", "top", "status -o json", "events -o json", "reconcile"} {
		shown[command] = active.mustHA(strings.Fields(command)...)
	}
	shown["ipvsadm"] = l.runIn(active.ns, "env", "IPVS_HA_API=unix://"+active.socket, os.Getenv("IPVS_HA_BIN"), "ipvsadm", "-Ln")
	shown["plan"] = active.mustApply(youngTable, "plan", "--exit-code", "-f", "-")
	for _, n := range []*node{active, l.others(active)[0]} {
		if table := l.runIn(n.ns, "ipvsadm", "-Sn"); !namesNudge(table) {
			l.t.Errorf("the kernel of %s lacks the internal service:\n%s", n.name, table)
		}
		if own, err := n.sees(n); err != nil || own.Foreign != 0 {
			l.t.Errorf("%s counts %d foreign services: %v", n.name, own.Foreign, err)
		}
		shown["metrics of "+n.name] = n.metrics()
	}
	for what, text := range shown {
		if strings.Contains(text, "127.255.255.255") || strings.Contains(text, "192.0.0.8") {
			l.t.Errorf("%s shows the internal service:\n%s", what, text)
		}
	}
}

// get asks for a path on the node's socket.
func (n *node) get(path string) (*http.Response, error) {
	dial := func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", n.socket) }
	return (&http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}).Get("http://localhost" + path)
}

func (n *node) metrics() string {
	n.lab.t.Helper()
	answer, err := n.get("/metrics")
	must(n.lab.t, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil || !bytes.Contains(text, []byte(pairVIP)) {
		n.lab.t.Fatalf("the metrics of %s lack the services: %v\n%s", n.name, err, text)
	}
	return string(text)
}

// clientsSeen opens connections, and returns how many of the client's two addresses are in what the active
// director sends to a standby until that knows the connections.
func (l *lab) clientsSeen(active *node) (seen int) {
	l.t.Helper()
	l.awaitSame()
	standby := l.others(active)[0]
	stop := standby.capture(active)
	l.delays(50, 10, standby)
	sent := bytes.Join(stop(), nil)
	if len(sent) == 0 {
		l.t.Fatal("the capture is empty")
	}
	for _, client := range []string{"10.9.0.60", "2001:db8::60"} {
		if bytes.Contains(sent, netip.MustParseAddr(client).AsSlice()) || bytes.Contains(sent, []byte(client)) {
			seen++
		}
	}
	return seen
}

// capture records the IPv4 packets from another node that arrive on the node's eth0, until stop is called.
func (n *node) capture(from *node) (stop func() [][]byte) {
	t := n.lab.t
	t.Helper()
	fd := n.lab.net().PacketSocket(n.ns, "eth0", unix.SOCK_DGRAM|unix.SOCK_NONBLOCK, unix.ETH_P_IP)
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 32<<20); err != nil {
		t.Fatalf("capture on %s: %v", n.name, err)
	}
	source := netip.MustParseAddr(from.address).AsSlice()
	return func() (packets [][]byte) {
		t.Helper()
		defer unix.Close(fd)
		packet := make([]byte, 1<<16)
		for size, err := unix.Read(fd, packet); err == nil; size, err = unix.Read(fd, packet) {
			if bytes.Equal(packet[12:16], source) {
				packets = append(packets, bytes.Clone(packet[:size]))
			}
		}
		if counts, err := unix.GetsockoptTpacketStats(fd, unix.SOL_PACKET, unix.PACKET_STATISTICS); err != nil || counts.Drops > 0 {
			t.Fatalf("the capture on %s is incomplete: %+v, %v", n.name, counts, err)
		}
		return packets
	}
}

// checkForeignRecords sends a standby a record with the cluster's sync id, from the client's host and from the active
// director's. Only a real server that runs a plain backup daemon, the control, may learn it.
func (l *lab) checkForeignRecords(active *node) {
	l.t.Helper()
	standby := l.others(active)[0]
	daemons, err := standby.kernel().Daemons(l.t.Context())
	if err != nil || len(daemons) != 1 {
		l.t.Fatalf("daemons of %s: %v, %v", standby.name, daemons, err)
	}
	d, control := daemons[0], l.prefix+"r21"
	l.runIn(control, "ipvsadm", "--start-daemon", "backup", "--mcast-interface", "eth0", "--syncid", strconv.Itoa(int(d.SyncID)),
		"--mcast-group", d.Group.String(), "--mcast-port", strconv.Itoa(int(d.Port)))
	defer l.runIn(control, "ipvsadm", "--stop-daemon", "backup")

	for i, ns := range []string{l.client, active.ns} {
		client := netip.AddrPortFrom(netip.MustParseAddr("10.8.255.1"), uint16(1000+i))
		message := messages([]record{{client, youngServices[0], netip.MustParseAddrPort("10.9.0.21:80"), toldRoute, 900}})[0]
		message[1] = byte(d.SyncID)
		l.await("record in the control's kernel", func() error {
			for _, to := range []netip.Addr{netip.MustParseAddr(standby.address), d.Group} {
				if err := netlab.Enter(ns, func() error { return sendOnEth0(message, netip.AddrPortFrom(to, d.Port)) }); err != nil {
					return err
				}
			}
			known := l.runIn(control, "ipvsadm", "-Lnc")
			return unless(strings.Contains(known, client.String()), "%s", known)
		})
		if known := standby.ipvsadm("-Lnc"); strings.Contains(known, client.String()) {
			l.t.Errorf("%s has learned a record from %s:\n%s", standby.name, ns, known)
		}
	}
	if own, err := standby.sees(standby); err != nil || own.Connections.Repaired.Stale > 0 {
		l.t.Errorf("a comparison has removed an entry from %s: %+v, %v", standby.name, own.Connections, err)
	}
}

// sendOnEth0 sends an IPv4 datagram from the network namespace of the current thread.
func sendOnEth0(message []byte, to netip.AddrPort) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return errors.Join(
		unix.BindToDevice(fd, "eth0"),
		unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_MULTICAST_LOOP, 0),
		unix.Sendto(fd, message, 0, &unix.SockaddrInet4{Port: int(to.Port()), Addr: to.Addr().As4()}),
	)
}
