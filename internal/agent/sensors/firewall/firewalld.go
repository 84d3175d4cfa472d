package firewall

import (
	"fmt"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall/ruleset"
)

// firewalld returns the two parts of a remedy. It has no direct rule: on a host without the modules of iptables, one of
// those makes firewalld start with its stock configuration.
func (s selector) firewalld(at ruleset.Place) (advice, command string) {
	switch {
	case denies(at):
		return "remove the rich rule or the policy that does so; see: firewall-cmd --list-all-zones; firewall-cmd --list-all-policies", ""
	case s.reply:
		return s.forward(at)
	case s.program && s.from == "":
		return "run: ", nowAndAtBoot(zoneOption(at) + "--add-port " + s.ports("-") + "/" + s.protocol)
	}
	return "run: ", nowAndAtBoot(zoneOption(at) + s.richRule())
}

// nowAndAtBoot changes settings without a reload, which would close all ports that are not permanent.
func nowAndAtBoot(options ...string) string {
	return "for p in '' --permanent; do firewall-cmd $p " + strings.Join(options, "; firewall-cmd $p ") + "; done"
}

// richRule always names an address, because the port of a service may also be one of the host's own.
func (s selector) richRule() string {
	rule := "destination address=" + s.address
	if s.reply || s.from != "" {
		rule = "source address=" + either(s.reply, s.address, s.from)
	}
	if s.protocol != "" {
		rule += fmt.Sprintf(" %s port=%s protocol=%s", either(s.reply, "source-port", "port"), either(s.port == 0, "1-65535", s.ports("-")), s.protocol)
	}
	return fmt.Sprintf("--add-rich-rule 'rule family=%s %s accept'", either(s.ipv6, "ipv6", "ipv4"), rule)
}

// forward lets a server's replies pass through a policy.
func (s selector) forward(at ruleset.Place) (advice, command string) {
	options := []string{"--policy ipvs " + s.richRule()}
	// firewalld 2 applies no policy between two interfaces without a zone. Such packets meet the last rule of this chain.
	if zoneless := at.Chain == "filter_FORWARD_POLICIES" && at.IsLast(); zoneless && s.out != "" {
		// A zone forwards all packets to its interfaces. That can be switched off only while nothing depends on it.
		if !at.IsEmpty("filter_FWD_" + zoneOf(at, "filter_FWD_") + "_allow") {
			return "firewalld applies no policy between interfaces without a zone, so first choose a zone for " + s.out + "; see docs/reference/firewall.md", ""
		}
		options = append(options, "--remove-forward", "--add-interface "+word(s.out))
	}
	if at.Reaches("filter_FWD_policy_ipvs") {
		return "run: ", nowAndAtBoot(options...)
	}
	options = append([]string{"--new-policy ipvs", "--policy ipvs --add-ingress-zone ANY", "--policy ipvs --add-egress-zone ANY"}, options...)
	return "a new policy needs a reload, so first save any temporary settings with firewall-cmd --runtime-to-permanent; then run: ",
		"firewall-cmd --permanent " + strings.Join(options, "; firewall-cmd --permanent ") + "; firewall-cmd --reload"
}

// denies reports whether firewalld gets to a place before it looks at the open ports.
func denies(at ruleset.Place) bool {
	return strings.HasSuffix(at.Chain, "_deny") || strings.HasSuffix(at.Chain, "_pre") || strings.HasPrefix(at.Chain, "filter_IN_policy_")
}

func zoneOption(at ruleset.Place) string {
	zone := zoneOf(at, "filter_IN_")
	return either(zone == "", "", "--zone "+word(zone)+" ")
}

// zoneOf names the zone that rejects a packet, given the prefix of the zones' chains. firewalld 1 does so in the zone's
// chain, and firewalld 2 after the jump to it, in one chain for all zones.
func zoneOf(at ruleset.Place, prefix string) string {
	for _, chain := range append([]string{at.Chain}, at.Earlier()...) {
		if zone, ok := strings.CutPrefix(chain, prefix); ok && !strings.HasPrefix(zone, "policy_") {
			return strings.TrimSuffix(zone, "_post")
		}
	}
	return ""
}
