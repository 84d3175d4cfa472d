package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// A director has these series for each group of either kind, but not for the default group.
var (
	groupServing     = ofGroup("serving", "1 if this director owns the group. For an anycast group, 1 if the director announces it normally, and not as a reserve.")
	groupAnnounced   = ofGroup("announced", "1 if this director owns the group. For an anycast group, 1 if the director announces it to the routers, even as a reserve.")
	groupPackets     = ofGroup("packet_rate", "Packets per second to the group's services on this director.")
	groupConnections = ofGroup("connection_rate", "New connections per second to the group's services on this director.")
)

// Only a group with one owner has these.
var (
	groupOneOwner = ofGroup("one_owner", "Always 1 for a group that has one owner at a time, and missing for an anycast group.")
	groupEligible = ofGroup("eligible", "1 if this director is eligible to own the group, or is ineligible only because its database is a replica. Missing for an anycast group.")
	groupPrimary  = ofGroup("primary", "1 if this director runs the database primary that the group follows. Missing for an anycast group.")
	groupVIPs     = ofGroup("vips", "Number of the group's VIPs that this host has now. Missing for an anycast group.")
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
