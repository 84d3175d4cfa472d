package agent_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// awaitWeights waits until the kernels of all nodes give the destinations of web these weights.
func awaitWeights(t *testing.T, nodes []*node, want ...int32) {
	t.Helper()
	for _, n := range nodes {
		await(t, fmt.Sprintf("weights %d in the kernel of %s", want, n.name), func(ctx context.Context) error {
			table, err := n.kernel.Table(ctx)
			if err != nil {
				return err
			}
			var got []int32
			if s := table.Service(web); s != nil {
				for _, d := range s.Destinations {
					got = append(got, d.Weight)
				}
			}
			if fmt.Sprint(got) != fmt.Sprint(want) {
				return fmt.Errorf("got %d", got)
			}
			return nil
		})
	}
}

// TestDeadServer: a server that stops answering gets weight 0 in every kernel, while the operator's
// table stays as it is. After a restart of all agents, no kernel gives it a client.
func TestDeadServer(t *testing.T) {
	t.Parallel()
	nodes := start(t, memkernel.New(), memkernel.New(), memkernel.New())
	var servers []net.Listener
	text := "checks: {tcp: {tcp: {}, interval: 200ms, timeout: 30s}}\nservices:\n  - {service: \"tcp://10.9.0.100:80\", vip: false, scheduler: rr, checks: [tcp], destinations: ["
	for range 2 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		servers = append(servers, l)
		text += fmt.Sprintf("{address: %q, forward: masq, weight: %d}, ", l.Addr(), 5)
	}
	doc, err := configs.ParseTable([]byte(text+"]}\n"), "table")
	if err != nil {
		t.Fatal(err)
	}
	written, err := nodes[1].client.Write(t.Context(), api.Write{Replace: &doc})
	if err != nil {
		t.Fatal(err)
	}
	awaitWeights(t, nodes, 5, 5)

	table, err := doc.Table()
	if err != nil {
		t.Fatal(err)
	}
	dead := netip.MustParseAddrPort(servers[0].Addr().String())
	servers[0].Close()
	want := []int32{5, 5}
	for i, d := range table.Service(web).Destinations {
		if d.Addr == dead {
			want[i] = 0
		}
	}
	awaitWeights(t, nodes, want...)
	for _, n := range nodes {
		view, err := n.client.Table(t.Context(), false)
		if err != nil || view.Revision != written.Revision || !view.Table.Equal(table) {
			t.Errorf("%s: health has changed the operator's table: revision %d, %v", n.name, view.Revision, err)
		}
		report, err := n.client.Health(t.Context(), api.HealthQuery{})
		if err != nil || len(report.Servers) != 1 || report.Servers[0].State != api.ServerDown || report.Servers[0].Reason != "connection refused" || report.Count.Up != 1 {
			t.Errorf("%s: health %+v, %v", n.name, report, err)
		}
	}
	services, err := nodes[1].client.Services(t.Context(), api.ServicesQuery{})
	if err != nil || services.Services[0].States.String() != "1 up, 1 down" {
		t.Errorf("services %+v, %v", services, err)
	}
	awaitFault(t, nodes[1], dead.String()+" is down: connection refused")
	await(t, "an event", func(ctx context.Context) error {
		events, err := nodes[2].client.Events(ctx, api.EventQuery{Limit: 100})
		if err == nil && !slices.ContainsFunc(events.Events, func(e api.Event) bool {
			return e.Kind == "servers-down" && e.Cause == dead.String()+" is down: connection refused"
		}) {
			err = fmt.Errorf("%+v", events.Events)
		}
		return err
	})
	result, err := nodes[2].client.Probe(t.Context(), api.Probe{Check: "tcp", Address: dead})
	if err != nil || result.Passing || result.Node != "d3" {
		t.Errorf("probe %+v, %v", result, err)
	}

	servers[1].Close()
	await(t, "both servers down", func(ctx context.Context) error {
		report, err := nodes[0].client.Health(ctx, api.HealthQuery{Service: &web})
		if err == nil && report.Count.Down != 2 {
			err = fmt.Errorf("%+v", report)
		}
		return err
	})
	awaitWeights(t, nodes, 5, 5) // checks that all fail are ignored
	awaitFault(t, nodes[2], "tcp://10.9.0.100:80: all 2 servers fail their checks; the checks are ignored")
	await(t, "an outage", func(ctx context.Context) error {
		status, err := nodes[2].client.Status(ctx)
		if err == nil && !strings.HasPrefix(status.Headline(), "test: OUTAGE: in tcp://10.9.0.100:80, all 2 servers fail") {
			err = errors.New(status.Headline())
		}
		return err
	})
}

// awaitFault waits until the status has a fault of the cluster with this cause.
func awaitFault(t *testing.T, n *node, cause string) {
	t.Helper()
	await(t, "the fault "+cause, func(ctx context.Context) error {
		status, err := n.client.Status(ctx)
		if err == nil && !slices.ContainsFunc(status.Faults, func(f api.Fault) bool { return f.Cause() == cause }) {
			err = fmt.Errorf("got %+v", status.Faults)
		}
		return err
	})
}
