package setup

import (
	"cmp"
	"context"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/hostnet"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/nodefiles"
)

// readFormer takes the values of the existing configuration as the defaults of the flags, so that a key changes only if
// its flag is given.
func (s *Setup) readFormer(hosts hostnet.Interfaces) {
	s.former = nodefiles.ReadFormer(s.File)
	address := s.former.Cluster.Address
	own, isLocal := hosts.With([]netip.Addr{address})

	if s.Afresh { // a host with several addresses must not change its own
		s.former = nodefiles.Former{}
		s.former.Cluster.Address = address
		return
	}
	s.formerInterface = own.Name
	if isAnotherHosts := address.IsValid() && !isLocal; !isAnotherHosts {
		s.Name = cmp.Or(s.Name, s.former.Node)
	}
}

func (s *Setup) wasWitness() bool { return strings.EqualFold(s.former.Role, string(configs.Witness)) }

// keepWitness lets a witness stay one, unless a flag that only a director has is given.
func (s *Setup) keepWitness() {
	isDirector := s.NoWitness || s.Pair || s.Others+s.Peer+s.Witness+s.VIP != ""
	if isDirector || !s.wasWitness() {
		return
	}

	s.IsWitness = true
	s.Join = cmp.Or(s.Join, strings.Join(s.former.Cluster.Join, ","))
	s.Cluster = cmp.Or(s.Cluster, s.former.Cluster.Name)
}

// formerOthers returns the entries of the existing cluster.join that are not this host.
func (s *Setup) formerOthers(ctx context.Context, hosts hostnet.Interfaces) []string {
	return slices.DeleteFunc(slices.Clone(s.former.Cluster.Join), func(entry string) bool {
		peers, _ := hostnet.ParsePeers(ctx, entry)
		return slices.ContainsFunc(peers, hosts.IsLocal)
	})
}

// defaultOthers returns the answer for --others.
func (s *Setup) defaultOthers(ctx context.Context, hosts hostnet.Interfaces) string {
	if s.Others != "" { // spares the lookups
		return s.Others
	}
	return cmp.Or(strings.Join(s.formerOthers(ctx, hosts), ","), "none")
}

// hasFormerNodes reports whether n has got its list of nodes from the existing configuration.
func (s *Setup) hasFormerNodes(ctx context.Context, hosts hostnet.Interfaces, n nodefiles.Node) bool {
	former := s.former.Cluster
	if n.Address != former.Address || n.Pair != former.Pair {
		return false
	}
	return n.IsWitness || slices.EqualFunc(n.Join[1:], s.formerOthers(ctx, hosts), strings.EqualFold)
}

// defaultVIP returns the answer for --vip on a node at own. VIPs that were on the node's own interface move with it.
func (s *Setup) defaultVIP(own hostnet.Interface) string {
	former := s.former.VIP.Interface
	wasDirector := s.formerInterface != "" && !s.wasWitness()
	_, missing := hostnet.ForVIPs(former)

	switch {
	case former == "" && wasDirector && !s.Pair:
		return "none"
	case former == "" || former == s.formerInterface || missing != nil && s.formerInterface == "":
		return own.Name
	}
	return former
}

// staysPair reports whether a cluster of that many directors is a pair because the existing configuration says so.
func (s *Setup) staysPair(nodes int) bool {
	hasWitness := s.IsWitness || s.Witness != "" && s.Witness != "none"
	return s.former.Cluster.Pair && !s.NoPair && !hasWitness && nodes == 2
}

// keepFormer gives n the keys of the existing configuration for which no flag is given, and nothing is asked.
func (s *Setup) keepFormer(n *nodefiles.Node) {
	if n.Pair && !s.NoChangesAlone && strings.EqualFold(s.former.Cluster.ChangesAlone, "after-stop") {
		n.ChangesAlone = true
	}
	if s.Initial == nil && n.VIP != "" {
		n.Initial = s.former.VIP.Initial
	}
}

// secretKey returns the value of cluster.secret_file, or "" for the usual one.
func (s *Setup) secretKey() string {
	former := s.former.Cluster.SecretFile

	// A draft that began as a copy of the node's file must not replace the node's secret.
	isUsual := former == nodefiles.SecretFile(nodefiles.DefaultConfig)
	if s.Secret != "" && (isUsual || !filepath.IsAbs(former)) {
		return ""
	}
	return former
}

// removals returns the flags with which the other nodes lose what this one has lost. n is what it has now.
func (s *Setup) removals(n nodefiles.Node, witness bool) (flags string) {
	former := s.former
	if former.Cluster.Pair && !n.Pair && len(n.Join) == 2 {
		flags += " --pair=false"
	}
	if strings.EqualFold(former.Cluster.ChangesAlone, "after-stop") && n.Pair && !n.ChangesAlone {
		flags += " --changes-alone=false"
	}
	if witness {
		return flags
	}

	if len(former.Track) > 0 && n.NoTrack {
		flags += " --track none"
	}
	if len(former.VIP.Initial) > 0 && len(n.Initial) == 0 {
		flags += " --initial-vip none"
	}
	if hadOtherVIP := s.formerInterface != "" && former.VIP.Interface != s.formerInterface; hadOtherVIP && n.VIP == s.Interface {
		flags += " --vip " + nodefiles.Quote(n.VIP)
	}
	return flags
}
