package traffic

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// checked returns a service with a check and destinations with these weights: 10.8.0.1:80 and so on.
func checked(n uint32, name string, weights ...int32) ipvs.Service {
	s := ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 9, 0, byte(n)}), 80)), Name: name, Checks: "tcp"}
	for i, w := range weights {
		d := ipvs.DefaultDestination
		d.Addr, d.Weight = server(i+1), w
		s.Destinations = append(s.Destinations, d)
	}
	return s
}

func server(i int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 8, 0, byte(i)}), 80)
}

// down returns the verdict that these destinations fail their checks.
func down(s ipvs.Service, servers ...int) ipvs.ServiceVerdict {
	v := ipvs.ServiceVerdict{Key: s.Key}
	for _, i := range servers {
		v.Shares = append(v.Shares, ipvs.Share{Address: server(i)})
	}
	return v
}

func TestTrouble(t *testing.T) {
	backup := checked(1, "", 1, 1)
	backup.Destinations[1].Backup = true
	var none fault.Subject
	for _, tt := range []struct {
		name    string
		service ipvs.Service
		down    []int
		drained []int
		refused fault.Subject
		up      int
		fault   string
	}{
		{"healthy", checked(1, "", 1, 1), nil, nil, none, 2, ""},
		{"drained", checked(1, "", 1, 1), nil, []int{2}, none, 1, ""},
		{"one is down", checked(1, "", 1, 1, 1), []int{2}, nil, none, 2, "1 server is down"},
		{"two are down", checked(1, "", 1, 1, 1), []int{1, 3}, nil, none, 1, "2 servers are down"},
		{"all are down", checked(1, "", 1, 1), []int{1, 2}, nil, none, 0, "all 2 servers fail their checks; the checks are ignored"},
		{"down and drained", checked(1, "", 1, 1), []int{2}, []int{2}, none, 1, ""},
		{"the backup serves", backup, []int{1}, nil, none, 1, "the only server fails its checks; the backups serve"},
		{"no servers", checked(1, ""), nil, nil, none, 0, "the service has no servers"},
		{"weight 0", checked(1, "", 0), nil, nil, none, 0, "no server gets new connections: each is drained or has weight 0"},
		{"refused", checked(1, "", 1), nil, nil, fault.Subject{Service: checked(1, "").Key}, 0, "the kernel refuses it: no scheduler"},
		{"a refused destination", checked(1, "", 1, 1), nil, nil, fault.Subject{Service: checked(1, "").Key, Server: server(1)}, 2, "the kernel refuses it: no scheduler"},
		{"another service is refused", checked(1, "", 1), nil, nil, fault.Subject{Service: checked(2, "").Key}, 1, ""},
	} {
		var list []ipvs.Drain
		for _, i := range tt.drained {
			list = append(list, ipvs.Drain{Address: server(i).Addr()})
		}
		drains, err := ipvs.DrainsOf(list...)
		if err != nil {
			t.Fatal(err)
		}
		l := load{effective: ipvs.Effective{}.WithTable(ipvs.TableOf(tt.service)).WithDrains(drains).WithVerdicts(down(tt.service, tt.down...))}
		l.counts = map[ipvs.ServiceKey]api.ServerCounts{tt.service.Key: {Down: len(tt.down)}}
		if tt.refused != none {
			l.refuse([]fault.Fault{{Subject: tt.refused, Message: "no scheduler"}})
		}
		if got := l.state(&tt.service); got.Up != tt.up || got.Fault != tt.fault {
			t.Errorf("%s: %d up, fault %q; want %d, %q", tt.name, got.Up, got.Fault, tt.up, tt.fault)
		}
	}
}

