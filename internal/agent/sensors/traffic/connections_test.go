package traffic

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/census"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/servers"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const countedTable = `
groups: {web: {vips: [10.9.0.101]}, edge: {vips: [192.0.2.6], everywhere: true}}
services:
- {service: "tcp://10.9.0.100:80,443", destinations: [10.8.0.21, 10.8.0.22]}
- {service: "udp://10.9.0.101:53", destinations: [10.8.0.21, 10.8.0.22]}
- {service: "tcp://192.0.2.6:80", destinations: [{address: 10.8.0.21, forward: tunnel}]}`

var countedServer = netip.MustParseAddr("10.8.0.21")

// busyKernel gives each destination the same active connections, ten times as many templates, and 100 inactive connections.
type busyKernel struct {
	state  fsm.State
	active uint32
}

func (k busyKernel) Destinations(_ context.Context, key ipvs.ServiceKey) (entries []ipvs.DestinationEntry, _ error) {
	for _, d := range k.state.Effective().Table().ForKernel().Service(key).Destinations {
		entries = append(entries, ipvs.DestinationEntry{Destination: d, ActiveConnections: k.active, InactiveConnections: 100, PersistentConnections: 10 * k.active})
	}
	return entries, nil
}

// countingCluster has 1, 2 and 3 active connections on d1, d2 and d3. d2 owns the groups.
func countingCluster(t *testing.T, silent string) (node *nodetest.Node) {
	node = nodetest.New(func(id, method string, body []byte) ([]byte, error) {
		state, current := node.Replica.State(), &role.Current{}
		r := role.Role{Active: id == node.State().Active}
		if id == "d2" {
			r.Owns = state.Slots().InUse().Groups()
			current.SetLease(1, boottime.Now()+time.Hour)
		}
		current.Set(r)
		m := New(Config{Name: id, Replica: node.Replica, Role: current, Counter: busyKernel{state, uint32(id[1] - '0')}})
		switch {
		case id == silent:
			return nil, io.EOF
		case method == peers.Connections:
			return peers.Answer(t.Context(), method, body, m.Connections)
		case method == peers.OwnConnections:
			return peers.Answer(t.Context(), method, body, m.OwnConnections)
		case method == peers.Sockets:
			return peers.Answer(t.Context(), method, body, m.Sockets)
		case method == peers.Census:
			return peers.Answer(t.Context(), method, body, m.Census)
		}
		return nil, peers.Unknown(method)
	})
	node.Elect("d1", "d1")
	return node
}

func TestCensusAsksTheCarriers(t *testing.T) {
	for name, tt := range map[string]struct {
		active, silent string
		want           []impact.Count
	}{
		"all answer":       {"d1", "", []impact.Count{{Open: 1}, {Open: 102}, {Open: 3}}},
		"none is active":   {"", "", []impact.Count{{Open: 3}, {Open: 102}, {Open: 3}}},
		"a silent standby": {"d1", "d3", []impact.Count{{Open: 1}, {Open: 102}, {Open: 2, Unknown: "d3: EOF"}}},
		"a silent owner":   {"d1", "d2", []impact.Count{{Open: 1}, {Open: 103, Unknown: "d2: EOF"}, {Open: 3, Unknown: "d2: EOF"}}},
	} {
		for i := range tt.want {
			tt.want[i].Established = true
			tt.want[i].Expected = i != 1 // the second service carries UDP
		}
		node := countingCluster(t, tt.silent)
		state := node.Apply(t, countedTable)
		node.Elect("d1", tt.active)
		var targets []ipvs.Target
		for s := range state.Table().Services() {
			targets = append(targets, ipvs.Target{Address: countedServer, Service: s.Key})
		}
		slices.SortFunc(targets, func(a, b ipvs.Target) int { return a.Service.Addr.Compare(b.Service.Addr) })
		if got := census.Each(t.Context(), node, state, targets); !slices.Equal(got, tt.want) {
			t.Errorf("%s: %+v, want %+v", name, got, tt.want)
		}
		many := census.Each(t.Context(), node, state, slices.Repeat(targets[:1], census.MaxBatch+1))
		if last := many[census.MaxBatch]; many[0] != tt.want[0] || last != tt.want[0] {
			t.Errorf("%s: the first of many is %+v, and the last %+v", name, many[0], last)
		}
	}
}

