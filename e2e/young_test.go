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

	"github.com/ipvs-ha/ipvs-ha/internal/testenv"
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
func TestSyncTransports(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Long)
	s := newLab(t, threeNodes, owning(youngTable), youngServers, withSecret)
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

// paced reports whether the clock counts instructions.
func paced() bool { return testenv.Offered(testenv.Paced) }

// timed skips the rest of a test unless the clock counts instructions. On a real clock, a busy machine misses any deadline.
func timed(t testing.TB) {
	t.Helper()
	testenv.Need(t, testenv.Paced)
}

func (s *lab) checkLoss(rate int) {
	s.t.Helper()
	timed(s.t)
	var sum share
	if why := s.loseActive(rate, &sum); why != nil {
		s.logs()
		s.t.Fatalf("host loss at %d connections a second: %v survived:\n%v", rate, sum, why)
	}
	s.t.Logf("host loss at %d connections a second: %v survived", rate, sum)
}

// checkFrozenStandby stops the agent of one standby for longer than any timeout of a stream or a lease.
func (s *lab) checkFrozenStandby(active *node) {
	s.t.Helper()
	timed(s.t)
	s.awaitSame()
	frozen, other := s.others(active)[0], s.others(active)[1]
	since := time.Now()
	_ = frozen.cmd.Process.Signal(syscall.SIGSTOP)
	if worst := slices.Max(s.delays(10, 30, other)); worst > safeAge {
		s.t.Errorf("while %s is frozen, %s learns a connection after %v", frozen.name, other.name, worst)
	}
	_ = frozen.cmd.Process.Signal(syscall.SIGCONT)
	s.awaitSame()
	s.checkStayedActive(active, since)
}

func (s *lab) checkStayedActive(active *node, since time.Time) {
	s.t.Helper()
	events, err := active.events()
	if err != nil {
		s.t.Fatal(err)
	}
	for _, e := range events.Events {
		if e.Time.After(since) && (e.Kind == "active" || e.Kind == "standby") {
			s.t.Errorf("a role has changed: %+v", e)
		}
	}
}

// checkNudgesHidden fails the test if ipvs-ha shows the internal service that the kernels have.
func (s *lab) checkNudgesHidden(active *node) {
	s.t.Helper()
	shown := map[string]string{}
	for _, command := range []string{"get -o ipvsadm", "service list -o json", "top", "status -o json", "events -o json", "reconcile"} {
		shown[command] = active.mustHA(strings.Fields(command)...)
	}
	shown["ipvsadm"] = s.runIn(active.ns, "env", "IPVS_HA_API=unix://"+active.socket, os.Getenv("IPVS_HA_BIN"), "ipvsadm", "-Ln")
	shown["plan"] = active.mustApply(youngTable, "plan", "--exit-code", "-f", "-")
	for _, n := range []*node{active, s.others(active)[0]} {
		if table := s.runIn(n.ns, "ipvsadm", "-Sn"); !nudgeLines.MatchString(table) {
			s.t.Errorf("the kernel of %s lacks the internal service:\n%s", n.name, table)
		}
		if own, err := n.sees(n); err != nil || own.Foreign != 0 {
			s.t.Errorf("%s counts %d foreign services: %v", n.name, own.Foreign, err)
		}
		shown["metrics of "+n.name] = n.metrics()
	}
	for what, text := range shown {
		if strings.Contains(text, "127.255.255.255") || strings.Contains(text, "192.0.0.8") {
			s.t.Errorf("%s shows the internal service:\n%s", what, text)
		}
	}
}

func (n *node) metrics() string {
	n.lab.t.Helper()
	client := http.Client{Timeout: patience, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", n.socket) },
	}}
	answer, err := client.Get("http://localhost/metrics")
	if err != nil {
		n.lab.t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil || !bytes.Contains(text, []byte(pairVIP)) {
		n.lab.t.Fatalf("the metrics of %s lack the services: %v\n%s", n.name, err, text)
	}
	return string(text)
}

// clientsSeen opens connections, and returns how many of the client's two addresses are in what the active
// director sends to a standby until that knows the connections.
func (s *lab) clientsSeen(active *node) (seen int) {
	s.t.Helper()
	s.awaitSame()
	standby := s.others(active)[0]
	stop := standby.capture(active)
	s.delays(50, 10, standby)
	sent := bytes.Join(stop(), nil)
	if len(sent) == 0 {
		s.t.Fatal("the capture is empty")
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
	var fd int
	err := inNamespace(n.ns, func() error {
		eth0, err := net.InterfaceByName("eth0")
		if err != nil {
			return err
		}
		if fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0); err != nil {
			return err
		}
		const ipv4 = unix.ETH_P_IP>>8 | unix.ETH_P_IP&0xff<<8 // network order
		return errors.Join(
			unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 32<<20),
			unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: ipv4, Ifindex: eth0.Index}),
		)
	})
	if err != nil {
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
func (s *lab) checkForeignRecords(active *node) {
	s.t.Helper()
	standby := s.others(active)[0]
	daemons, err := standby.kernel().Daemons(s.t.Context())
	if err != nil || len(daemons) != 1 {
		s.t.Fatalf("daemons of %s: %v, %v", standby.name, daemons, err)
	}
	d, control := daemons[0], s.prefix+"r21"
	s.runIn(control, "ipvsadm", "--start-daemon", "backup", "--mcast-interface", "eth0", "--syncid", strconv.Itoa(int(d.SyncID)),
		"--mcast-group", d.Group.String(), "--mcast-port", strconv.Itoa(int(d.Port)))
	defer s.runIn(control, "ipvsadm", "--stop-daemon", "backup")

	for i, ns := range []string{s.client, active.ns} {
		client := netip.AddrPortFrom(netip.MustParseAddr("10.8.255.1"), uint16(1000+i))
		message := messages([]record{{client, youngServices[0], netip.MustParseAddrPort("10.9.0.21:80"), toldRoute, 900}})[0]
		message[1] = byte(d.SyncID)
		s.await("record in the control's kernel", func() error {
			for _, to := range []netip.Addr{netip.MustParseAddr(standby.address), d.Group} {
				if err := inNamespace(ns, func() error { return sendOnEth0(message, netip.AddrPortFrom(to, d.Port)) }); err != nil {
					return err
				}
			}
			if known := s.runIn(control, "ipvsadm", "-Lnc"); !strings.Contains(known, client.String()) {
				return errors.New(known)
			}
			return nil
		})
		if known := standby.ipvsadm("-Lnc"); strings.Contains(known, client.String()) {
			s.t.Errorf("%s has learned a record from %s:\n%s", standby.name, ns, known)
		}
	}
	if own, err := standby.sees(standby); err != nil || own.Connections.Repaired.Stale > 0 {
		s.t.Errorf("a comparison has removed an entry from %s: %+v, %v", standby.name, own.Connections, err)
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
