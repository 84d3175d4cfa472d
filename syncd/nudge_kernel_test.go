package syncd_test

import (
	"bytes"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func sh(t *testing.T, script string) string {
	t.Helper()
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// A director is a network namespace with a UDP service, the service for nudges, and both daemons.
type director struct {
	syncer         *syncd.Syncer
	want           []ipvs.Daemon
	master, backup ipvs.Daemon
}

// enter moves the calling goroutine into a new director, after a shell script has prepared its network.
func enter(t *testing.T, iface string, sync ipvs.Sync, script string) director {
	t.Helper()
	testenv.Need(t, testenv.IPVS, testenv.EachKernel)
	testenv.Isolate(t)
	sh(t, `ip link set lo up; echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad
		ip link add eth0 up type dummy; ip addr add 10.9.0.11/24 dev eth0; `+script)
	// A nudge that meets a resize of the connection table may need the next one; see syncd/conns/sync.md.
	sh(t, `f=/proc/sys/net/ipv4/vs/conn_lfactor; [ ! -e $f ] || echo 8 >$f`)
	table := must(ipvs.Document{Sync: &sync, VIPs: &ipvs.VIPs{Listed: true}, Services: []ipvs.Service{{
		Key: ipvs.ServiceAt(ipvs.UDP, netip.MustParseAddrPort("10.9.0.11:53")), Scheduler: "rr",
		Destinations: []ipvs.Destination{{Addr: netip.MustParseAddrPort("10.9.0.21:53"), Forward: ipvs.DRoute, Weight: 1}},
	}}}.Table())(t)
	client := must(kernel.Dial())(t)
	t.Cleanup(func() { _ = client.Close() })
	for s := range table.WithNudgeService().Services() {
		must(0, client.AddService(t.Context(), *s))(t)
		must(0, client.AddDestination(t.Context(), s.Key, s.Destinations[0]))(t)
	}
	must(0, reconcile.HostSysctls{}.SetSysctl("sync_threshold", "1 0"))(t)
	d := director{syncer: syncd.New(client, syncd.Host{}, nil, func(syncd.Starts) error { return nil })}
	d.want = syncd.Want(syncd.Active, table, "lb", iface)
	status := d.syncer.Reconcile(t.Context(), d.want)
	must(0, status.Err)(t)
	d.master, d.backup = status.Daemons[0], status.Daemons[1]
	return d
}

// connect opens a connection through the UDP service.
func connect(t *testing.T, port int) {
	t.Helper()
	conn := must(net.DialUDP("udp4", &net.UDPAddr{Port: port}, &net.UDPAddr{IP: net.IPv4(10, 9, 0, 11), Port: 53}))(t)
	defer conn.Close()
	must(conn.Write([]byte("x")))(t)
}

// flushed nudges, and returns the clients' records that the daemon has sent before the token. The kernel would
// send them by itself after 2 s.
func flushed(t *testing.T, n *syncd.Nudger, c *syncd.Capture, token syncd.Token) (records int) {
	t.Helper()
	defer time.AfterFunc(1500*time.Millisecond, func() { _ = c.Close() }).Stop()
	must(0, n.Nudge(token, false))(t)
	for {
		clients, last, _ := syncd.WithoutNudges(must(c.Next())(t))
		if clients != nil {
			records += int(clients[4])
		}
		if last == token {
			return records
		}
	}
}

func TestKernelNudge(t *testing.T) {
	const firewall = `nft 'table inet f { chain in { type filter hook input priority 0; policy drop; }; chain out { type filter hook output priority 0; ct state invalid drop; }; }'`
	for name, c := range map[string]struct {
		iface  string
		sync   ipvs.Sync
		script string
	}{
		"loopback":               {"lo", ipvs.Sync{}, "true"},
		"default route":          {"eth0", ipvs.Sync{}, "ip route add default via 10.9.0.1"},
		"firewall and conntrack": {"lo", ipvs.Sync{}, firewall + "; echo 1 >/proc/sys/net/ipv4/vs/conntrack"},
		"no reuse":               {"lo", ipvs.Sync{}, "echo 0 >/proc/sys/net/ipv4/vs/conn_reuse_mode"},
		"fragments":              {"eth0", ipvs.Sync{}, "ip link set eth0 mtu 1400"},
		"fragments of IPv6":      {"eth0", ipvs.Sync{Group6: netip.MustParseAddr("ff02::81"), MaxLen: 9000}, "ip addr add fd09::11/64 dev eth0 nodad"},
	} {
		t.Run(name, func(t *testing.T) {
			d := enter(t, c.iface, c.sync, c.script)
			n, capture := must(syncd.OpenNudger(d.master))(t), must(syncd.OpenCapture(d.master))(t)
			defer n.Close()
			defer capture.Close()
			others := func() string { return sh(t, `grep -E '^(Icmp|Tcp):' /proc/net/snmp`) }
			before := others()
			for i, connections := range []int{1, 0, 39, 40, 41, 3} {
				for port := range connections {
					connect(t, 1000+100*i+port)
				}
				if needed := n.Needed(); needed != (connections > 0) {
					t.Errorf("after %d connections: a nudge is needed: %t", connections, needed)
				}
				if got := flushed(t, n, capture, syncd.Token{Sender: 0xfe01, Number: uint8(i)}); got != connections {
					t.Errorf("%d records before the token, want %d", got, connections)
				}
			}
			if after := others(); after != before {
				t.Errorf("nudges have left IPVS:\n%s\nbefore:\n%s", after, before)
			}
		})
	}
}

// TestKernelListener: a probe is heard with the way on which it came, and two Injectors do not disturb each other.
func TestKernelListener(t *testing.T) {
	d := enter(t, "lo", ipvs.Sync{}, "true")
	l, n := must(syncd.Listen(d.backup))(t), must(syncd.OpenNudger(d.master))(t)
	defer l.Close()
	defer n.Close()
	idle, busy := must(syncd.OpenInjector(d.backup))(t), must(syncd.OpenInjector(d.backup))(t)
	defer idle.Close()
	defer busy.Close()
	must(0, n.Nudge(syncd.Token{Sender: 1}, true))(t) // a backup must not hear its own master
	want := syncd.Token{Sender: 2, Number: 15}
	must(0, busy.Send(syncd.Token{Sender: 3}.Message(d.backup.SyncID+1)))(t)
	must(0, busy.Send(want.Message(d.backup.SyncID)))(t)
	if got, streamed, err := l.Next(); got != want || !streamed || err != nil {
		t.Errorf("heard %v, streamed: %t, %v; want %v on the stream", got, streamed, err, want)
	}
	must(0, busy.Ready(t.Context(), 0))(t)
	// The daemon has read the message, but may not have made its entry yet. That lives for a second.
	for began := time.Now(); ; time.Sleep(time.Millisecond) {
		entries := must(os.ReadFile("/proc/thread-self/net/ip_vs_conn"))(t)
		if bytes.Contains(entries, []byte("7F000210 0002")) {
			return
		} else if time.Since(began) > time.Second {
			t.Fatalf("the daemon did not accept the probe:\n%s", entries)
		}
	}
}

// TestKernelMasterLosesItsAddress: on lo, the kernel sends from an address of another interface.
func TestKernelMasterLosesItsAddress(t *testing.T) {
	d := enter(t, "lo", ipvs.Sync{}, "true")
	if s := d.syncer.Reconcile(t.Context(), d.want); s.Started != 0 {
		t.Fatalf("a working daemon was restarted: %+v", s)
	}
	n, capture := must(syncd.OpenNudger(d.master))(t), must(syncd.OpenCapture(d.master))(t)
	defer n.Close()
	defer capture.Close()
	for i, change := range []string{"ip addr del 10.9.0.11/24 dev eth0; ip addr add 10.8.0.1/24 dev eth0", "ip addr flush dev eth0"} {
		sh(t, change)
		if s := d.syncer.Reconcile(t.Context(), d.want); s.Started != 1 || s.Err != nil {
			t.Fatalf("after %s: %+v", change, s)
		}
		flushed(t, n, capture, syncd.Token{Sender: 1, Number: uint8(i)})
	}
}
