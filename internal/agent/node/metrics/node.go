package metrics

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A metric is one series of a node.
type metric struct {
	*prometheus.Desc
	kind  prometheus.ValueType
	value func(*Sample) float64
}

// series returns a metric. label is a name and a value, or empty.
func series[T int | uint64 | float64 | bool](kind prometheus.ValueType, name, help string, value func(*Sample) T, label ...string) metric {
	labels := prometheus.Labels{}
	if len(label) > 0 {
		labels[label[0]] = label[1]
	}
	return metric{prometheus.NewDesc("ipvs_ha_"+name, help, nil, labels), kind, func(s *Sample) float64 {
		switch v := any(value(s)).(type) {
		case int:
			return float64(v)
		case uint64:
			return float64(v)
		case bool:
			return number(v)
		default:
			return v.(float64)
		}
	}}
}

func number(holds bool) float64 {
	if holds {
		return 1
	}
	return 0
}

// Metric types.
const (
	gauge   = prometheus.GaugeValue
	counter = prometheus.CounterValue
)

// ofNode returns the series of every node.
func ofNode() []metric {
	return []metric{
		series(gauge, "has_leader", "1 if this node knows which node is the cluster's leader.", func(s *Sample) bool { return s.Cluster.Leader != "" }),
		series(gauge, "term", "Raft's term, which increases with each election.", func(s *Sample) uint64 { return s.Cluster.Term }),
		series(gauge, "voters", "Number of voting nodes in the cluster.", func(s *Sample) int { n, _, _ := s.quorum(); return n }),
		series(gauge, "voters_reachable", "Number of voting nodes that this node can reach, including itself.", func(s *Sample) int { _, n, _ := s.quorum(); return n }),
		series(gauge, "failures_tolerated", "How many more voting nodes can fail before the cluster loses its majority.", func(s *Sample) int { _, _, n := s.quorum(); return n }),
		series(gauge, "faults", "Number of this node's own faults in ipvs-ha status, by severity: attention or note.", func(s *Sample) int { return s.faults(api.Attention) }, "severity", string(api.Attention)),
		series(gauge, "faults", "Number of this node's own faults in ipvs-ha status, by severity: attention or note.", func(s *Sample) int { return s.faults(api.Note) }, "severity", string(api.Note)),
		stretched(lease.SlowVoters), stretched(lease.SlowLeader), stretched(lease.NoLeader), stretched(lease.Failover), stretched(lease.Inherited),
		series(gauge, "directors_drained", "Number of drained directors in the cluster, whether they are running or not.", func(s *Sample) int { return s.Drained }),
		series(gauge, "disk_free_bytes", "Bytes that are free on the disk of the data directory, besides the agent's reserve.", func(s *Sample) float64 { return float64(s.DiskFree) }),
		series(gauge, "disk_size_bytes", "Size of the disk of the data directory, or 0 if that is unknown. The free bytes are then 0 too.", func(s *Sample) float64 { return float64(s.DiskSize) }),
		series(gauge, "table_revision", "Revision of the table on this node.", func(s *Sample) uint64 { return s.Revision }),
		series(gauge, "table_services", "Number of services in the table.", func(s *Sample) int { return s.Table.Len() }),
		series(gauge, "table_destinations", "Number of real servers in the table.", func(s *Sample) int { return s.Table.Destinations() }),
		series(gauge, "table_vips", "Number of VIPs that the table has in the group default.", func(s *Sample) int { return len(s.Table.VIPs()) }),
		series(gauge, "table_groups", "Number of anycast groups in the table.", func(s *Sample) int { return len(s.Table.Anycast()) }),
	}
}

// stretched returns the series of one cause of a stretched lease.
func stretched(cause lease.Cause) metric {
	return series(gauge, "lease_stretched_seconds", "Length of this node's lease while it is extended for this cause, otherwise 0. The causes are slow-voters (other nodes answered late), slow-leader (this agent ran late), no-leader (it lost raft's leadership), failover, and inherited (from the former owner).", func(s *Sample) float64 {
		if s.Cluster.Stretch.Cause != cause {
			return 0
		}
		return s.Cluster.Stretch.Length.Seconds()
	}, "cause", string(cause))
}

