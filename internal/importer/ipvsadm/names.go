package ipvsadm

import (
	"bufio"
	"context"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Names translates between numbers and the names of hosts and network services. The results are
// false if there is no such name.
type Names interface {
	Addr(host string, f ipvs.Family) (netip.Addr, bool)
	Host(a netip.Addr) (string, bool)
	Port(service string, p ipvs.Protocol) (uint16, bool)
	Service(port uint16, p ipvs.Protocol) (string, bool)
}

// SystemNames returns the names that this host knows: from /etc/hosts and DNS, in the order of
// /etc/nsswitch.conf, and from /etc/services. ctx ends all lookups.
func SystemNames(ctx context.Context) Names {
	return &systemNames{ctx: ctx, services: sync.OnceValue(readServices)}
}

type systemNames struct {
	ctx      context.Context
	services func() []networkService
}

func (n *systemNames) Addr(host string, f ipvs.Family) (netip.Addr, bool) {
	network := "ip4"
	if f == ipvs.IPv6 {
		network = "ip6"
	}
	found, err := net.DefaultResolver.LookupNetIP(n.ctx, network, host)
	if err != nil || len(found) == 0 {
		return netip.Addr{}, false
	}
	if f == ipvs.IPv4 {
		return found[0].Unmap(), true
	}
	return found[0], true
}

func (n *systemNames) Host(a netip.Addr) (string, bool) {
	found, err := net.DefaultResolver.LookupAddr(n.ctx, a.String())
	if err != nil || len(found) == 0 {
		return "", false
	}
	return strings.TrimSuffix(found[0], "."), true
}

func (n *systemNames) Port(service string, p ipvs.Protocol) (uint16, bool) {
	for _, s := range n.services() {
		if s.protocol == p.String() && slices.Contains(s.names, service) {
			return s.port, true
		}
	}
	return 0, false
}

func (n *systemNames) Service(port uint16, p ipvs.Protocol) (string, bool) {
	for _, s := range n.services() {
		if s.protocol == p.String() && s.port == port {
			return s.names[0], true
		}
	}
	return "", false
}

// networkService is a line of /etc/services.
type networkService struct {
	names    []string // the official name first
	port     uint16
	protocol string
}

func readServices() []networkService {
	f, err := os.Open("/etc/services")
	if err != nil {
		return nil // without the file, there are no names
	}
	defer f.Close()
	var list []networkService
	for lines := bufio.NewScanner(f); lines.Scan(); {
		text, _, _ := strings.Cut(lines.Text(), "#")
		words := strings.Fields(text)
		if len(words) < 2 {
			continue
		}
		number, protocol, _ := strings.Cut(words[1], "/")
		if port, err := strconv.ParseUint(number, 10, 16); err == nil {
			names := append([]string{words[0]}, words[2:]...)
			list = append(list, networkService{names: names, port: uint16(port), protocol: protocol})
		}
	}
	return list
}
