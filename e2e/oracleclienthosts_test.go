package e2e_test

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

const checkedPort = 79

// A siteNetwork has the real servers and the clients of one side of an oracle.
type siteNetwork struct {
	*oracleSide
	checks []*backend // of each server; sessions do not depend on them
}

func newSiteNetwork(side *oracleSide, site *drawnSite) *siteNetwork {
	const clients, router = "10.64.0.0/10", "10.9.0.65"
	n, director := &siteNetwork{oracleSide: side}, side.hosts[0]
	n.client = n.prefix + "c"
	n.host(n.client, router)
	n.runIn(n.client, "ip", "route", "add", "local", clients, "dev", "lo")
	n.net().Sysctl(director.ns, "net.ipv4.ip_forward=1", "net.ipv4.conf.all.send_redirects=0", "net.ipv4.conf.eth0.send_redirects=0")
	marks := ""
	for _, s := range site.services {
		if s.address == "fwmark" {
			marks += fmt.Sprintf("ip daddr %s th dport %d meta mark set %[2]d; ", oracleVIP, s.port)
		}
	}
	director.sh("ip route add " + clients + " via " + router + " && nft 'table ip marks { chain in { type filter hook prerouting priority -150; " + marks + "}; }'")
	for server := range site.servers {
		direct, translated := serverAddress(server, "DR"), serverAddress(server, "NAT")
		ns := n.drouteHost(fmt.Sprint("r", server+1), direct, oracleVIP)
		n.net().Address(ns, "eth0", translated+"/24")
		n.runIn(ns, "sh", "-ec", fmt.Sprintf("ip link set tunl0 up; ip address add %s/32 dev tunl0; ip route add default via %s; ip route add default via %s table 9; ip rule add from %s to %s table 9",
			oracleVIP, router, director.address, translated, clients))
		n.net().Sysctl(ns, "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.tunl0.rp_filter=0")
		echo := &netlab.Server{Host: ns}
		n.t.Cleanup(echo.Close)
		for _, s := range site.services {
			address := oracleVIP
			if s.forward == "NAT" {
				address = translated
			}
			must(n.t, echo.Listen(strings.ToLower(s.protocol), fmt.Sprint(address, ":", s.port)))
		}
		n.checks = append(n.checks, n.serveOn(ns, fmt.Sprint(checkedPort)))
	}
	return n
}

// change brings a server from one state into another.
func (n *siteNetwork) change(server int, from, to serverWorld) {
	switch b := n.checks[server]; {
	case to.sick && !from.sick:
		b.kill()
	case from.sick && !to.sick:
		b.start()
	case to.silent && !from.silent:
		b.silence()
	case from.silent && !to.silent:
		b.speak()
	}
}

// An answer is what a client gets: the index of a server, or one of these.
type answer int

const (
	answerRefused answer = -1 - iota
	answerMissing
)

func (a answer) String() string {
	switch a {
	case answerRefused:
		return "a reset"
	case answerMissing:
		return "no answer"
	}
	return fmt.Sprint("r", int(a)+1)
}

// clientAddress gives each client a network of its own.
func clientAddress(client, last int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, byte(64 + client>>8), byte(client), byte(last)})
}

// connect opens a session or a flow, which the caller closes. A refusal counts as no answer, because a client that gets the
// ICMP error within its call of connect ignores it.
func (n *siteNetwork) connect(s *drawnService, from netip.Addr) (*netlab.Conn, answer) {
	c := &netlab.Conn{
		From: netip.AddrPortFrom(from, 0), To: netip.AddrPortFrom(netip.MustParseAddr(oracleVIP), uint16(s.port)),
		UDP: s.udp(), Pinned: true, Roams: true,
	}
	if err := c.Open(n.client); err != nil {
		n.t.Errorf("with %s: %v", n.program, err)
		return c, answerMissing
	}
	if a := n.ask(c); a != answerRefused {
		return c, a
	}
	return c, answerMissing
}

// ask sends a message. It repeats a datagram once, as a program would.
func (n *siteNetwork) ask(c *netlab.Conn) answer {
	const within = 300 * time.Millisecond
	err := c.Ping(within)
	if c.UDP && errors.Is(err, netlab.ErrNoAnswer) {
		err = c.Ping(within)
	}
	switch {
	case errors.Is(err, netlab.ErrNoAnswer):
		return answerMissing
	case err != nil:
		return answerRefused
	}
	return answer(slices.IndexFunc(n.checks, func(b *backend) bool { return b.ns == c.Far().Server }))
}
