package firewall

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/diagnose/firewall/ruleset"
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
	afterSYN          bool
	from              string // empty: all clients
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

// untrackReplies leaves out the answers to health checks, which need tracking.
const untrackReplies = " -m addrtype ! --dst-type LOCAL -j CT --notrack"

// remedy says how to let p, a packet of the service with that key, pass the place that drops it.
func remedy(o owner, kind Kind, key ipvs.ServiceKey, p ruleset.Packet, at ruleset.Place) string {
	s := selector{address: p.To.String(), port: p.ToPort, ipv6: p.IPv6, afterSYN: kind == Later || kind == Closing}
	if kind == Replies {
		s.address, s.port, s.reply = p.From.String(), p.FromPort, true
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
		return s.firewalld(at), ""
	case o == kube: // it puts its rules first when it starts, so no accept would last
		return keep, command + " -t raw -I PREROUTING " + s.iptables() + untrackReplies
	case o == docker:
		return keep, fmt.Sprintf("%s -I DOCKER-USER %s", command, accept)
	case o == ufw && (s.afterSYN || s.protocol == "sctp"):
		six := either(s.ipv6, "6", "")
		return fmt.Sprintf("make this the first rule in /etc/ufw/before%s.rules, and run ufw reload: -A ufw%s-before-%s %s", six, six, either(s.reply, "forward", "input"), accept), ""
	case o == ufw:
		return "run: ", "ufw " + either(s.reply, "route ", "") + "prepend allow " + s.ufw()
	case o == iptables:
		return keep, fmt.Sprintf("%s %s-I %s %s", command, either(at.Table == "filter", "", "-t "+at.Table+" "), at.Base, accept)
	}
	return keep, fmt.Sprintf("nft insert rule %s %s %s %s accept", at.Family, word(at.Table), word(at.Base), s.nft())
}

// A hole is what a place must let pass to a program.
type hole struct {
	selector
	at ruleset.Place
}

// widen adds a port for a client, of which the zero value stands for all. Adjacent ports share a hole.
func widen(holes []hole, client netip.Addr, key ipvs.ServiceKey, at ruleset.Place) []hole {
	s := selector{address: key.Addr.String(), protocol: key.Protocol.String(), port: key.Port, ipv6: key.Addr.Is6(), from: either(client.IsValid(), client.String(), "")}
	below := s
	below.port--
	if i := slices.Index(holes, hole{below, at}); i >= 0 {
		holes[i].last = key.Port
		return holes
	}
	return append(holes, hole{s, at})
}

// admit says how to make the holes. It does not reload firewalld, which would close all ports that are not permanent.
func admit(holes []hole) string {
	var steps []string
	var given string
	for _, h := range holes {
		o := ownerOf(h.at, Opening)
		advice, command := h.pass(o, h.at)
		if o == firewalld && !denies(h.at) {
			rich := fmt.Sprintf("--add-rich-rule 'rule family=%s source address=%s port port=%s protocol=%s accept'", either(h.ipv6, "ipv6", "ipv4"), h.from, h.ports("-"), h.protocol)
			option := either(h.from != "", rich, "--add-port "+h.ports("-")+"/"+h.protocol)
			advice, command = "run: ", "for p in '' --permanent; do firewall-cmd $p "+zoneOption(h.at)+option+"; done"
		}
		if step := either(advice == given, "", advice) + command; step != "" {
			steps, given = append(steps, step), advice
		}
	}
	return strings.Join(steps, "; ")
}

// denies reports whether firewalld gets to a place before it looks at the open ports.
func denies(at ruleset.Place) bool {
	return strings.HasSuffix(at.Chain, "_deny") || strings.HasSuffix(at.Chain, "_pre") || strings.HasPrefix(at.Chain, "filter_IN_policy_")
}

// firewalld drops invalid packets before it looks at any setting, so only notrack gets them through.
func (s selector) firewalld(at ruleset.Place) string {
	family := either(s.ipv6, "ipv6", "ipv4")
	port := either(s.port == 0, "1-65535", s.ports("-"))
	notrack := fmt.Sprintf("--direct --add-rule %s raw PREROUTING 0 %s", family, s.iptables())
	var steps []string
	switch {
	case denies(at):
		return "remove the rich rule or the policy that does so; see: firewall-cmd --list-all-zones; firewall-cmd --list-all-policies"
	case s.afterSYN:
		steps = []string{notrack + " -j CT --notrack"}
	case s.reply:
		rule := fmt.Sprintf("rule family=%s source address=%s", family, s.address) + either(s.protocol == "", "", " source-port port="+port+" protocol="+s.protocol)
		steps = []string{
			notrack + untrackReplies,
			"--new-policy ipvs",
			"--policy ipvs --add-ingress-zone ANY",
			"--policy ipvs --add-egress-zone ANY",
			"--policy ipvs --add-rich-rule '" + rule + " accept'",
		}
	default:
		steps = []string{zoneOption(at) + "--add-port " + port + "/" + s.protocol}
	}
	return "run: firewall-cmd --permanent " + strings.Join(steps, "; firewall-cmd --permanent ") + "; firewall-cmd --reload"
}

// zoneOption names the zone that rejects a packet. firewalld 1 does so in the zone's chain, and firewalld 2 after the
// jump to it, in one chain for all zones.
func zoneOption(at ruleset.Place) string {
	for _, chain := range append([]string{at.Chain}, at.Earlier()...) {
		if zone, ok := strings.CutPrefix(chain, "filter_IN_"); ok && !strings.HasPrefix(zone, "policy_") {
			return "--zone " + word(strings.TrimSuffix(zone, "_post")) + " "
		}
	}
	return ""
}

var plain = regexp.MustCompile(`^[\w./-]+$`)

// word quotes a name for the shell.
func word(name string) string {
	return either(plain.MatchString(name), name, "'"+strings.ReplaceAll(name, "'", `'\''`)+"'")
}
