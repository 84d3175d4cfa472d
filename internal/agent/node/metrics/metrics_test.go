package metrics

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// director returns the state of an active director with the given number of services, each with
// destinations of weight 1.
func director(t testing.TB, services, destinations int) Sample {
	t.Helper()
	doc, traffic := ipvs.Document{Checks: ipvs.Checks{{Name: "up", TCP: &ipvs.TCPCheck{}}}}, ipvs.Traffic{}
	for i := range services {
		key := ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 9, byte(i >> 8), byte(i)}), 80))
		s, counted := ipvs.Service{Key: key, Scheduler: "wrr", Checks: "up"}, ipvs.ServiceTraffic{Totals: ipvs.Totals{Connections: 10, InBytes: 1 << 40}}
		for d := range destinations {
			addr := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 8, 0, byte(d)}), 8080)
			s.Destinations = append(s.Destinations, ipvs.Destination{Addr: addr, Forward: ipvs.Masq, Weight: 1})
			counted.Destinations = append(counted.Destinations, ipvs.DestinationTraffic{Addr: addr, ActiveConnections: uint32(d), Totals: ipvs.Totals{OutBytes: 7}})
		}
		doc.Services, traffic[key] = append(doc.Services, s), counted
	}
	if services > 0 {
		doc.Services[0].Name = `a "name"`
	}
	table, err := doc.Table()
	if err != nil {
		t.Fatal(err)
	}
	return Sample{
		Table: table, Revision: 12,
		Status: api.NodeStatus{Eligible: true, Serving: &api.Serving{}, Connections: &api.ConnectionStatus{Entries: 9, Known: true, Repaired: api.Repaired{Stale: 4}}, Faults: []api.Fault{{Severity: api.Note}, {Severity: api.Note}}},
		Cluster: cluster.State{Leader: "1", Term: 7, Members: []cluster.Member{
			{Voter: true, Reachable: true}, {Voter: true}, {Voter: true, Reachable: true}, {Reachable: true, Waiting: "joins"},
		}},
		Director: &Director{
			Active: true, Effective: ipvs.Effective{}.WithTable(table),
			Kernel: reconcile.Status{Traffic: traffic, LastFull: time.Unix(1e9, 5e8), Daemons: []ipvs.Daemon{{State: ipvs.Master}}},
		},
	}
}

var identity = Identity{Cluster: "lb", Node: "d1", Role: api.RoleDirector, Version: "1.0"}

// read returns the values of all series, by name and labels other than the identity labels.
func read(t *testing.T, id Identity, s Sample, scopes ...api.Scope) map[string]float64 {
	t.Helper()
	var text bytes.Buffer
	if err := New(id, NewRecorder(), func() Sample { return s }).Write(&text, api.MetricsQuery{Scopes: scopes}); err != nil {
		t.Fatal(err)
	}
	return parse(t, id, &text)
}

// parse returns the values of series in Prometheus' text format. The value of a histogram is the number of
// its observations.
func parse(t *testing.T, id Identity, text io.Reader) map[string]float64 {
	t.Helper()
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(text)
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]float64{}
	for name, f := range families {
		for _, m := range f.Metric {
			key, labels := name, map[string]string{}
			for _, l := range m.Label {
				labels[l.GetName()] = l.GetValue()
				if l.GetName() != "cluster" && l.GetName() != "node" {
					key += " " + l.GetValue()
				}
			}
			if labels["cluster"] != id.Cluster || labels["node"] != id.Node {
				t.Errorf("%s has the labels %v", name, m.Label)
			}
			values[key] = value(m)
		}
	}
	return values
}

func value(m *dto.Metric) float64 {
	return m.GetGauge().GetValue() + m.GetCounter().GetValue() + float64(m.GetHistogram().GetSampleCount())
}

