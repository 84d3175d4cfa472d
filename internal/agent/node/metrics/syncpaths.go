package metrics

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// A director that sends sync records has these series for each other director, the peer.
var (
	syncTransport = prometheus.NewDesc("ipvs_ha_sync_transport", "Always 1. The label transport says how this director syncs connections to the peer: multicast, or cluster for the cluster port.", []string{"peer", "transport"}, nil)
	syncDelay     = prometheus.NewDesc("ipvs_ha_sync_delay_seconds", "Longest time that a new connection took to reach the peer, as last measured. Missing if it is not measured.", []string{"peer"}, nil)
	syncDropped   = prometheus.NewDesc("ipvs_ha_sync_dropped_messages_total", "Sync messages that this director could not send to the peer over the cluster port.", []string{"peer"}, nil)
	syncBroken    = prometheus.NewDesc("ipvs_ha_sync_broken", "1 if this director's connection sync messages do not reach the peer's kernel.", []string{"peer"}, nil)
)

func collectSyncPaths(to chan<- prometheus.Metric, paths []api.SyncPath) {
	seen := map[string]bool{}
	for _, p := range paths {
		peer := strings.ToValidUTF8(p.Node, "?")
		if seen[peer] { // a series that exists twice fails the whole request
			continue
		}
		seen[peer] = true
		broken := 0.0
		if p.Broken {
			broken = 1
		} else if p.DelayMS > 0 {
			to <- prometheus.MustNewConstMetric(syncDelay, gauge, float64(p.DelayMS)/1000, peer)
		}
		to <- prometheus.MustNewConstMetric(syncBroken, gauge, broken, peer)
		to <- prometheus.MustNewConstMetric(syncTransport, gauge, 1, peer, p.Transport)
		to <- prometheus.MustNewConstMetric(syncDropped, counter, float64(p.Dropped), peer)
	}
}
