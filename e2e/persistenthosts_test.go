package e2e_test

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strings"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// A stickyServer is a real server for persistent clients.
type stickyServer struct {
	number  int      // the last part of its addresses; it has a spare one that is higher by 10
	checked *backend // answers only health checks, so that sessions can outlast a failure
	drained bool
	failed  bool
}

func (s *stickyServer) String() string { return fmt.Sprint("r", s.number) }

func (s *stickyServer) takesNewClients() bool { return !s.drained && !s.failed }

func (s *stickyServer) spare() netip.Addr { return natAddress(0, s.number+10) }

func (s *stickyServer) has(a netip.Addr) bool {
	return a == natAddress(0, s.number) || a == natAddress(1, s.number) || a == s.spare()
}

// addStickyHosts adds a host for all clients, and three real servers that answer TCP and UDP on these ports.
func (l *lab) addStickyHosts(ports ...uint16) (servers []*stickyServer) {
	l.client = l.prefix + "c"
	l.host(l.client, "10.9.0.65")
	l.net().Address(l.client, "eth0", "2001:db8::65/64")
	for number := 21; number <= 23; number++ {
		s := &stickyServer{number: number}
		ns := l.drouteHost(s.String(), natAddress(0, number).String(), pairVIP)
		l.net().Address(ns, "eth0", natAddress(1, number).String()+"/64", s.spare().String()+"/24")
		l.net().Address(ns, "lo", pairVIP6+"/128")
		l.defaultRoutes(ns, "10.9.0.65", "2001:db8::65")
		s.checked = l.serveOn(ns, "79")
		echo := &netlab.Server{Host: ns}
		l.t.Cleanup(echo.Close)
		for _, port := range ports {
			must(l.t, echo.Listen("tcp", fmt.Sprint(":", port)))
			for family := range 2 { // an answer must come from the VIP
				must(l.t, echo.Listen("udp", netip.AddrPortFrom(natAddress(family, 100), port).String()))
			}
		}
		servers = append(servers, s)
	}
	return servers
}

// addClientAddress gives the clients' host an address in one of 256 networks, which have 24 or 64 bits.
func (l *lab) addClientAddress(family, network, last int) netip.Addr {
	a := netip.MustParseAddr(fmt.Sprintf([]string{"10.7.%d.%d", "2001:db8:7:%d::%d"}[family], network, last))
	l.net().Address(l.client, "lo", netip.PrefixFrom(a, a.BitLen()).String())
	return a
}

// connectionList returns the node's /proc/net/ip_vs_conn.
func (n *node) connectionList() string { return n.connectionListIn(4096) }

// connectionListIn begins with a read of that many bytes. While entries expire, the kernel skips some where two reads
// meet, so lists that begin alike may lack the same ones.
func (n *node) connectionListIn(first int) string {
	var text strings.Builder
	n.lab.net().Do(n.ns, func() error {
		f, err := os.Open("/proc/thread-self/net/ip_vs_conn")
		if err != nil {
			return err
		}
		defer f.Close()
		page := make([]byte, 4096)
		for size := first; ; size = len(page) {
			count, err := f.Read(page[:size])
			text.Write(page[:count])
			if errors.Is(err, io.EOF) {
				return nil
			} else if err != nil {
				return err
			}
		}
	})
	return text.String()
}

// templatesIn returns the server of each client or network that has a valid template in a connectionList.
func templatesIn(list string) map[netip.Addr]netip.Addr {
	servers := map[netip.Addr]netip.Addr{}
	for line := range strings.Lines(list) {
		if !strings.Contains(line, " 0000 ") {
			continue
		}
		f := strings.Fields(line)
		client := listedAddress(f[1])
		valid := f[2] == "0000" && f[4] != "FFFF"
		if _, hidden := servers[client]; valid && !hidden { // the kernel uses the first one
			servers[client] = listedAddress(f[5])
		}
	}
	return servers
}

func listedAddress(field string) netip.Addr {
	bytes, _ := hex.DecodeString(strings.ReplaceAll(field, ":", ""))
	a, _ := netip.AddrFromSlice(bytes)
	return a
}

// entriesFrom returns the lines of the node's connectionList whose client is in a network.
func (n *node) entriesFrom(network netip.Prefix) (lines string) {
	for line := range strings.Lines(n.connectionList()) {
		if network.Contains(listedAddress(strings.Fields(line)[1])) {
			lines += n.name + ": " + line
		}
	}
	return lines
}
