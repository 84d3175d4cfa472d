package configs

import (
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// check reports settings of c that contradict each other.
func (c *Config) check(f *file) {
	if !f.has("cluster.name") {
		f.failf("cluster.name", "is missing; %s", required["cluster.name"])
	}
	if !f.has("cluster.address") {
		f.failf("cluster.address", "is missing; %s", required["cluster.address"])
	}
	if len(f.errs) > 0 {
		return // invalid values cannot be compared
	}
	if c.Cluster.Port == c.Cluster.GossipPort {
		f.failf("cluster.gossip_port", "must differ from cluster.port, %d", c.Cluster.Port)
	}
	if port := int(c.API.Metrics.Port()); c.API.Metrics.IsValid() && (port == 0 || port == c.Cluster.Port || port == c.Cluster.GossipPort) {
		f.failf("api.metrics", "needs a port other than 0, cluster.port and cluster.gossip_port")
	}
	if port := int(c.API.Listen.Port()); c.API.Listen.IsValid() && (port == 0 || port == c.Cluster.Port || port == c.Cluster.GossipPort || c.API.Listen == c.API.Metrics) {
		f.failf("api.listen", "needs a port other than 0, cluster.port and cluster.gossip_port, and an address other than api.metrics")
	}
	if (c.API.Certificate == "") != (c.API.Key == "") {
		f.failf("api.certificate", "needs api.key, and api.key needs api.certificate")
	}
	if c.API.Listen.IsValid() && c.API.Certificate == "" && c.Cluster.SecretFile == "" {
		f.failf("api.listen", "needs a certificate: set cluster.secret_file to a secret, from which one is derived, or api.certificate and api.key")
	}
	if c.Cluster.Pair {
		c.settlePair(f)
	}
	switch {
	case c.Cluster.Expect == 0 && len(c.Cluster.Join) == 0:
		f.failf("cluster.join", "is empty and cluster.expect is 0: this node would wait forever")
	case c.Cluster.Expect == 1 && c.Role == Witness:
		f.failf("cluster.expect", "is 1, but a cluster needs a director, and this node is a witness")
	}
	if c.Cluster.Expect == 2 && !c.Cluster.AllowTwoVoters {
		f.failf("cluster.expect", "is 2, but a cluster of two nodes does not survive the loss of either: set cluster.pair: true on both directors, or start a third node with role: witness on any machine that both can reach and set 3; cluster.allow_two_voters: true accepts two nodes without failover")
	}
	if c.Cluster.OnQuorumLoss == Hold {
		switch {
		case c.Role == Witness:
			f.failf("cluster.on_quorum_loss", "hold is for directors: a witness has no virtual addresses")
		case c.Cluster.Expect > 2:
			f.failf("cluster.on_quorum_loss", "hold needs exactly two voting nodes, but cluster.expect is %d: the other nodes choose a new active director, so a director without a majority must release", c.Cluster.Expect)
		}
	}
	if t := c.Cluster.Timings(); t.Stretch != 0 && t.Stretch < t.Lease {
		f.failf("cluster.timing.stretch", "%s: must be at least lease, %s; or 0, for a lease that is never extended", t.Stretch, t.Lease)
	}
	for _, e := range broken(c.Cluster.Timings().Check()) {
		f.failf("cluster.timing."+e.Key, "%s", e.Reason)
	}
	if c.Role == Witness && c.Cluster.Failback != 0 {
		f.failf("cluster.failback", "is for directors: a witness never has the VIPs")
	}
	if c.Role == Witness && c.Sync.Interface != "" {
		f.failf("sync.interface", "is for directors: a witness runs no sync daemon")
	}
	if c.Role == Witness && c.VIP.Interface != "" {
		f.failf("vip.interface", "is for directors: a witness takes no virtual addresses")
	}
	c.checkAttach(f)
	c.checkInitial(f)
	c.Mail.settleTLS(f)
	c.Mail.check(f)
	if c.Role == Witness && len(c.Track) > 0 {
		f.failf("track", "is for directors: a witness is never active")
	}
	if c.Role == Witness && f.has("checks") {
		f.failf("checks", "is for directors: a witness checks no real servers")
	}
	if c.Role == Witness && f.has("hooks") {
		f.failf("hooks", "is for directors: a witness is never active")
	}
	if c.Hooks.WaitForStandby > 0 && c.Hooks.SkipStandby {
		f.failf("hooks.wait_for_standby", "cannot be combined with standby_first: false, with which a former owner may run no standby; remove one of them")
	}
	const alone = "needs vip.interface; without it this node takes no virtual addresses"
	if c.VIP.Interface == "" && len(c.VIP.Networks) > 0 {
		f.failf("vip.networks", alone)
	}
	if c.VIP.Interface == "" && c.VIP.ARPLimit != 0 {
		f.failf("vip.arp_limit", alone)
	}
	if c.Role == Witness && len(c.VIP.Allow) > 0 {
		f.failf("vip.allow", "is for directors: a witness takes no virtual addresses")
	}
}

// settlePair sets what cluster.pair implies, and reports what contradicts it.
func (c *Config) settlePair(f *file) {
	switch {
	case c.Role == Witness:
		f.failf("cluster.pair", "is for the two directors of a cluster without a witness: remove it from this node")
	case c.VIP.Interface == "":
		f.failf("cluster.pair", "needs vip.interface: the two directors exchange heartbeats there")
	}
	if f.has("cluster.expect") && c.Cluster.Expect != 2 {
		f.failf("cluster.expect", "is %d, but cluster.pair means 2: remove cluster.expect; it only counts when a cluster is created, so an existing cluster keeps its members and its table", c.Cluster.Expect)
	}
	if f.has("cluster.allow_two_voters") && !c.Cluster.AllowTwoVoters {
		f.failf("cluster.allow_two_voters", "is false, but cluster.pair means two nodes: remove cluster.allow_two_voters")
	}
	if c.Cluster.OnQuorumLoss == Hold && c.Role != Witness {
		f.failf("cluster.on_quorum_loss", "hold cannot be combined with cluster.pair: remove cluster.on_quorum_loss; the active director of a pair keeps the virtual addresses when it loses its peer")
	}
	c.Cluster.Expect, c.Cluster.AllowTwoVoters = 2, true
}

// broken returns the broken rules in an error from timing.Profile.Check.
func broken(err error) (all []*timing.Error) {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, e := range joined.Unwrap() {
			var rule *timing.Error
			if errors.As(e, &rule) {
				all = append(all, rule)
			}
		}
	}
	return all
}