func TestRecorder(t *testing.T) {
	r := NewRecorder()
	for range 2 {
		r.Active(30 * time.Millisecond)
	}
	r.Standby()
	r.Lease(time.Millisecond)
	r.Disk(time.Millisecond)
	r.Write(time.Second, nil)
	r.Write(time.Second, api.NewProblem(api.Unknown, ""))
	r.Write(time.Second, api.NewProblem(api.NoLeader, ""))
	r.Post(Failed)
	var text bytes.Buffer
	if err := New(identity, r, func() Sample { return Sample{Director: &Director{}} }).Write(&text, api.MetricsQuery{}); err != nil {
		t.Fatal(err)
	}
	got := parse(t, identity, &text)
	for series, want := range map[string]float64{
		"ipvs_ha_role_changes_total active":     2,
		"ipvs_ha_role_changes_total standby":    1,
		"ipvs_ha_takeover_seconds":              2,
		"ipvs_ha_lease_grant_seconds":           1,
		"ipvs_ha_disk_write_seconds":            1,
		"ipvs_ha_write_seconds":                 1,
		"ipvs_ha_writes_total committed":        1,
		"ipvs_ha_writes_total unknown":          1,
		"ipvs_ha_writes_total refused":          1,
		"ipvs_ha_notifications_total delivered": 0,
		"ipvs_ha_notifications_total failed":    1,
	} {
		if value, found := got[series]; value != want || !found {
			t.Errorf("%s: %v, found: %t; want %v", series, value, found, want)
		}
	}
	(*Recorder)(nil).Active(0) // records nothing
}

func TestWrite(t *testing.T) {
	s := director(t, 2, 2)
	first, second := "tcp://10.9.0.0:80", "tcp://10.9.0.1:80"
	down := netip.MustParseAddrPort("10.8.0.0:8080")
	keys := []ipvs.ServiceKey{}
	for service := range s.Table.Services() {
		keys = append(keys, service.Key)
	}
	other := netip.MustParseAddrPort("10.8.0.1:8080")
	s.Director.Effective = s.Director.Effective.WithVerdicts(
		ipvs.ServiceVerdict{Key: keys[0], Verdict: ipvs.Verdict{Shares: []ipvs.Share{{Address: down}}}},
		ipvs.ServiceVerdict{Key: keys[1], Verdict: ipvs.Verdict{Shares: []ipvs.Share{{Address: down}, {Address: other}}}},
	)
	delete(s.Director.Kernel.Traffic, keys[1])
	got := read(t, identity, s)
	for series, want := range map[string]float64{
		"ipvs_ha_info director 1.0":                  1,
		"ipvs_ha_active":                             1,
		"ipvs_ha_serving":                            1,
		"ipvs_ha_term":                               7,
		"ipvs_ha_voters":                             3,
		"ipvs_ha_voters_reachable":                   2,
		"ipvs_ha_failures_tolerated":                 0,
		"ipvs_ha_faults note":                        2,
		"ipvs_ha_faults attention":                   0,
		"ipvs_ha_table_destinations":                 4,
		"ipvs_ha_table_vips":                         2,
		"ipvs_ha_connections":                        9,
		"ipvs_ha_connections_proven":                 1,
		"ipvs_ha_connections_repaired_total missing": 0,
		"ipvs_ha_connections_repaired_total stale":   4,
		"ipvs_ha_sync_daemon master":                 1,
		"ipvs_ha_sync_daemon backup":                 0,
		"ipvs_ha_kernel_read_timestamp_seconds":      1e9 + 0.5,
		"ipvs_ha_destinations_down":                  3,
		"ipvs_ha_services_unavailable":               1,
		"ipvs_ha_metrics_omitted service":            0,

		"ipvs_ha_service_destinations " + second + " ":                        2,
		"ipvs_ha_service_incoming_bytes_total " + first + ` a "name"`:         1 << 40,
		"ipvs_ha_service_destinations_available " + first + ` a "name"`:       1,
		"ipvs_ha_service_destinations_available " + second + " ":              0,
		"ipvs_ha_service_destinations_down " + second + " ":                   2,
		"ipvs_ha_destination_weight " + first + ` a "name" ` + down.String():  0,
		"ipvs_ha_destination_weight " + first + ` a "name" ` + other.String(): 1,
		"ipvs_ha_destination_healthy " + second + "  " + other.String():       0,

		"ipvs_ha_destination_connections_active " + first + ` a "name" ` + other.String():   1,
		"ipvs_ha_destination_outgoing_bytes_total " + first + ` a "name" ` + other.String(): 7,
	} {
		if value, found := got[series]; value != want || !found {
			t.Errorf("%s: %v, found: %t; want %v", series, value, found, want)
		}
	}
	if _, found := got["ipvs_ha_service_connections_total "+second+" "]; found {
		t.Error("a service that the kernel did not have at the last scan has counters; a later value would look like an increase")
	}
}

