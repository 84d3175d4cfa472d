package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ipvs-ha/ipvs-ha/api"
)

// A director has these series for each group of either kind, but not for the default group.
var (
	groupServing     = ofGroup("serving", "1 if this director serves the group: it is the owner, or routers prefer it for an anycast group.")
	groupAnnounced   = ofGroup("announced", "1 if this director serves the group, or is in reserve for it.")
	groupPackets     = ofGroup("packet_rate", "Packets per second to the group's services on this director, when the agent last read the kernel. Missing without services.")
	groupConnections = ofGroup("connection_rate", "New connections per second to the group's services on this director, when the agent last read the kernel. Missing without services.")
)

// Only a group with one owner has these.
var (
	groupOneOwner = ofGroup("one_owner", "1 for an ordinary group. Missing for an anycast group.")
	groupEligible = ofGroup("eligible", "1 if this director can own the group, or is a replica that can as soon as it is the primary. Missing for an anycast group.")
	groupPrimary  = ofGroup("primary", "1 if this director tracks a primary for the group, and is the primary. Missing for an anycast group.")
	groupVIPs     = ofGroup("vips", "VIPs of the group on this host. Missing for an anycast group.")
)

func ofGroup(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("ipvs_ha_group_"+name, help, []string{"group"}, nil)
}

func collectGroups(to chan<- prometheus.Metric, s *Sample) {
	if s.Director == nil {
		return
	}
	rates := s.Table.GroupRates(s.Director.Kernel.Traffic)
	for _, g := range s.Status.Groups {
		set := func(d *prometheus.Desc, value float64) { to <- prometheus.MustNewConstMetric(d, gauge, value, g.Name) }
		set(groupServing, number(g.State == api.GroupServing))
		set(groupAnnounced, number(g.State == api.GroupServing || g.State == api.GroupReserve))
		if g.OneOwner {
			n := s.Status.For(g.Name)
			set(groupOneOwner, 1)
			set(groupEligible, number(n.Fit()))
			set(groupPrimary, number(n.Primary == api.PrimaryYes))
			set(groupVIPs, float64(n.VIPCount))
		}
		if r, found := rates[g.Name]; found {
			set(groupPackets, float64(r.InPackets))
			set(groupConnections, float64(r.Connections))
		}
	}
}