// ofDirector returns the series that only directors have.
func ofDirector() []metric {
	return []metric{
		series(gauge, "active", "1 if this director has the lease for the group named default.", func(s *Sample) bool { return s.Director.Active }),
		series(gauge, "serving", "1 if this director is active, and has no fault that keeps it from balancing traffic.", func(s *Sample) bool { return s.Status.Serving != nil }),
		series(gauge, "paired", "1 if this director is one of a pair.", func(s *Sample) bool { return s.Cluster.Pair.Peer != "" }),
		series(gauge, "serving_alone", "1 if this director of a pair serves without its peer.", func(s *Sample) bool { return s.Cluster.Pair.Alone }),
		series(gauge, "peer_heard", "1 if this director of a pair hears its peer's heartbeats on at least one network path.", func(s *Sample) bool { return s.Cluster.Pair.HearsPeer }),
		series(gauge, "eligible", "1 if this director is eligible to be the active one, or is ineligible only because its database is a replica.", func(s *Sample) bool { return s.Status.Fit() }),
		series(gauge, "primary", "1 if this director runs the database primary that the group named default follows.", func(s *Sample) bool { return s.Status.Primary == api.PrimaryYes }),
		series(gauge, "second_copies", "Number of programs that should run only on the owner of their VIPs, but are running on this standby.", (*Sample).secondCopies),
		series(gauge, "drained", "1 if this director is drained, by ipvs-ha drain or ipvs-ha turn.", func(s *Sample) bool { return s.Status.Drained }),
		series(gauge, "connections_synced", "1 if this director's kernel has received copies of the active director's IPVS connections, whether verified or not.", func(s *Sample) bool { return s.Director.Synced }),
		series(gauge, "connections", "Number of entries in the kernel's IPVS connection table, including those for persistence.", func(s *Sample) int { return s.connections().Entries }),
		series(gauge, "connections_proven", "1 if this director is active, or if the agents have recently verified that it has copies of all connections of the active director.", func(s *Sample) bool { return s.connections().Known }),
		repaired("missing", func(r api.Repaired) uint64 { return r.Missing }),
		repaired("elsewhere", func(r api.Repaired) uint64 { return r.Elsewhere }),
		repaired("expiring", func(r api.Repaired) uint64 { return r.Expiring }),
		repaired("stale", func(r api.Repaired) uint64 { return r.Stale }),
		series(gauge, "sync_daemon", "1 if the kernel runs this sync daemon: master or backup.", func(s *Sample) int { return s.Director.runs(ipvs.Master) }, "state", ipvs.Master.String()),
		series(gauge, "sync_daemon", "1 if the kernel runs this sync daemon: master or backup.", func(s *Sample) int { return s.Director.runs(ipvs.Backup) }, "state", ipvs.Backup.String()),

		series(gauge, "kernel_revision", "Newest revision of the table that the agent has applied to the kernel in full.", func(s *Sample) uint64 { return s.Director.Kernel.AppliedRevision }),
		series(gauge, "kernel_converged", "1 if IPVS in the kernel is set up as the table and this director's role (active or standby) require.", func(s *Sample) bool { return s.Director.Kernel.Converged }),
		series(gauge, "kernel_errors", "Number of objects, such as services, that the kernel refuses.", func(s *Sample) int { return s.Director.Kernel.ErrorCount }),
		series(counter, "kernel_repairs_total", "IPVS objects that another program changed and the agent restored.", func(s *Sample) uint64 { return s.Director.Kernel.DriftRepaired }),
		series(gauge, "kernel_foreign_services", "Number of IPVS services in the kernel that are not in the table.", func(s *Sample) int { return len(s.Director.Kernel.Foreign) }),
		series(gauge, "kernel_read_timestamp_seconds", "Unix time at which the agent last read the kernel's IPVS services and counters, or 0 before the first reading.", func(s *Sample) float64 {
			if s.Director.Kernel.LastFull.IsZero() {
				return 0
			}
			return float64(s.Director.Kernel.LastFull.UnixMilli()) / 1000
		}),

		series(gauge, "vips", "Number of VIPs of the group default that this host has now.", func(s *Sample) int { return s.Director.VIPs.Slot(slot.Default).HeldCount }),
		series(counter, "vip_repairs_total", "VIPs that another program removed and the agent restored.", func(s *Sample) uint64 { return s.Director.VIPs.AddressesRepaired }),
		series(counter, "vip_conflicts_total", "Times that another host announced one of this director's VIPs as its own.", func(s *Sample) uint64 { return s.Director.VIPs.ForeignAnnouncements }),
		series(gauge, "vips_contested", "Number of this director's VIPs for which another host has been answering ARP or neighbour discovery for over a minute.", (*Sample).contested),
		series(counter, "fence_repairs_total", "Times that the agent restored the fence after another program's change.", func(s *Sample) uint64 { return s.Director.VIPs.FenceRebuilt }),
		series(counter, "fence_lapses_total", "Times that the fence blocked the VIPs despite a valid lease, because the agent was late.", func(s *Sample) uint64 { return s.Director.VIPs.FenceLapses }),

		series(gauge, "services_unavailable", "Number of services that have real servers, but none that both passes its health checks and gets new connections.", (*Sample).unavailable),
		series(gauge, "destinations_down", "Number of real servers that fail their health checks, over all services.", func(s *Sample) int { return s.Director.down() }),
		series(gauge, "metrics_omitted", "Number of services or real servers whose series a normal scrape leaves out, because there are too many. Add ?scope=service,destination to get them.", func(s *Sample) int { return omitted(s.Table.Len(), maxServices) }, "scope", string(api.ScopeService)),
		series(gauge, "metrics_omitted", "Number of services or real servers whose series a normal scrape leaves out, because there are too many. Add ?scope=service,destination to get them.", func(s *Sample) int { return omitted(s.Table.Destinations(), maxDestinations) }, "scope", string(api.ScopeDestination)),
	}
}