func TestCensusOfOwnPrograms(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.9.100:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	if _, err := ownSockets(t.Context()); err != nil {
		t.Skip(err)
	}
	targets := []ipvs.Target{{Service: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("127.0.9.100:0"))}}
	if got := census.Each(t.Context(), countingCluster(t, ""), fsm.State{}, targets); got[0] != (impact.Count{Open: 1}) {
		t.Errorf("%+v, want one open connection", got)
	}
}

func TestCensusOfADeletedServer(t *testing.T) {
	const table = "groups: {web: {vips: [10.9.0.101]}}\nservices: [{service: 'tcp://10.9.0.101:80', delete_delay: 5m, destinations: "
	node := countingCluster(t, "")
	node.Apply(t, table+"[10.8.0.21]}]")
	node.Apply(t, table+"[10.8.0.22]}]")
	if c, err := servers.NewInspector(node, node.Replica, nil).Connections(t.Context(), ipvs.Target{Address: countedServer}); err != nil || c.Open != 2 {
		t.Errorf("%+v, %v, want the 2 of the group's owner", c, err)
	}
}

func TestOnlyClientsThatStayAreCounted(t *testing.T) {
	const stay = "persistent_clients: stay\n"
	persistent := strings.ReplaceAll(countedTable, "destinations", "persistence: {timeout: 1h}, destinations")
	withoutGroups := persistent[strings.Index(persistent, "services"):]
	for table, want := range map[string]uint64{persistent: 0, stay + countedTable: 0, stay + persistent: 10 + 20 + 30, stay + withoutGroups: 3 * 10} {
		node := countingCluster(t, "")
		node.Apply(t, table)
		c, err := servers.NewInspector(node, node.Replica, nil).Connections(t.Context(), ipvs.Target{Address: countedServer})
		if err != nil || c.PersistentClients != want {
			t.Errorf("%s\n%+v, %v, want %d clients", table, c, err, want)
		}
	}
}

// powerless is a cluster whose directors neither answer nor refuse.
type powerless struct{ *nodetest.Node }

func (powerless) Call(ctx context.Context, _, _ string, _ []byte) ([]byte, error) {
	<-ctx.Done()
	return nil, errors.New("no answer")
}

func TestCensusGivesUpOnALostOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := powerless{countingCluster(t, "")}
		state := node.Apply(t, "services: [{service: 'tcp://10.9.0.100:80', destinations: [10.8.0.21]}]")
		for timeout, want := range map[time.Duration]time.Duration{time.Minute: time.Second, time.Second: time.Second / 10} {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			began := time.Now()
			warnings := replica.New(replica.Config{Node: node}).Breaks(ctx, state, fsm.State{}, nil, nil)
			if len(warnings) != 1 || time.Since(began) != want {
				t.Errorf("a write with %s: %v after %s", timeout, warnings, time.Since(began))
			}
			cancel()
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := servers.NewInspector(node, node.Replica, nil).Connections(ctx, ipvs.Target{Address: countedServer}); err == nil || ctx.Err() != nil {
			t.Errorf("a drain has no time left to ask the next owner: %v", err)
		}
	})
}

func TestWhichServersHaveOrExpectStreams(t *testing.T) {
	for name, tt := range map[string]struct {
		service               string
		weight                int32
		active, inactive      uint32
		established, expected bool
	}{
		"a session":         {"tcp://10.9.0.100:80", 0, 1, 0, true, false},
		"short requests":    {"tcp://10.9.0.100:80", 1, 0, 9, false, true},
		"after a drain":     {"tcp://10.9.0.100:80", 0, 0, 9, false, false},
		"idle":              {"tcp://10.9.0.100:80", 1, 0, 0, false, false},
		"perhaps UDP flows": {"tcp+udp://10.9.0.100:80", 1, 0, 9, false, false},
	} {
		key, err := ipvs.ParseServiceKey(tt.service)
		if err != nil {
			t.Fatal(err)
		}
		entry := ipvs.DestinationEntry{ActiveConnections: tt.active, InactiveConnections: tt.inactive}
		entry.Addr, entry.Weight = netip.AddrPortFrom(countedServer, 80), tt.weight

		established, expected := streamsOf(ipvs.Table{}, ipvs.Target{Address: countedServer, Service: key}, []ipvs.DestinationEntry{entry})
		if established != tt.established || expected != tt.expected {
			t.Errorf("%s: established %v, expected %v", name, established, expected)
		}
	}
}