func checkName(s string) error {
	switch {
	case s == "" || len(s) > 63:
		return fmt.Errorf("%q has %d characters, not from 1 to 63", s, len(s))
	case strings.Trim(s, "abcdefghijklmnopqrstuvwxyz0123456789.-") != "":
		return fmt.Errorf("%q has a character other than a-z, 0-9, '.' and '-'", s)
	}
	return nil
}

func checkUnicast(a netip.Addr) error {
	switch {
	case a.Is4In6():
		return fmt.Errorf("%s is an IPv4 address written as IPv6: write %s", a, a.Unmap())
	case a.Zone() != "":
		return fmt.Errorf("%s: an address with a zone is not valid on other nodes", a)
	case a.IsUnspecified(), a.IsMulticast(), a == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		return fmt.Errorf("%s is not a unicast address", a)
	}
	return nil
}

// checkAllowed returns an error when p is not a range of unicast addresses.
func checkAllowed(p netip.Prefix) error {
	switch {
	case p.Addr().Is4In6():
		return fmt.Errorf("%s is an IPv4 prefix written as IPv6", p)
	case p != p.Masked():
		return fmt.Errorf("%s has bits set beyond its length: write %s", p, p.Masked())
	case p.Addr().IsMulticast():
		return fmt.Errorf("%s holds no unicast address", p)
	}
	return nil
}

func checkInterface(s string) error {
	if s == "" || len(s) > 127 || s == "." || s == ".." || strings.ContainsAny(s, "/: \t") {
		return fmt.Errorf("%q is not the name of a network interface (1 to 15 characters, or up to 127 for an alternative name)", s)
	}
	return nil
}

func checkPath(s string) error {
	if !filepath.IsAbs(s) {
		return fmt.Errorf("%q is not an absolute path", s)
	}
	return nil
}

func checkSocket(s string) error {
	if len(s) > 107 {
		return errors.New("a unix socket's path has at most 107 bytes")
	}
	return checkPath(s)
}
