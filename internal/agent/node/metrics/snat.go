package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// A director has these series while a service has source NAT.
var (
	snatTranslations = prometheus.NewDesc("ipvs_ha_snat_translations", "Number of conntrack entries for source NAT, including closed connections.", nil, nil)
	snatPorts        = prometheus.NewDesc("ipvs_ha_snat_ports", "Number of source ports that source NAT now uses for the busiest combination of protocol, source address and real server.", nil, nil)
	snatPortLimit    = prometheus.NewDesc("ipvs_ha_snat_ports_limit", "Source ports that source NAT can use for each combination of protocol, source address and real server.", nil, nil)
	conntrackEntries = prometheus.NewDesc("ipvs_ha_conntrack_entries", "Number of entries in this host's conntrack table. Present only while a service has source NAT.", nil, nil)
	conntrackLimit   = prometheus.NewDesc("ipvs_ha_conntrack_entries_limit", "Capacity of the conntrack table. Missing if there is no limit, or if no service has source NAT.", nil, nil)
)

func collectSNAT(to chan<- prometheus.Metric, s *api.SNATStatus) {
	if s == nil {
		return
	}
	to <- prometheus.MustNewConstMetric(snatTranslations, gauge, float64(s.Translations))
	to <- prometheus.MustNewConstMetric(snatPorts, gauge, float64(s.Ports))
	to <- prometheus.MustNewConstMetric(snatPortLimit, gauge, float64(s.PortLimit))
	to <- prometheus.MustNewConstMetric(conntrackEntries, gauge, float64(s.Entries))
	if s.EntryLimit > 0 {
		to <- prometheus.MustNewConstMetric(conntrackLimit, gauge, float64(s.EntryLimit))
	}
}
