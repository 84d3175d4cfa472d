package e2e_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// crowdTable has checks, whose connections need conntrack entries too.
var crowdTable = strings.Replace(natPortTable, "snat: auto", "snat: auto, checks: [tcp], health: {fail_open: never}", 1)

// A crowd is the short connections of real clients to port 80.
type crowd struct {
	all, served, prompt atomic.Int64
}

func (c *crowd) String() string {
	return fmt.Sprintf("%d of %d clients are served, %d without a retransmission", c.served.Load(), c.all.Load(), c.prompt.Load())
}

// visit sends so many clients a second, each of which tries twice. It returns when ctx and the last client have ended.
func (l *lab) visit(ctx context.Context, rate int) *crowd {
	const retransmission = time.Second
	var c crowd
	var clients sync.WaitGroup
	defer clients.Wait()

	atRate(ctx, rate, func(int) {
		c.all.Add(1)
		clients.Go(func() {
			began := time.Now()
			conn := &netlab.Conn{To: l.targets()[0], Graceful: true}
			if conn.Open(l.client) != nil {
				return
			}
			defer conn.Close()

			if conn.Ping(2*retransmission) != nil {
				return
			}
			c.served.Add(1)
			if time.Since(began) < retransmission {
				c.prompt.Add(1)
			}
		})
	})
	return &c
}

// sendSYNs sends port 80 so many SYNs a second until stop is called. The directors discard the answers.
func (l *lab) sendSYNs(rate int) (stop func()) {
	const ports = 50_000
	for _, n := range l.nodes {
		n.addExit()
	}

	var socket int
	l.net().Do(l.client, func() (err error) {
		socket, err = unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
		return err
	})

	to := l.targets()[0]
	ctx, cancel := context.WithCancel(l.t.Context())
	var sending sync.WaitGroup
	sending.Go(func() {
		defer unix.Close(socket)
		atRate(ctx, rate, func(i int) {
			from := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 10, 0, byte(100 + i/ports)}), uint16(10_000+i%ports))
			_ = unix.Sendto(socket, synPacket(from, to), unix.MSG_DONTWAIT, &unix.SockaddrInet4{Addr: to.Addr().As4()}) // fails while nobody has the VIP
		})
	})
	stop = func() { cancel(); sending.Wait() }
	l.t.Cleanup(stop)
	return stop
}

// synPacket returns an IPv4 packet, whose own checksum the kernel fills in.
func synPacket(from, to netip.AddrPort) []byte {
	packet := make([]byte, 40)
	ip, tcp := packet[:20], packet[20:]
	*(*[4]byte)(ip[12:]), *(*[4]byte)(ip[16:]) = from.Addr().As4(), to.Addr().As4()
	binary.BigEndian.PutUint16(tcp, from.Port())
	binary.BigEndian.PutUint16(tcp[2:], to.Port())
	binary.BigEndian.PutUint32(tcp[4:], 1_000_000)
	copy(tcp[12:], []byte{5 << 4, tcpSYN, 0xff, 0xff})

	// With the addresses, these two bytes are the pseudo header.
	ip[9], ip[11] = unix.IPPROTO_TCP, byte(len(tcp))
	binary.BigEndian.PutUint16(tcp[16:], netlab.Checksum(packet[8:]))
	copy(ip, []byte{0x45, 0, 0, byte(len(packet)), 0, 0, 0x40, 0, 64, unix.IPPROTO_TCP, 0, 0})
	return packet
}

// TestNATCrowdedTable: a table that cannot grow serves every client, while first closed and then half-open connections
// would fill it. The held flows survive that, and the loss of the owner amid the flood.
func TestNATCrowdedTable(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	const limit = 512
	s := newLab(t, aPair, sourceNAT, slowly)
	s.ports = s.ports[:1]
	s.limitConntrack(limit)
	owner := s.startWith(crowdTable)
	held := s.openFlows(48)

	expect := func(when string, c *crowd) {
		t.Logf("%s: %s", when, c)
		if c.served.Load() != c.all.Load() {
			s.fail("%s: %s", when, c)
		}
		owner.mustHA("status", "--check")
		s.mustWork(when, held)
	}
	expect("closed connections", s.visit(s.lasting(10*time.Second), limit/8))

	s.sendSYNs(limit / 8)
	expect("a flood", s.visit(s.lasting(10*time.Second), limit/32))
	if out := owner.ipvsadm("-Sn"); strings.Count(out, " -w 1") != 8 {
		s.fail("the flood has cost a server its weight:\n%s", out)
	}

	if testenv.Offered(testenv.Full) {
		heir := s.others(owner)[0]
		heir.mustHA("transfer", heir.name)
		s.mustWork("transfer", held)
		owner = s.awaitOwners(api.DefaultGroup)[api.DefaultGroup]
	}
	s.cutPower(owner, held)
}

// becomeFirstNamespace makes the guest's first network namespace the host of d1, because no other may size the conntrack table.
func (n *node) becomeFirstNamespace() {
	l := n.lab
	l.net().RemoveHost(n.ns)
	l.run("ip", "netns", "attach", n.ns, "1")
	l.runIn(n.ns, "ip", "link", "set", "lo", "up")
	l.net().Sysctl(n.ns, "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1", "net.ipv6.conf.default.accept_dad=0")
	l.link(l.bridge, n.ns, "eth0", n.address+"/24", natAddress(1, 11).String()+"/64")
}

// TestNATEnlargesTable: a crowded table gets a higher limit, which a restart keeps. The kernel's buckets suffice for its entries.
func TestNATEnlargesTable(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Guest, testenv.Full)
	const limit = 512
	s := newLab(t, aPair, sourceNAT, slowly)
	s.ports = s.ports[:1]
	first := s.nodes[0]
	first.becomeFirstNamespace()
	s.limitConntrack(limit)

	s.startWith(crowdTable)
	held, buckets := s.openFlows(48), first.setting("net/netfilter/nf_conntrack_buckets")
	if size := first.setting("net/netfilter/nf_conntrack_max"); size != fmt.Sprint(limit) {
		t.Errorf("a table with room has grown to %s entries", size)
	}

	if c := s.visit(s.lasting(12*time.Second), limit/8); c.prompt.Load() != c.all.Load() || first.tracked() <= limit {
		s.fail("%s", c)
	}
	t.Log(first.awaitEvent(first.name, "conntrack-enlarged", fmt.Sprint("from ", limit)).Cause)
	if wait := first.setting("net/netfilter/nf_conntrack_tcp_timeout_time_wait"); wait != "120" {
		t.Errorf("TIME_WAIT lasts %s s", wait)
	}

	size := first.setting("net/netfilter/nf_conntrack_max")
	first.kill(syscall.SIGTERM)
	first.start()
	s.awaitWhole()
	first.awaitCheck()
	if now := first.setting("net/netfilter/nf_conntrack_max"); now != size {
		t.Errorf("a restart has changed the size from %s to %s", size, now)
	}
	if now := first.setting("net/netfilter/nf_conntrack_buckets"); now != buckets {
		t.Errorf("%d entries have changed the buckets from %s to %s", first.tracked(), buckets, now)
	}
	s.mustWork("growth and a restart", held)
}