func TestListServices(t *testing.T) {
	services := []ipvs.Service{checked(1, "Web", 1, 1), checked(2, "shop", 1, 1), checked(3, "", 1), checked(4, "mail", 1, 1, 1)}
	table := ipvs.TableOf(services...)
	l := load{
		effective: ipvs.Effective{}.WithTable(table).WithVerdicts(down(services[1], 1, 2), down(services[3], 2)),
		counts:    map[ipvs.ServiceKey]api.ServerCounts{services[1].Key: {Ignored: 2}, services[3].Key: {Up: 2, Down: 1}},
		traffic: ipvs.Traffic{
			services[0].Key: {Rates: ipvs.Rates{Connections: 5, InBytes: 10, OutBytes: 10}, Destinations: []ipvs.DestinationTraffic{{ActiveConnections: 3, InactiveConnections: 9}, {ActiveConnections: 4}}},
			services[2].Key: {Rates: ipvs.Rates{Connections: 7, InBytes: 15}},
		},
	}
	for _, tt := range []struct {
		query          api.ServicesQuery
		want           string // last digits of the addresses
		total, trouble int
	}{
		{api.ServicesQuery{}, "1 2 3 4", 4, 2},
		{api.ServicesQuery{Sort: api.OrderTable, Limit: 1}, "1", 4, 2},
		{api.ServicesQuery{Sort: api.OrderTrouble}, "2 4 1 3", 4, 2},
		{api.ServicesQuery{Sort: api.OrderConnections}, "3 1 2 4", 4, 2},
		{api.ServicesQuery{Sort: api.OrderBytes}, "1 3 2 4", 4, 2},
		{api.ServicesQuery{Trouble: true}, "2 4", 4, 2},
		{api.ServicesQuery{Match: "wEB"}, "1", 1, 0},
		{api.ServicesQuery{Match: "TCP://10.9.0.4", Trouble: true}, "4", 1, 1},
		{api.ServicesQuery{Match: services[3].Destinations[2].Addr.String(), MatchServers: true}, "4", 1, 1},
		{api.ServicesQuery{Match: services[3].Destinations[2].Addr.String()}, "", 0, 0},
		{api.ServicesQuery{Match: "x"}, "", 0, 0},
	} {
		var report api.ServicesReport
		l.list(table, tt.query, &report)
		var got []string
		for _, s := range report.Services {
			got = append(got, fmt.Sprint(s.Service.Addr.As4()[3]))
		}
		if strings.Join(got, " ") != tt.want || report.Total != tt.total || report.Trouble != tt.trouble {
			t.Errorf("%+v: services %s of %d, %d with faults; want %s of %d, %d", tt.query, got, report.Total, report.Trouble, tt.want, tt.total, tt.trouble)
		}
	}
	if one := l.state(&services[0]); one.Open != 7 || one.IncomingBytesPerSecond != 10 || one.ConnectionsPerSecond != 5 {
		t.Errorf("traffic: %+v", one)
	}
}

// BenchmarkListServices lists the busiest services of the largest table.
func BenchmarkListServices(b *testing.B) {
	var services []ipvs.Service
	traffic := ipvs.Traffic{}
	for i := range ipvs.MaxServices {
		s := checked(0, "service", 1, 1, 1, 1, 1, 1, 1, 1, 1, 1)
		s.Key.Addr = netip.AddrFrom4([4]byte{10, 9, byte(i >> 8), byte(i)})
		services = append(services, s)
		traffic[s.Key] = ipvs.ServiceTraffic{Rates: ipvs.Rates{Connections: uint64(i * 7919 % 1000)}, Destinations: make([]ipvs.DestinationTraffic, 10)}
	}
	table := ipvs.TableOf(services...)
	l := load{effective: ipvs.Effective{}.WithTable(table), traffic: traffic}
	b.ReportAllocs()
	for b.Loop() {
		var report api.ServicesReport
		l.list(table, api.ServicesQuery{Sort: api.OrderConnections}, &report)
	}
}

func TestTroubleOfServersWithoutAVerdict(t *testing.T) {
	s := checked(1, "", 1, 1)
	effective := ipvs.Effective{}.WithTable(ipvs.TableOf(s))
	added := load{effective: effective.WithVerdicts(down(s, 2)), counts: map[ipvs.ServiceKey]api.ServerCounts{s.Key: {Up: 1, New: 1}}}
	if got := added.state(&s).Fault; got != "" {
		t.Errorf("a new server: %q", got)
	}
	withheld := load{effective: effective, counts: map[ipvs.ServiceKey]api.ServerCounts{s.Key: {Ignored: 2}}}
	if got := withheld.state(&s).Fault; got != "2 servers fail their checks, but still get connections" {
		t.Errorf("failures that do not count: %q", got)
	}
}
