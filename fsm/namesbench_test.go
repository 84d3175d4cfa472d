package fsm

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/model/machine"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// BenchmarkMachine drains, lists, extends and deletes a machine that has another port in each service. The time for each
// service must not grow with the table.
func BenchmarkMachine(b *testing.B) {
	for _, services := range []int{7, 200, 2000} {
		b.Run(fmt.Sprint("services=", services), func(b *testing.B) {
			table := Replace{}
			retire := Edit{}
			for n := range services {
				d := ipvs.Destination{Addr: netip.AddrPortFrom(netip.MustParseAddr("10.8.0.1"), uint16(n+1)), Name: "rs1", Forward: ipvs.Masq, Weight: 1}
				s := ipvs.Service{Key: ipvs.ServiceMarked(ipvs.IPv4, uint32(n+1)), DeleteDelay: 60, Destinations: []ipvs.Destination{d}}
				table.Services, retire = append(table.Services, s), append(retire, ipvs.Change{Op: ipvs.DeleteDestination, Key: s.Key, Address: d.Addr})
			}
			added := ipvs.Destination{Addr: netip.MustParseAddrPort("10.7.0.1:80"), Name: "rs1", Forward: ipvs.Masq}
			after := func(s State, r Request) State {
				next, err := s.Preview(Command{ID: "x", Request: r})
				if err != nil {
					b.Fatal(err)
				}
				return next
			}
			start := after(New(nil).State(), table)

			for b.Loop() {
				if m, err := (machine.View{Table: start.Table()}).Named("rs1"); err != nil || len(m.Servers) != 1 {
					b.Fatal(m.Servers, err)
				}
				drain := drainOfName()
				s := after(start, drain)
				s.Effective().Drains().Covered(s.Table())
				s = after(s, Edit{{Op: ipvs.AddDestination, Key: table.Services[0].Key, Destination: &added}})
				drain.Add[0].Deadline = ipvs.DeadlineAfter(0)
				after(after(s, retire), drain)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*services), "ns/service")
		})
	}
}
