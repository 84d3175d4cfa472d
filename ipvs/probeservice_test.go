package ipvs_test

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// drawThrough returns a table like drawTable, in which some destinations have a check with
// ThroughService.
func drawThrough(t *rapid.T) ipvs.Table {
	doc := drawTable(t).Document()
	doc.Checks = append(ipvs.Checks{{Name: "path", TCP: &ipvs.TCPCheck{}}}, doc.Checks...)
	if rapid.IntRange(0, 3).Draw(t, "through") > 0 {
		doc.Checks[0].Through = ipvs.ThroughService
	}
	for _, s := range doc.Services {
		for j, d := range s.Destinations {
			if s.Key.FWMark == 0 && d.Forward != ipvs.Masq && rapid.Bool().Draw(t, "checked") {
				s.Destinations[j].Checks = "path"
			}
		}
	}
	table, err := doc.Table()
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// takeMark returns the table after the operator has added a service with a key from taken, or has
// deleted such a service.
func takeMark(t *rapid.T, table ipvs.Table, taken []ipvs.ServiceKey) ipvs.Table {
	var changes []ipvs.Change
	for s := range table.Services() {
		if s.Key.FWMark >= ipvs.FirstProbeMark {
			changes = append(changes, ipvs.Change{Op: ipvs.DeleteService, Key: s.Key})
		}
	}
	if len(changes) == 0 && len(taken) > 0 {
		s := ipvs.Service{Key: rapid.SampledFrom(taken).Draw(t, "taken"), Scheduler: "rr"}
		changes = append(changes, ipvs.Change{Op: ipvs.AddService, Key: s.Key, Service: &s})
	}
	table, err := table.Apply(changes...)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// probed returns the destinations with probe services.
func probed(e ipvs.Effective, operators ipvs.Table) map[ipvs.ServiceKey]string {
	got := map[ipvs.ServiceKey]string{}
	for s := range operators.Services() {
		for _, d := range s.Destinations {
			if mark := e.ProbeMark(s.Key, d.Addr); mark != 0 {
				got[ipvs.ServiceMarked(s.Key.Family, mark)] = fmt.Sprint(s.Key, d.Addr)
			}
		}
	}
	return got
}

// TestProbeServices checks for tables in any order that exactly the destinations with a check
// through the service have a probe service, which no verdict or drain changes, and that the table
// for the kernels equals one built from scratch.
func TestProbeServices(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var e ipvs.Effective
		var table ipvs.Table
		for range rapid.IntRange(1, 6).Draw(t, "steps") {
			switch rapid.IntRange(0, 3).Draw(t, "step") {
			case 0:
				table = table.Replace(drawThrough(t))
				e = e.WithTable(table)
			case 1:
				e = e.WithVerdicts(drawVerdict(t, drawKey(t))).WithDrains(drawDrains(t))
			default:
				table = takeMark(t, table, slices.SortedFunc(maps.Keys(probed(e, table)), ipvs.ServiceKey.Compare))
				e = e.WithTable(table)
			}
			want := 0
			for s := range table.Services() {
				for _, d := range s.Destinations {
					check, _ := table.Checks().Find("path")
					through := check.Through == ipvs.ThroughService && strings.Contains(string(s.ChecksOf(d)), "path")
					mark := e.ProbeMark(s.Key, d.Addr)
					if through != (mark != 0) {
						t.Fatalf("%s %s: mark %d, through the service: %t", s.Key, d.Addr, mark, through)
					}
					if !through {
						continue
					}
					want++
					got := e.Table().Service(ipvs.ServiceMarked(s.Key.Family, mark))
					if got == nil || len(got.Destinations) != 1 || got.Destinations[0].Addr != d.Addr || got.Destinations[0].Weight != 1 ||
						got.Destinations[0].Forward != d.Forward || got.Destinations[0].Tunnel != d.Tunnel {
						t.Fatalf("%s %s: the probe service is %+v", s.Key, d.Addr, got)
					}
					if err := got.Validate(); err != nil {
						t.Fatal(err)
					}
				}
			}
			if n := len(probed(e, table)); n != want || e.Table().Len() != table.Len()+n {
				t.Fatalf("%d marks for %d destinations, %d services for the kernels of %d", n, want, e.Table().Len(), table.Len())
			}
			scratch := ipvs.Effective{}.WithTable(table).WithDrains(e.Drains())
			for v := range e.Verdicts().All() {
				scratch = scratch.WithVerdicts(v)
			}
			if !e.Table().Equal(scratch.Table()) {
				t.Fatalf("step by step:\n%v\nfrom scratch:\n%v", e.Table().Document(), scratch.Table().Document())
			}
			if err := ipvs.CheckCounts(e.Table()); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// throughTable returns a table of services with ten destinations each, all with a check through the
// service.
func throughTable(t *testing.T, services int) ipvs.Table {
	t.Helper()
	doc := ipvs.Document{Checks: ipvs.Checks{{Name: "path", TCP: &ipvs.TCPCheck{}, Through: ipvs.ThroughService}}}
	for i := range services {
		s := ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort(fmt.Sprintf("10.9.0.%d:80", i+1))), Scheduler: "wlc", Checks: "path"}
		for j := range 10 {
			s.Destinations = append(s.Destinations, ipvs.Destination{Addr: netip.MustParseAddrPort(fmt.Sprintf("10.9.1.%d:80", j+1)), Forward: ipvs.DRoute, Weight: 1})
		}
		doc.Services = append(doc.Services, s)
	}
	table, err := doc.Table()
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// TestProbeMarksStay checks that nearly all marks survive a change to a table with as many probe
// services as possible.
func TestProbeMarksStay(t *testing.T) {
	full := throughTable(t, ipvs.MaxProbeServices/10)
	before := ipvs.Effective{}.WithTable(full)
	first := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.1:80"))
	fewer, err := full.Apply(ipvs.Change{Op: ipvs.DeleteService, Key: first})
	if err != nil {
		t.Fatal(err)
	}
	had, has := probed(before, full), probed(before.WithTable(fewer), fewer)
	moved := 0
	for mark, path := range has {
		if had[mark] != path {
			moved++
		}
	}
	if len(had) != ipvs.MaxProbeServices || len(has) != ipvs.MaxProbeServices-10 || moved > 10 {
		t.Errorf("%d probe services, then %d, of which %d have another mark", len(had), len(has), moved)
	}

	more := ipvs.Destination{Addr: netip.MustParseAddrPort("10.9.1.99:80"), Forward: ipvs.DRoute, Weight: 1}
	if _, err := full.Apply(ipvs.Change{Op: ipvs.AddDestination, Key: first, Destination: &more}); err == nil || !strings.Contains(err.Error(), "the limit is 1000") {
		t.Errorf("one more than the limit: error %v", err)
	}
}

func TestThroughServiceRefused(t *testing.T) {
	for _, test := range []struct{ service, destination, want string }{
		{`"service":"tcp://10.9.0.1:80"`, `"address":"10.9.1.1:80"`, ""},
		{`"service":"tcp://10.9.0.1:80"`, `"address":"10.9.1.1:80","forward":"tunnel"`, ""},
		{`"service":"tcp://10.9.0.1:80"`, `"address":"10.9.1.1:80","forward":"masq"`, "with masq"},
		{`"service":"tcp://10.9.0.1:80"`, `"address":"10.9.1.1:80","forward":"masq","checks":["tcp"]`, ""},
		{`"service":"fwmark://1"`, `"address":"10.9.1.1:80"`, "no address"},
		{`"service":"tcp://10.9.0.1:0","persistence":{"timeout":"60s"}`, `"address":"10.9.1.1:0"`, "no port"},
	} {
		var table ipvs.Table
		err := table.UnmarshalJSON([]byte(`{"checks":{"path":{"tcp":{},"through":"service"}},"services":[{` + test.service + `,"checks":["path"],"destinations":[{` + test.destination + `}]}]}`))
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s, %s: error %v, want %q", test.service, test.destination, err, test.want)
		}
	}
	check := ipvs.Check{Name: "routed", TCP: &ipvs.TCPCheck{}, Mark: ipvs.LastProbeMark}
	if err := check.Validate(); err == nil {
		t.Error("a check may have a mark of a probe service")
	}
}