// has reports whether there are series whose names begin with prefix.
func has(series map[string]float64, prefix string) bool {
	for name := range series {
		if strings.HasPrefix(name, prefix) {
			return true
		}
	}
	return false
}

func TestScopes(t *testing.T) {
	for _, tt := range []struct {
		services, destinations           int // of each service
		scopes                           []api.Scope
		node, ofServices, ofDestinations bool
	}{
		{1, 1, nil, true, true, true},
		{1, 1, []api.Scope{api.ScopeNode}, true, false, false},
		{2001, 0, nil, true, false, true},
		{500, 3, nil, true, true, false},
		{2001, 1, nil, true, false, false},
		{2001, 1, []api.Scope{api.ScopeService, api.ScopeDestination}, false, true, true},
	} {
		got := read(t, identity, director(t, tt.services, tt.destinations), tt.scopes...)
		if has(got, "ipvs_ha_table_services") != tt.node || has(got, "ipvs_ha_service_destinations ") != tt.ofServices || has(got, "ipvs_ha_destination_weight") != (tt.ofDestinations && tt.destinations > 0) {
			t.Errorf("%d services with %d destinations, scopes %v: other series than expected", tt.services, tt.destinations, tt.scopes)
		}
		if omitted := got["ipvs_ha_metrics_omitted service"]; tt.node && (omitted > 0) == tt.ofServices && tt.scopes == nil {
			t.Errorf("%d services: %v omitted", tt.services, omitted)
		}
	}
}

// TestServiceFilter checks that the limits apply to the selected services.
func TestServiceFilter(t *testing.T) {
	s := director(t, 2001, 1)
	for _, tt := range []struct {
		prefix                 string
		services, destinations int
	}{
		{"10.9.0.0/16", 0, 0},
		{"10.9.0.0/22", 1024, 0},
		{"10.9.0.7/32", 1, 1},
	} {
		var text bytes.Buffer
		q := api.MetricsQuery{Services: api.ServiceFilter{Prefix: netip.MustParsePrefix(tt.prefix)}}
		if err := New(identity, NewRecorder(), func() Sample { return s }).Write(&text, q); err != nil {
			t.Fatal(err)
		}
		services, destinations := strings.Count(text.String(), "\nipvs_ha_service_destinations{"), strings.Count(text.String(), "\nipvs_ha_destination_weight{")
		if services != tt.services || destinations != tt.destinations {
			t.Errorf("%s: %d services, %d destinations; want %d, %d", tt.prefix, services, destinations, tt.services, tt.destinations)
		}
	}
}

// TestAllSeriesFromTheStart compares the series of a node that has just started with those of a serving node.
func TestAllSeriesFromTheStart(t *testing.T) {
	fresh, serving := read(t, identity, Sample{Director: &Director{}}), read(t, identity, director(t, 1, 1), api.ScopeNode)
	for series := range serving {
		if _, found := fresh[series]; !found && strings.HasPrefix(series, "ipvs_ha_") {
			t.Errorf("%s is missing at the start", series)
		}
	}
	id := identity
	id.Role = api.RoleWitness
	witness := read(t, id, Sample{})
	if !has(witness, "ipvs_ha_voters") || !has(witness, "process_") || has(witness, "ipvs_ha_active") {
		t.Errorf("a witness has the series %v", witness)
	}
}

// TestRulesUseExistingMetrics checks the alert rules and the dashboard.
func TestRulesUseExistingMetrics(t *testing.T) {
	known := map[string]bool{}
	s := lone(t)
	s.Status.SyncPaths = []api.SyncPath{{Node: "b", DelayMS: 1}}
	all := read(t, identity, s)
	maps.Copy(all, read(t, identity, withGroups(t, director(t, 0, 0))))
	maps.Copy(all, read(t, identity, withOwners(t)))
	maps.Copy(all, read(t, identity, translating(t)))
	maps.Copy(all, judged(t, outage))
	for series := range all {
		name, _, _ := strings.Cut(series, " ")
		known[name] = true
		if strings.HasSuffix(name, "_seconds") { // may be a histogram
			known[name+"_bucket"], known[name+"_sum"], known[name+"_count"] = true, true, true
		}
	}
	for _, file := range []string{"alerts.yaml", "alerts_test.yaml", "dashboard.json"} {
		text, err := os.ReadFile("../../../../packaging/monitoring/" + file)
		if err != nil {
			t.Fatal(err)
		}
		names := regexp.MustCompile(`ipvs_ha_\w+`).FindAllString(string(text), -1)
		if len(names) == 0 {
			t.Errorf("%s uses no metrics", file)
		}
		for _, name := range names {
			if !known[name] {
				t.Errorf("%s uses %s, which does not exist", file, name)
			}
		}
	}
}

