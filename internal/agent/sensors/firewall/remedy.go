package firewall

import (
	"fmt"
	"net/netip"
	"os/exec"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall/ruleset"
	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// An owner is the program that wrote a rule.
type owner string

const (
	firewalld owner = "firewalld"
	ufw       owner = "ufw"
	docker    owner = "Docker's forward policy"
	kube      owner = "kube-proxy"
	iptables  owner = "iptables"
	nftables  owner = "nftables"
)

func ownerOf(at ruleset.Place, kind Kind) owner {
	policy := at.Handle == 0 && at.Table == "filter"
	switch {
	case at.Table == "firewalld":
		return firewalld
	case kind == Replies && (at.Chain == "KUBE-FORWARD" || at.Table == kubeTable):
		return kube
	case at.Family == "inet" || !slices.Contains([]string{"filter", "raw", "mangle", "security"}, at.Table) ||
		!slices.Contains([]string{"PREROUTING", "INPUT", "FORWARD"}, at.Base):
		return nftables
	case policy && kind == Replies && at.Reaches("DOCKER-USER"):
		return docker
	case strings.HasPrefix(at.Chain, "ufw"), policy && (at.Reaches("ufw-user-input") || at.Reaches("ufw6-user-input")):
		return ufw
	}
	return iptables
}

// A selector describes the packets of a service, or those of a real server, in the words of each program.
type selector struct {
	address, protocol string // protocol is empty if it is unknown
	port, last        uint16 // port 0: all; last 0: only that port
	reply, ipv6       bool
	afterSYN, program bool
	// out is the interface through which a reply leaves.
	out  string
	from string // empty: all clients
}

func either[T any](first bool, a, b T) T {
	if first {
		return a
	}
	return b
}

// ports returns the port, or the range with that sign between its ends.
func (s selector) ports(sign string) string {
	return fmt.Sprint(s.port) + either(s.last > s.port, fmt.Sprint(sign, s.last), "")
}

func (s selector) nft() string {
	text := fmt.Sprintf("%s %s %s", either(s.ipv6, "ip6", "ip"), either(s.reply, "saddr", "daddr"), s.address)
	if s.from != "" {
		text += fmt.Sprintf(" %s saddr %s", either(s.ipv6, "ip6", "ip"), s.from)
	}
	if s.port != 0 {
		text += fmt.Sprintf(" %s %s %s", s.protocol, either(s.reply, "sport", "dport"), s.ports("-"))
	} else if s.protocol != "" {
		text += " meta l4proto " + s.protocol
	}
	return text + either(s.afterSYN, " tcp flags '&' syn == 0", "")
}

func (s selector) iptables() string {
	text := either(s.from != "", "-s "+s.from+" ", "") + either(s.reply, "-s ", "-d ") + s.address + either(s.protocol != "", " -p "+s.protocol, "")
	return text + either(s.port != 0, fmt.Sprintf(" --%s %s", either(s.reply, "sport", "dport"), s.ports(":")), "")
}

func (s selector) ufw() string {
	text := either(s.protocol != "", "proto "+s.protocol+" ", "") + either(s.from != "", "from "+s.from+" ", "") + either(s.reply, "from ", "to ") + s.address
	return text + either(s.port != 0, " port "+s.ports(":"), "")
}

// remedy says how to let p, a packet of the service with that key, pass the place that drops it.
func remedy(o owner, kind Kind, key ipvs.ServiceKey, p ruleset.Packet, at ruleset.Place) string {
	s := selector{address: p.To.String(), port: p.ToPort, ipv6: p.IPv6, afterSYN: kind == Later || kind == Closing}
	if kind == Replies {
		s.address, s.port, s.reply, s.out = p.From.String(), p.FromPort, true, p.Out.Name
	}
	for _, ports := range key.PortRanges() {
		if key.IsList() && ports.First <= s.port && s.port <= ports.Last {
			s.port, s.last = ports.First, ports.Last
		}
	}
	if p.Protocol == 0 {
		s.port = 0
	} else {
		s.protocol = ipvs.Protocol(p.Protocol).String()
	}
	advice, command := s.pass(o, at)
	return advice + command
}

// pass returns the two parts of a remedy for these packets.
func (s selector) pass(o owner, at ruleset.Place) (advice, command string) {
	command = either(s.ipv6, "ip6tables", "iptables")
	accept := s.iptables() + either(s.afterSYN, " --tcp-flags SYN NONE", "") + " -j ACCEPT"
	const keep = "add to the saved rules, and run: "
	switch {
	case o == firewalld:
		return s.firewalld(at)
	// kube-proxy puts its rules first when it starts, so no accept would last. The answers to health checks stay tracked.
	case o == kube && at.UsesXTables():
		return keep, command + " -t raw -I PREROUTING " + s.iptables() + " -m addrtype ! --dst-type LOCAL -j CT --notrack"
	case o == kube:
		return keep, "nft 'table inet ipvs { chain replies { type filter hook prerouting priority raw; " + s.nft() + " fib daddr type != local notrack; }; }'"
	case o == docker:
		return keep, fmt.Sprintf("%s -I DOCKER-USER %s", command, accept)
	case o == ufw && (s.afterSYN || s.protocol == "sctp"):
		six := either(s.ipv6, "6", "")
		// Its commands cannot put a rule before the one that drops invalid packets, and do not know SCTP.
		return "run: ", fmt.Sprintf(`sed -i '0,/^-A ufw%s-before-/s//-A ufw%[1]s-before-%s %s\n&/' /etc/ufw/before%[1]s.rules; ufw reload`, six, either(s.reply, "forward", "input"), accept)
	case o == ufw:
		return "run: ", "ufw " + either(s.reply, "route ", "") + "prepend allow " + s.ufw()
	case o == iptables && (at.UsesXTables() || installed(command)):
		return keep, fmt.Sprintf("%s %s-I %s %s", command, either(at.Table == "filter", "", "-t "+at.Table+" "), at.Base, accept)
	}
	return keep, fmt.Sprintf("nft insert rule %s %s %s %s accept", at.Family, word(at.Table), word(at.Base), s.nft())
}

func installed(program string) bool {
	_, err := exec.LookPath(program)
	return err == nil
}

// A hole is what a place must let pass to a program.
type hole struct {
	selector
	at ruleset.Place
}

// widen adds a port for a client, of which the zero value stands for all. Adjacent ports share a hole.
func widen(holes []hole, client netip.Addr, key ipvs.ServiceKey, at ruleset.Place) []hole {
	s := selector{address: key.Addr.String(), protocol: key.Protocol.String(), port: key.Port, ipv6: key.Addr.Is6(), program: true, from: either(client.IsValid(), client.String(), "")}
	below := s
	below.port--
	if i := slices.Index(holes, hole{below, at}); i >= 0 {
		holes[i].last = key.Port
		return holes
	}
	return append(holes, hole{s, at})
}

// admit says how to make the holes.
func admit(holes []hole) string {
	var steps []string
	var given string
	for _, h := range holes {
		advice, command := h.pass(ownerOf(h.at, Opening), h.at)
		if step := either(advice == given, "", advice) + command; step != "" {
			steps, given = append(steps, step), advice
		}
	}
	return strings.Join(steps, "; ")
}

var plain = lazy.MustCompile(`^[\w./-]+$`)

// word quotes a name for the shell.
func word(name string) string {
	return either(plain().MatchString(name), name, "'"+strings.ReplaceAll(name, "'", `'\''`)+"'")
}
