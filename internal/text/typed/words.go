package typed

import (
	"encoding"
	"maps"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Words returns the words that Unmarshal reads into to, or nil if its type is not a choice of words.
func Words(to encoding.TextUnmarshaler) []string {
	switch to.(type) {
	case *ipvs.Forward:
		return append([]string{ipvs.Masq.String(), ipvs.DRoute.String(), ipvs.Tunnel.String()}, slices.Sorted(maps.Keys(forwards))...)
	case *ipvs.TunnelType:
		return []string{ipvs.IPIP.String(), ipvs.GUE.String(), ipvs.GRE.String()}
	case *ipvs.Checksum:
		return []string{ipvs.NoCsum.String(), ipvs.Csum.String(), ipvs.RemCsum.String()}
	case *ipvs.Through:
		return []string{"server", string(ipvs.ThroughService)}
	case *ipvs.WhenDown:
		return []string{"auto", string(ipvs.WhenDownDrain), string(ipvs.WhenDownRemove)}
	case *ipvs.PersistentClients:
		return []string{string(ipvs.ClientsMove), string(ipvs.ClientsStay)}
	case *ipvs.SyncTransport:
		return []string{"auto", string(ipvs.SyncCluster), string(ipvs.SyncMulticast)}
	case *ipvs.VIPs:
		return []string{"auto"}
	}
	return nil
}

// Flags returns the words that Flag reads.
func Flags() []string {
	words := append(ipvs.FlagNames(), "ops")
	for _, name := range ipvs.FlagNames() {
		words = append(words, strings.ReplaceAll(name, "-", "_"))
	}
	return words
}

// Units returns the units that Duration reads.
func Units() []string {
	return slices.Concat([]string{"ns", "us", "µs", "μs", "ms", "s", "m", "h"}, slices.Sorted(maps.Keys(units)), slices.Sorted(maps.Keys(longUnits)))
}
