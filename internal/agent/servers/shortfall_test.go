package servers

import (
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestAtMostHalfStandAside lets three directors decide at the same time, through a series of faults.
func TestAtMostHalfStandAside(t *testing.T) {
	const unable, silent = -1, -2
	names := []string{"d1", "d2", "d3"}
	var missed [3]int
	var all [3]*Checker
	for i, name := range names {
		all[i] = &Checker{name: name, node: nodeWithID{id: name, Node: nodetest.New(func(id, _ string, _ []byte) ([]byte, error) {
			asked := slices.Index(names, id)
			if missed[asked] == silent {
				return nil, io.EOF
			}
			return json.Marshal(all[asked].Shortfall())
		})}}
	}
	for range 200 {
		for _, step := range []struct {
			name   string
			missed [3]int
			want   [3]bool
		}{
			{"all reach all", [3]int{}, [3]bool{}},
			{"two at once", [3]int{0, 1, 1}, [3]bool{1: true}},
			{"another one misses more", [3]int{0, 1, 2}, [3]bool{2: true}},
			{"one of two", [3]int{unable, 0, 2}, [3]bool{2: true}},
			{"the others are drained", [3]int{unable, unable, 2}, [3]bool{}},
			{"one", [3]int{1, 0, 0}, [3]bool{0: true}},
			{"the others do not answer", [3]int{1, silent, silent}, [3]bool{}},
		} {
			missed = step.missed
			var aside [3]bool
			for range 4 {
				var wg sync.WaitGroup
				for i, c := range all {
					wg.Go(func() {
						c.SetAble(missed[i] != unable)
						c.short.missed.Store(int32(max(missed[i], 0)))
						aside[i] = c.mayStandAside(t.Context())
					})
				}
				wg.Wait()
				if aside[0] && aside[1] || aside[0] && aside[2] || aside[1] && aside[2] {
					t.Fatalf("%s: more than half stand aside: %v", step.name, aside)
				}
			}
			if aside != step.want {
				t.Fatalf("%s: %v stand aside, want %v", step.name, aside, step.want)
			}
		}
	}
}

// TestMissedInGroups: d1 cannot reach a server, and asks the others.
func TestMissedInGroups(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := netip.MustParseAddrPort(l.Addr().String())
	l.Close()
	doc, err := configs.ParseTable([]byte(`{checks: {tcp: {tcp: {}}}, groups: {edge: {vips: [192.0.2.6], everywhere: true}}, services: [
		{service: "tcp://10.9.0.100:80", checks: [tcp], destinations: [{address: "`+server.String()+`", forward: masq}]},
		{service: "tcp://192.0.2.6:`+server.String()[len("127.0.0.1:"):]+`", checks: [tcp], destinations: [{address: "`+server.String()+`", forward: tunnel}]}]}`), "table")
	if err != nil {
		t.Fatal(err)
	}
	var reaches string
	node := nodetest.New(func(id, method string, _ []byte) ([]byte, error) {
		if method != peers.Reach {
			return nil, io.EOF
		}
		return json.Marshal([]bool{id == reaches})
	})
	node.Elect("d1", "d1")
	if _, err := node.Replica.Write(t.Context(), api.Write{ID: "test", Replace: &doc}); err != nil {
		t.Fatal(err)
	}
	table := node.Replica.State().Table()
	keys := []ipvs.ServiceKey{}
	for s := range table.Services() {
		keys = append(keys, s.Key)
	}
	for _, c := range []struct {
		name, active, reaches string
		failing               []ipvs.ServiceKey
		before                []netip.AddrPort
		blind, want           bool
	}{
		{name: "the active director reaches it", active: "d2", reaches: "d2", failing: keys, want: true},
		{name: "only for an ordinary VIP", active: "d2", reaches: "d2", failing: keys[:1]},
		{name: "only a standby reaches it", active: "d2", reaches: "d3", failing: keys},
		{name: "it is dead", active: "d2", failing: keys},
		{name: "no leader", failing: keys, before: []netip.AddrPort{server}, want: true},
		{name: "it is back", active: "d2", reaches: "d2", before: []netip.AddrPort{server}},
		{name: "d1 judges", active: "d1", reaches: "d3", failing: keys},
		{name: "d1 judges, but is cut off", active: "d1", reaches: "d3", failing: keys, blind: true, want: true},
	} {
		checker := NewChecker(Config{Name: "d1", Node: node, Replica: node.Replica, Logger: slog.New(slog.DiscardHandler)})
		node.Elect(c.active, c.active)
		reaches = c.reaches
		s := &survey{table: table}
		for _, k := range c.failing {
			s.verdicts = s.verdicts.With(ipvs.ServiceVerdict{Key: k, Verdict: ipvs.Verdict{Shares: []ipvs.Share{{Address: server}}}})
		}
		s.look(func(keys []ipvs.ServiceKey) [][]judge.Server {
			return slices.Repeat([][]judge.Server{{{Address: server, Check: "tcp"}}}, len(keys))
		})
		checker.newest.Store(s)
		checker.publish(node.Replica.State(), nil, nil, nil)
		if c.active == "d1" {
			checker.publish(node.Replica.State(), &s.verdicts, nil, nil)
		}
		checker.blind.Store(c.blind)
		for _, checker.node = range []peers.Node{node, namesakes{node}} {
			if missed := checker.missedInGroups(t.Context(), c.before); slices.Contains(missed, server) != c.want {
				t.Errorf("%s, %T: misses %v", c.name, checker.node, missed)
			}
		}
	}
}

// TestLastPlace: d2 misses fewer servers than d1, but takes the only place while d1 decides.
func TestLastPlace(t *testing.T) {
	var d2 []Shortfall // its next answers
	c := &Checker{name: "d1", node: nodetest.New(func(id, _ string, _ []byte) ([]byte, error) {
		s := Shortfall{Able: true}
		if id == "d2" {
			s, d2 = d2[0], d2[min(1, len(d2)-1):]
		}
		return json.Marshal(s)
	})}
	c.SetAble(true)
	c.short.missed.Store(2)
	d2 = []Shortfall{{Able: true, Missed: 1}, {Able: true, Missed: 1, Claims: true}}
	if c.mayStandAside(t.Context()) || c.Shortfall().Claims {
		t.Error("d1 stands aside together with d2")
	}
	d2 = []Shortfall{{Able: true, Missed: 1}}
	if !c.mayStandAside(t.Context()) || !c.Shortfall().Claims {
		t.Error("d1 does not take the place that d2 has given up")
	}
}
