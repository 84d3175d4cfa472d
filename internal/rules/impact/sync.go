package impact

import (
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// oddSync warns of the settings that sync.transport defeats in next, but did not in old.
func oddSync(old, next ipvs.Table) (list []api.Warning) {
	known := syncOddities(old)
	for _, text := range syncOddities(next) {
		if !slices.Contains(known, text) {
			list = append(list, api.Warning{Code: OddSync, Message: text})
		}
	}
	return list
}

func syncOddities(t ipvs.Table) (texts []string) {
	s := t.Sync()
	if s.Disabled || s.Transport != ipvs.SyncCluster {
		return nil
	}
	var unused []string
	if s.Group.IsValid() {
		unused = append(unused, "group")
	}
	if s.Group6.IsValid() {
		unused = append(unused, "group6")
	}
	if s.TTL != 0 {
		unused = append(unused, "ttl")
	}
	if len(unused) > 0 {
		texts = append(texts, "sync: transport cluster sends no multicast, so it ignores "+strings.Join(unused, " and ")+"; remove that, or use transport auto")
	}
	if t.LeavesVIPs() {
		texts = append(texts, "sync: with transport cluster, the directors cannot receive the connections of the load balancer that has the addresses, such as keepalived; use transport auto and sync.interface until they have taken over")
	}
	return texts
}
