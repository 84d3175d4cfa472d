package agent_test

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// BenchmarkBreakingWrite measures writes to 10,000 busy services, through each member in turn. Only the first kind
// counts no connections.
func BenchmarkBreakingWrite(b *testing.B) {
	nodes := start(b, memkernel.New(), memkernel.New(), memkernel.New())
	for _, n := range nodes {
		n.open.Store(4)
	}
	var servers []ipvs.Destination
	for i := range byte(4) {
		servers = append(servers, ipvs.Destination{Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 8, 0, 21 + i}), 80), Forward: ipvs.DefaultDestination.Forward, Weight: 1})
	}
	table := func(servers []ipvs.Destination) api.Write {
		doc := &ipvs.Document{}
		for i := range 10_000 {
			key := ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 9, byte(i / 200), byte(1 + i%200)}), 80))
			doc.Services = append(doc.Services, ipvs.Service{Key: key, Scheduler: "wrr", NoVIP: true, Destinations: servers})
		}
		return api.Write{Replace: doc}
	}
	edit := func(c ipvs.Change) api.Write {
		c.Key = web
		return api.Write{Changes: []ipvs.Change{c}}
	}
	write := func(b *testing.B, n *node, w api.Write) {
		ctx, cancel := context.WithTimeout(b.Context(), 5*time.Minute)
		defer cancel()
		if written, err := n.client.Write(ctx, w); err != nil || len(written.Pending) > 0 {
			b.Fatal(written.Pending, err)
		}
	}
	write(b, nodes[0], table(servers))
	heavy := servers[0]
	heavy.Weight = 2
	for _, tt := range []struct {
		name     string
		do, undo api.Write
	}{
		{"weight", edit(ipvs.Change{Op: ipvs.SetDestination, Destination: &heavy}), edit(ipvs.Change{Op: ipvs.SetDestination, Destination: &servers[0]})},
		{"delete", edit(ipvs.Change{Op: ipvs.DeleteDestination, Address: heavy.Addr}), edit(ipvs.Change{Op: ipvs.AddDestination, Destination: &servers[0]})},
		{"everywhere", table(servers[1:]), table(servers)},
	} {
		b.Run(tt.name, func(b *testing.B) {
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				write(b, nodes[i%len(nodes)], tt.do)
				b.StopTimer()
				write(b, nodes[i%len(nodes)], tt.undo)
				b.StartTimer()
			}
		})
	}
}
