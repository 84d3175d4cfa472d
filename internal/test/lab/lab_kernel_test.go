package lab

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const (
	patience = time.Minute
	moment   = 100 * time.Millisecond // for what must not happen
)

// threeHosts returns the hosts .1, .2 and .3 of both families. The last two have an echo server on port 7.
func threeHosts(t *testing.T) (n Network, client string, a, b *Server) {
	n = New(t, "lan")
	var servers []*Server
	for i := 1; i <= 3; i++ {
		s := &Server{Host: fmt.Sprint(n.Prefix, "h", i)}
		n.AddHost(s.Host)
		n.Sysctl(s.Host, "net.ipv6.conf.default.accept_dad=0")
		n.Link("lan", s.Host, "eth0", nil, fmt.Sprintf("10.9.0.%d/24", i), fmt.Sprintf("fd09::%d/64", i))
		n.must(errors.Join(s.Listen("tcp", ":7"), s.Listen("udp", ":7")))
		t.Cleanup(s.Close)
		servers = append(servers, s)
	}
	return n, servers[0].Host, servers[1], servers[2]
}

// open connects to port 7 of the host .2.
func open(n Network, client string, c *Conn) *Conn {
	n.T.Helper()
	c.To = netip.MustParseAddrPort("10.9.0.2:7")
	n.must(c.Open(client), "open")
	n.T.Cleanup(c.Close)
	n.must(c.Ping(patience), "first ping")
	return c
}

func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(patience); !holds(); time.Sleep(ProbeInterval) {
		if time.Now().After(end) {
			t.Fatalf("no %s", what)
		}
	}
}

func TestKernelProbeSeesTwoOwners(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	for from, vip := range map[string]string{"10.9.0.1": "10.9.0.100/32", "fd09::1": "fd09::100/128"} {
		n, client, a, b := threeHosts(t)
		p := n.NewProbe(client, netip.MustParseAddr(from), netip.MustParsePrefix(vip).Addr(), ProbeInterval)
		p.Watch("a", a.Host, "eth0")
		p.Watch("b", b.Host, "eth0")
		owners := func(want ...string) {
			t.Helper()
			await(t, fmt.Sprint("owners ", want, " of ", vip), func() bool { return slices.Equal(p.Owners(), want) })
		}
		overlaps := func() bool { _, overlap := MovesOf(p.Accepted()); return overlap > 0 }
		n.Address(a.Host, "eth0", vip)
		owners("a")
		n.RemoveHost(a.Host)
		owners()
		n.Address(b.Host, "eth0", vip)
		owners("b")
		if overlaps() || p.Proof() != "" || !slices.Equal(p.History(), []string{"a", "b"}) {
			t.Fatalf("after a move of %s: overlap %t, proof %q, history %v", vip, overlaps(), p.Proof(), p.History())
		}

		p.Excuse(true)
		n.AddHost(a.Host)
		n.Link("lan", a.Host, "eth0", nil, "10.9.0.2/24", "fd09::2/64", vip)
		p.Watch("a", a.Host, "eth0")
		owners("a", "b")
		if await(t, "overlap", overlaps); p.Proof() != "" {
			t.Errorf("in spite of the excuse: %s", p.Proof())
		}
		p.Excuse(false)
		await(t, "proof", func() bool { return strings.HasPrefix(p.Proof(), "[a b] of "+p.VIP.String()) })
	}
}

