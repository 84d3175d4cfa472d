package fsm

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// report returns verdicts for the services of checks, and for one that the table lacks.
func report(term uint64) Report {
	return Report{Term: term, Services: []ipvs.ServiceVerdict{
		{Key: key(2), Verdict: ipvs.Verdict{Down: true, Shares: []ipvs.Share{{Address: destination(1, 1).Addr}, {Address: destination(2, 1).Addr, Percent: 40}}}},
		{Key: key(9), Verdict: ipvs.Verdict{Down: true}},
	}}
}

// TestReport checks that only the newest term's reports count, that a healthy verdict deletes, and
// that reports change neither the revision nor the memory of writes.
func TestReport(t *testing.T) {
	m := New(nil)
	m.state.Store(new(healthState(t)))
	start := m.State()
	if n := start.Effective().Verdicts().Len(); n != 1 {
		t.Fatalf("verdicts for %d services, want 1: the table lacks the other", n)
	}
	healthy := func(term uint64) Command {
		return Command{ID: "x", Request: Report{Term: term, Services: []ipvs.ServiceVerdict{{Key: key(2)}}}}
	}
	before := m.State().Hash()
	r := apply(t, m, 5, encode(t, healthy(6)))
	after := m.State()
	after.index = start.index
	if r.Rejected != nil || after.Hash() != before {
		t.Errorf("an earlier term's report has changed the state: %+v", r)
	}
	r = apply(t, m, 6, encode(t, healthy(8)))
	if r.Rejected != nil || r.Revision != start.Revision() || m.State().Effective().Verdicts().Len() != 0 || len(m.State().answers) != len(start.answers) {
		t.Errorf("a healthy verdict: %+v, %d verdicts", r, m.State().Effective().Verdicts().Len())
	}
	apply(t, m, 7, encode(t, Command{ID: "x", Request: report(7)}))
	if m.State().Effective().Verdicts().Len() != 0 {
		t.Errorf("the former director's last word wins")
	}
}

func TestReportRefuses(t *testing.T) {
	large := Report{Term: 1, Services: []ipvs.ServiceVerdict{{Key: key(1)}}}
	for i := range MaxReport {
		large.Services[0].Shares = append(large.Services[0].Shares, ipvs.Share{Address: destination(i, 1).Addr})
	}
	twice := report(1)
	twice.Services[1].Key = key(2)
	for _, tc := range []struct {
		name, message string
		r             Report
	}{
		{"no term", "no term", Report{}},
		{"too many", "the limit is 3000", large},
		{"a service twice", "order", twice},
		{"nothing to continue", "name none", Report{Term: 1, Continues: true}},
		{"large share", "0 to 99", Report{Term: 1, Services: []ipvs.ServiceVerdict{{Key: key(1), Verdict: ipvs.Verdict{Shares: []ipvs.Share{{Percent: 100}}}}}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if _, err := (Command{ID: "a", Request: tc.r}).Encode(); err == nil || !strings.Contains(err.Error(), tc.message) {
				t.Errorf("error %v, want %q", err, tc.message)
			}
		})
	}
}

// TestReportsFit checks the entries for the longest addresses, for the extremes of shares
// per service.
func TestReportsFit(t *testing.T) {
	address := func(n int) netip.AddrPort {
		a := netip.MustParseAddr("2001:1db8:aaaa:aaaa:aaaa:aaaa:aaaa:aaaa").As16()
		a[14], a[15] = 0x10+byte(n>>8), byte(n)
		return netip.AddrPortFrom(netip.AddrFrom16(a), 65535)
	}
	for _, shares := range []int{0, 1, 2, ipvs.MaxServiceDestinations} {
		var verdicts []ipvs.ServiceVerdict
		for i := range 3500 {
			v := ipvs.ServiceVerdict{Key: ipvs.ServiceAt(ipvs.SCTP, address(i))}
			v.Down = true
			for j := range shares {
				v.Shares = append(v.Shares, ipvs.Share{Address: address(j), Percent: 99})
			}
			if verdicts = append(verdicts, v); shares > 2 {
				break
			}
		}
		for i, r := range Reports(1, verdicts) {
			if _, err := (Command{ID: strings.Repeat("x", MaxID), By: strings.Repeat("x", MaxBy), Request: r}).Encode(); err != nil {
				t.Errorf("%d shares a service, report %d: %v", shares, i, err)
			}
		}
	}
}

// TestReportsSayTheSame checks that reports, in any number, have the effect of the verdicts.
func TestReportsSayTheSame(t *testing.T) {
	const services, destinations = 3, 4000
	table := tableOf(services)
	for i := range table.Services {
		s := &table.Services[i]
		s.Checks = "tcp"
		for d := range destinations {
			s.Destinations = append(s.Destinations, *destination(d, 1))
		}
	}
	base := New(nil)
	apply(t, base, 1, encode(t, Command{ID: "a", Request: Raise(1)}))
	for i, entry := range entries(t, Command{ID: "b", Request: Replace(*table)}, MaxCommandSize) {
		if r := apply(t, base, uint64(i+2), entry); r.Rejected != nil {
			t.Fatal(r.Rejected)
		}
	}
	for _, up := range [][services]int{{destinations, destinations, destinations}, {0, 0, 0}, {destinations - 1, 0, 1500}, {1001, 1001, 1001}} {
		t.Run(fmt.Sprint(up), func(t *testing.T) {
			s := base.State()
			for term := range 2 { // the second term replaces the verdicts of the first
				var verdicts []ipvs.ServiceVerdict
				for i, first := range up {
					v := ipvs.ServiceVerdict{Key: key(services - i)}
					v.Down = term == 0
					for d := (first + term) % (destinations + 1); d < destinations; d++ {
						v.Shares = append(v.Shares, ipvs.Share{Address: destination(d, 1).Addr, Percent: 7})
					}
					verdicts = append(verdicts, v)
				}
				for _, r := range Reports(uint64(term+1), verdicts) {
					if err := r.check(Command{}); err != nil {
						t.Fatal(err)
					}
					s, _ = r.apply(s, Command{}, nil)
				}
				for _, v := range verdicts {
					if have := s.Effective().Verdicts().Of(v.Key); !have.Equal(v.Verdict) {
						t.Fatalf("%s: %d shares, want %d", v.Key, len(have.Shares), len(v.Shares))
					}
				}
			}
		})
	}
	if r := Reports(1, nil); r != nil {
		t.Errorf("reports of nothing: %v", r)
	}
}
