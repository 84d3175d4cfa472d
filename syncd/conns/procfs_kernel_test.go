package conns_test

import (
	"context"
	"io"
	"math/rand/v2"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// BenchmarkWriteList lists a table through /proc and encodes it. kernel-ns/entry is the time of reading that file alone.
// In this guest, a nanosecond is an instruction:
//
//	CGO_ENABLED=0 IPVS_HA_PACE=0 IPVS_HA_KERNEL=newest go test -run '^$' -bench WriteList -benchtime 3x -exec 'e2e/guest/run --' ./syncd/conns
func BenchmarkWriteList(b *testing.B) {
	const connections = 30_000
	if !host.Linux().AtLeast(6, 14) {
		b.Skip("this kernel lists only small tables in time")
	}

	for _, family := range []struct{ name, virtual, server string }{
		{"IPv4", "10.9.0.100:80", "10.9.0.21:80"},
		{"IPv6", "[2001:db8::100]:80", "[2001:db8::21]:80"},
	} {
		b.Run(family.name, func(b *testing.B) {
			virtual, server := netip.MustParseAddrPort(family.virtual), netip.MustParseAddrPort(family.server)
			service := ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, virtual), Scheduler: "rr", Destinations: []ipvs.Destination{
				{Addr: server, Forward: ipvs.DRoute, Weight: 1},
				{Addr: netip.AddrPortFrom(server.Addr().Next(), 80), Forward: ipvs.DRoute, Weight: 1},
			}}
			teach(b, enter(b, service), clientsOf(service, connections))
			time.Sleep(10 * time.Second) // the guest has just booted, and resizes its table

			services := ipvs.TableOf(service)
			table := conns.NewTable(conns.Proc, func() ipvs.Table { return services })
			if n, err := count(b, table); n != connections || err != nil {
				b.Fatalf("%d connections, %v", n, err)
			}

			for b.Loop() {
				if err := conns.Write(context.Background(), io.Discard, table); err != nil {
					b.Fatal(err)
				}
			}

			b.ReportMetric(float64(b.Elapsed())/float64(b.N)/connections, "ns/entry")
			b.ReportMetric(float64(timeToRead(b, "ip_vs_conn_sync"))/connections, "kernel-ns/entry")
		})
	}
}

// clientsOf returns n established connections of random clients to the servers of s.
func clientsOf(s ipvs.Service, n int) (list entries) {
	random := rand.NewChaCha8([32]byte{})
	address := make([]byte, s.Key.Addr.BitLen()/8)
	for i := range n {
		_, _ = random.Read(address)
		client, _ := netip.AddrFromSlice(address)
		list = append(list, conns.Connection{
			Protocol: 6, State: 1, Flags: conns.Route | conns.NoOutput, Left: 900, Client: netip.AddrPortFrom(client, uint16(1024+i)),
			Virtual: netip.AddrPortFrom(s.Key.Addr, s.Key.Port), Server: s.Destinations[i%len(s.Destinations)].Addr,
		})
	}
	return list
}

func timeToRead(b *testing.B, name string) time.Duration {
	f, err := os.Open("/proc/thread-self/net/" + name)
	if err != nil {
		b.Fatal(err)
	}
	defer f.Close()

	began := time.Now()
	if _, err := io.Copy(io.Discard, f); err != nil {
		b.Fatal(err)
	}
	return time.Since(began)
}