func BenchmarkWrite(b *testing.B) {
	for _, services := range []int{1000, 20_000} {
		b.Run(fmt.Sprintf("services=%d", services), func(b *testing.B) {
			s := director(b, services, 10)
			e := New(identity, NewRecorder(), func() Sample { return s })
			b.ReportAllocs()
			for b.Loop() {
				if err := e.Write(io.Discard, api.MetricsQuery{Scopes: []api.Scope{api.ScopeNode, api.ScopeService}}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// lone returns a sample of a director that serves alone, behind a firewall on the cluster port.
func lone(t *testing.T) Sample {
	s := director(t, 1, 1)
	s.Cluster.Pair = cluster.PairState{
		Peer: "b", Alone: true, HearsPeer: true, Paths: []cluster.PairPath{{Name: "cluster port", Problem: "blocked"}, {Name: "link eth0"}},
	}
	return s
}

func TestPair(t *testing.T) {
	got, other := read(t, identity, lone(t)), read(t, identity, director(t, 1, 1))
	for series, want := range map[string]float64{
		"ipvs_ha_paired": 1, "ipvs_ha_serving_alone": 1, "ipvs_ha_peer_heard": 1,
		"ipvs_ha_beacon_path_up cluster port": 0, "ipvs_ha_beacon_path_up link eth0": 1,
	} {
		if value, found := got[series]; value != want || !found || other[series] != 0 {
			t.Errorf("%s: %v, found: %t; want %v; without a pair: %v", series, value, found, want, other[series])
		}
	}
}

func TestSyncPaths(t *testing.T) {
	s := director(t, 1, 1)
	s.Status.SyncPaths = []api.SyncPath{
		{Node: "d2", Transport: "multicast", DelayMS: 52},
		{Node: "d3", Transport: "cluster", DelayMS: 58, Dropped: 7, Broken: true},
		{Node: "d4", Transport: "cluster"},
		{Node: "d4", Transport: "cluster"},
	}
	got := read(t, identity, s)
	for series, want := range map[string]float64{
		"ipvs_ha_sync_transport d2 multicast": 1, "ipvs_ha_sync_transport d3 cluster": 1,
		"ipvs_ha_sync_delay_seconds d2":          0.052,
		"ipvs_ha_sync_dropped_messages_total d2": 0, "ipvs_ha_sync_dropped_messages_total d3": 7,
		"ipvs_ha_sync_broken d2": 0, "ipvs_ha_sync_broken d3": 1,
	} {
		if value, found := got[series]; value != want || !found {
			t.Errorf("%s: %v, found: %t; want %v", series, value, found, want)
		}
	}
	if has(got, "ipvs_ha_sync_delay_seconds d3") || has(got, "ipvs_ha_sync_delay_seconds d4") {
		t.Error("a path that is broken or not measured has a delay")
	}
}

func TestAListHasTheCountersOfItsMark(t *testing.T) {
	s := director(t, 0, 0)
	list, _ := ipvs.ParseServiceKey("tcp://10.9.0.1:80,443")
	server := netip.MustParseAddrPort("10.8.0.1:0")
	s.Table = ipvs.TableOf(ipvs.Service{Key: list, Name: "web", Destinations: []ipvs.Destination{{Addr: server}}})
	s.Director.Effective = ipvs.Effective{}.WithTable(s.Table)
	s.Director.Kernel.Traffic[ipvs.ServiceMarked(ipvs.IPv4, ipvs.FirstListMark)] = ipvs.ServiceTraffic{
		Totals: ipvs.Totals{Connections: 10}, Destinations: []ipvs.DestinationTraffic{{Addr: server, ActiveConnections: 3}},
	}
	values := read(t, identity, s, api.ScopeService, api.ScopeDestination)
	if values["ipvs_ha_service_connections_total tcp://10.9.0.1:80,443 web"] != 10 || values["ipvs_ha_destination_connections_active tcp://10.9.0.1:80,443 web 10.8.0.1:0"] != 3 {
		t.Error(values)
	}
}
