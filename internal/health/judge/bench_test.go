package judge_test

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// large returns a judge of 1,000 services with 10 destinations each, and a successful result of
// each destination.
func large(b *testing.B) (*judge.Judge, ipvs.Table, []health.Result) {
	b.Helper()
	var services []ipvs.Service
	for i := range 1000 {
		s := ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort(fmt.Sprintf("10.1.%d.%d:80", i/250, i%250+1))), Checks: "tcp"}
		for n := range 10 {
			d := ipvs.DefaultDestination
			d.Addr = netip.MustParseAddrPort(fmt.Sprintf("10.2.%d.%d:80", i/25, i%25*10+n+1))
			s.Destinations = append(s.Destinations, d)
		}
		services = append(services, s)
	}
	table := ipvs.TableOf(services...)
	j := &judge.Judge{}
	j.SetTable(table, ipvs.Drains{}, time.Time{})
	check, _ := table.Checks().Find("tcp")
	var results []health.Result
	for _, s := range services {
		for _, d := range s.Destinations {
			results = append(results, health.Result{Target: health.TargetOf(check, s.Key, d.Addr), Check: check, Passing: true, Share: 100})
		}
	}
	j.Update(results, time.Time{})
	return j, table, results
}

// BenchmarkUpdate fails half of the destinations of all services, or brings them back.
func BenchmarkUpdate(b *testing.B) {
	j, _, results := large(b)
	half := make([]health.Result, 0, len(results)/2)
	for i := 0; i < len(results); i += 2 {
		half = append(half, results[i])
	}
	passing := true
	for b.Loop() {
		passing = !passing
		for i := range half {
			half[i].Passing = passing
		}
		j.Update(half, time.Time{})
	}
	b.ReportMetric(float64(len(half)), "results/op")
}

// BenchmarkSetTable changes the weight of one destination.
func BenchmarkSetTable(b *testing.B) {
	j, table, _ := large(b)
	var key ipvs.ServiceKey
	var d ipvs.Destination
	for s := range table.Services() {
		key, d = s.Key, s.Destinations[0]
	}
	for b.Loop() {
		d.Weight = 3 - d.Weight
		var err error
		if table, err = table.Apply(ipvs.Change{Op: ipvs.SetDestination, Key: key, Destination: &d}); err != nil {
			b.Fatal(err)
		}
		j.SetTable(table, ipvs.Drains{}, time.Time{})
	}
}

// BenchmarkQuestion selects targets for the other directors.
func BenchmarkQuestion(b *testing.B) {
	j, _, results := large(b)
	now := time.Unix(1e9, 0)
	for b.Loop() {
		b.StopTimer()
		now = now.Add(time.Hour)
		for _, passing := range []bool{true, false} {
			for i := range 10 {
				results[i].Passing = passing
			}
			j.Update(results[:10], now)
		}
		b.StartTimer()
		if len(j.Question(now)) == 0 {
			b.Fatal("no question")
		}
	}
}
