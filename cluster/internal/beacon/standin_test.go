package beacon

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// know puts an address of a host into the table of a's kernel, as an old entry.
func (b *bench) know(address, host, device string) {
	b.t.Helper()
	at := strings.TrimSpace(b.in(host, "cat /sys/class/net/eth0/address"))
	b.in("a", fmt.Sprintf("ip neigh replace %s lladdr %s nud stale dev %s", address, at, device))
}

func (b *bench) awaitStandIn(want string) {
	b.t.Helper()
	b.await(want, func() string { return b.a.Status(b.now, lease).StandIn })
	if has := b.a.Link().StandIn; has != (want != "") {
		b.t.Errorf("the rules know of a stand-in: %t", has)
	}
}

func TestKernelStandIn(t *testing.T) {
	for network, gone := range map[string]string{"10.9.0.": "10.9.0.2", "2001:db8::": "2001:db8::2"} {
		t.Run(network, func(t *testing.T) {
			b := newBench(t)
			b.in("r", "ip address flush dev eth0; ip address add "+network+"50/24 dev eth0")
			b.know(gone, "r", "eth0") // it is asked first
			b.know(network+"12", "b", "eth0")
			b.know(network+"50", "r", "eth0")
			b.asksNeighbors = true
			b.start(network, "eth0")
			b.awaitStandIn(network + "50")
			b.awaitStatus(b.a, "cluster port", "link eth0", "gateway: "+problemNoGateway)
			b.in("sw", "ip link set b-eth0 down")
			b.awaitAnswer(b.a)
			if !b.a.Link().NoGateway {
				t.Error("the stand-in counts as a gateway")
			}
			b.in("sw", "ip link set b-eth0 up; ip link set r-eth0 down")
			b.awaitStandIn("")
		})
	}
}

func TestKernelNoStandIn(t *testing.T) {
	const move = "; ip address flush dev eth0; ip address add 10.9.0.11/24 dev top"
	for name, c := range map[string]struct {
		off                 bool
		setUp, device, host string
	}{
		"without the key":  {off: true, setUp: "true", device: "eth0", host: "r"},
		"only the peer":    {setUp: "true", device: "eth0", host: "b"},
		"on a bridge":      {setUp: "ip link add top up type bridge; ip link set eth0 master top" + move, device: "top", host: "r"},
		"without a source": {setUp: "ip address flush dev eth0; ip address add 10.9.0.11/32 dev lo; ip route add 10.9.0.0/24 dev eth0", device: "eth0", host: "r"},
		"with a gateway":   {setUp: "ip route add default via 10.9.0.2", device: "eth0", host: "r"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.in("a", c.setUp)
			if c.host == "b" {
				b.in("sw", "ip link del r-eth0")
				b.in("a", "ip neigh flush all")
			}
			b.in(c.host, "ip address add 10.9.0.50/24 dev eth0")
			b.know("10.9.0.50", c.host, c.device)
			b.asksNeighbors = !c.off
			b.start("10.9.0.", c.device)
			b.await("true", func() string { return fmt.Sprint(len(b.a.heard) > 10) })
			b.a.answers = 0
			for range 100 {
				b.a.AskGateway(b.now)
				b.tick()
			}
			if status := b.a.Status(b.now, lease); b.a.answers != 0 || status.StandIn != "" {
				t.Errorf("%d answers; %+v", b.a.answers, status)
			}
		})
	}
}

// A switch with ARP suppression answers the questions to all hosts, but not those to one that it cannot reach.
func TestKernelStandInIsAskedByUnicast(t *testing.T) {
	testenv.Program(t, "nft")
	for _, network := range []string{"10.9.0.", "2001:db8::"} {
		t.Run(network, func(t *testing.T) {
			b := newBench(t)
			b.in("r", "ip address flush dev eth0; ip address add "+network+"50/24 dev eth0")
			b.know(network+"50", "r", "eth0")
			b.asksNeighbors = true
			b.start(network, "eth0")
			b.awaitStandIn(network + "50")

			b.in("r", "ip link set eth0 address 02:00:00:00:00:50")
			b.awaitAnswer(b.a)

			// A switch may also recognise a question to all hosts by its IPv6 destination.
			b.in("r", `nft 'add table ip6 t; add chain ip6 t c { type filter hook input priority 0; }; add rule ip6 t c ip6 daddr ff00::/8 drop'`)
			for range 20 {
				b.tick()
			}
			b.awaitAnswer(b.a)
			b.in("r", "nft flush ruleset")

			b.in("r", `nft 'add table netdev t; add chain netdev t c { type filter hook ingress device eth0 priority 0; }; add rule netdev t c ether daddr 02:00:00:00:00:50 drop'`)
			b.awaitStandIn("")
			b.a.answers = 0
			for i := range 300 {
				if b.tick(); i%7 == 6 { // out of step with the searches, whose answers AskGateway would discard
					b.a.AskGateway(b.now)
				}
			}
			if b.a.answers != 0 || b.a.Link().StandIn {
				t.Errorf("%d answers of a neighbour that is out of reach", b.a.answers)
			}

			b.in("r", "nft flush ruleset")
			b.awaitStandIn(network + "50")
		})
	}
}
