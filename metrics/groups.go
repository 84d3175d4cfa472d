package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ipvs-ha/ipvs-ha/api"
)

// A director has these series for each group of either kind, but not for the default group.
var (
	groupServing     = ofGroup("serving", "1 if this director serves the group: it is the owner, or routers prefer it for an anycast group.")
	groupOneOwner = ofGroup("one_owner", "1 for a group with one owner. Missing for an anycast group.")
	groupAnnounced   = ofGroup("announced", "1 if this director serves the group, or is in reserve for it.")
	groupPackets     = ofGroup("packet_rate", "Packets per second to the group's services on this director, when the agent last read the kernel. Missing without services.")
	groupConnections = ofGroup("connection_rate", "New connections per second to the group's services on this director, when the agent last read the kernel. Missing without services.")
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
		serving, announced := 0.0, 0.0
		switch g.State {
		case api.GroupServing:
			serving, announced = 1, 1
		case api.GroupReserve:
			announced = 1
		}
		to <- prometheus.MustNewConstMetric(groupServing, gauge, serving, g.Name)
		to <- prometheus.MustNewConstMetric(groupAnnounced, gauge, announced, g.Name)
		if g.OneOwner {
			to <- prometheus.MustNewConstMetric(groupOneOwner, gauge, 1, g.Name)
		}
		if r, found := rates[g.Name]; found {
			to <- prometheus.MustNewConstMetric(groupPackets, gauge, float64(r.InPackets), g.Name)
			to <- prometheus.MustNewConstMetric(groupConnections, gauge, float64(r.Connections), g.Name)
		}
	}
}