func TestKernelConnSeesFailures(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	n, client, a, b := threeHosts(t)
	idle, busy := open(n, client, &Conn{}), open(n, client, &Conn{})
	pushed, flow := open(n, client, &Conn{Pinned: true, ServerFirst: true}), open(n, client, &Conn{UDP: true, Pinned: true})
	all := []*Conn{idle, pushed, flow}

	a.Hangs.Store(true)
	if lost, why := Lost(all, moment); len(lost) != len(all) || !errors.Is(why[0], ErrNoAnswer) {
		t.Errorf("with a server that hangs: %v", why)
	}
	a.Hangs.Store(false)
	if _, why := Lost(all, patience); why != nil {
		t.Fatalf("after it has woken up: %v", why)
	}

	foreign := open(n, client, &Conn{Pinned: true})
	foreign.Far().send([]byte{kindPing, 0, 0, 1, 0, 0, 0, 0})
	if err := foreign.Ping(patience); err == nil || !strings.Contains(err.Error(), "not its own") {
		t.Errorf("with the answer to another client: %v", err)
	}

	go busy.KeepBusy(func() time.Duration { return time.Millisecond }, patience)
	await(t, "traffic", func() bool { return busy.Stats().Answered > 3 })
	n.Address(b.Host, "eth0", "10.9.0.2/32")
	mac := n.MAC(b.Host, "eth0")
	n.Change(client, "eth0", func(link netlink.Link) error {
		return netlink.NeighSet(&netlink.Neigh{LinkIndex: link.Attrs().Index, State: netlink.NUD_PERMANENT, IP: net.IPv4(10, 9, 0, 2), HardwareAddr: mac})
	})
	if err := flow.Ping(patience); err == nil || !strings.Contains(err.Error(), "it reaches "+b.Host) {
		t.Errorf("UDP to another server: %v", err)
	}
	if err := idle.Ping(patience); !errors.Is(err, unix.ECONNRESET) {
		t.Errorf("TCP to another server: %v, want a reset", err)
	}
	await(t, "reset of the busy connection", func() bool { return errors.Is(busy.Stats().Err, unix.ECONNRESET) })

	b.Close()
	refused := &Conn{To: idle.To}
	n.must(refused.Open(client), "open")
	defer refused.Close()
	if err := refused.Established(patience); !errors.Is(err, unix.ECONNREFUSED) {
		t.Errorf("without a server: %v", err)
	}
}

func TestKernelCutsAndCables(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	n, client, a, _ := threeHosts(t)
	other, otherClient, _, _ := threeHosts(t)
	flow := open(n, client, &Conn{UDP: true, Lossy: true})
	for name, set := range map[string]func(broken bool){
		"cable": func(broken bool) { n.Cable(a.Host, !broken) },
		"cut":   func(broken bool) { n.Cut(map[bool][]string{true: {"ip daddr 10.9.0.2"}}[broken]...) },
	} {
		set(true)
		if err := flow.Ping(moment); !errors.Is(err, ErrNoAnswer) {
			t.Errorf("%s: %v, want no answer", name, err)
		}
		open(other, otherClient, &Conn{}) // the same addresses on another switch
		set(false)
		await(t, "answer after the "+name, func() bool { return flow.Ping(moment) == nil })
	}
}

func TestKernelDelayAndLoss(t *testing.T) {
	testenv.Need(t, testenv.Guest) // for netem
	n, client, a, _ := threeHosts(t)
	flow := open(n, client, &Conn{UDP: true})
	n.Impair(a.Host, "eth0", Impairment{Delay: moment})
	n.Impair(n.Switch(), Port(a.Host, "eth0"), Impairment{Delay: 2 * moment})
	began := time.Now()
	if err := flow.Ping(patience); err != nil || time.Since(began) < 3*moment {
		t.Errorf("a ping took %v, want at least %v: %v", time.Since(began), 3*moment, err)
	}
	n.Impair(n.Switch(), Port(a.Host, "eth0"), Impairment{})
	n.Impair(a.Host, "eth0", Impairment{Loss: 50})
	const sent = 100 // all fit into the buffer of a socket
	for range sent {
		n.must(flow.Send(patience), "send")
	}
	await(t, "last answer", func() bool { return flow.Ping(moment) == nil })
	if s := flow.Stats(); s.Answered < sent/5 || s.Sent-s.Answered < sent/5 { // by chance, once in 10^9 runs
		t.Errorf("%d of %d were answered, want about half", s.Answered, s.Sent)
	}
}