// repaired returns the series of the entries that were repaired for a reason.
func repaired(reason string, count func(api.Repaired) uint64) metric {
	return series(counter, "connections_repaired_total", "Copies of connections that the agent repaired on this standby, by reason: missing, elsewhere (wrong real server), expiring (about to time out only here), or stale (already ended on the owner).",
		func(s *Sample) uint64 { return count(s.connections().Repaired) }, "reason", reason)
}

// omitted returns count if it exceeds limit, otherwise 0.
func omitted(count, limit int) int {
	if count > limit {
		return count
	}
	return 0
}

// beaconPath has one series for each path of a pair.
var beaconPath = prometheus.NewDesc("ipvs_ha_beacon_path_up", "1 if the directors of a pair hear each other's heartbeats on this network path, in both directions.", []string{"path"}, nil)

// A collector reads the series of a node from one sample for each request.
type collector struct {
	sample  func() Sample
	metrics []metric
}

// Describe implements prometheus.Collector.
func (c collector) Describe(to chan<- *prometheus.Desc) {
	for _, m := range c.metrics {
		to <- m.Desc
	}
	for _, d := range []*prometheus.Desc{beaconPath, syncTransport, syncDelay, syncDropped, syncBroken, groupServing, groupOneOwner, groupEligible, groupPrimary, groupVIPs, groupAnnounced, groupPackets, groupConnections} {
		to <- d
	}
	for _, d := range []*prometheus.Desc{snatTranslations, snatPorts, snatPortLimit, conntrackEntries, conntrackLimit} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (c collector) Collect(to chan<- prometheus.Metric) {
	s := c.sample()
	for _, m := range c.metrics {
		to <- prometheus.MustNewConstMetric(m.Desc, m.kind, m.value(&s))
	}
	collectGroups(to, &s)
	collectSyncPaths(to, s.Status.SyncPaths)
	collectSNAT(to, s.connections().SNAT)
	for _, path := range s.Cluster.Pair.Paths {
		to <- prometheus.MustNewConstMetric(beaconPath, gauge, number(path.Problem == ""), strings.ToValidUTF8(path.Name, "?"))
	}
}
