package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// delayed returns a table with one checked service that has a delete_delay of 5 minutes.
func delayed(servers ...int) Replace {
	s := ipvs.Service{Key: ipvs.ServiceAt(ipvs.UDP, netip.MustParseAddrPort("10.9.0.1:53")), Checks: "ping", DeleteDelay: 300}
	for _, n := range servers {
		s.Destinations = append(s.Destinations, *destination(n, 1))
	}
	return Replace{Services: []ipvs.Service{s}}
}

func drainWith(server int, afterNoon time.Duration, deadline ipvs.Deadline) DrainServers {
	return DrainServers{Add: []ipvs.Drain{{Address: destination(server, 1).Addr.Addr(), Since: noon.Add(afterNoon), Deadline: deadline}}}
}

func deadServer(n int) Report {
	verdict := ipvs.Verdict{Shares: []ipvs.Share{{Address: destination(n, 1).Addr, Dead: true}}}
	return Report{Term: 1, Services: []ipvs.ServiceVerdict{{Key: delayed().Services[0].Key, Verdict: verdict}}}
}

// wantAfter submits r at noon. want has the kernels' weights, and then the ends of the countdowns after noon.
func wantAfter(t *testing.T, m *Machine, r Request, want string) {
	t.Helper()
	if result := submit(t, m, Command{ID: fmt.Sprint("step", m.State().Index()), Time: noon, Request: r}); result.Rejected != nil {
		t.Fatal(result.Rejected)
	}
	var snapshot bytes.Buffer
	if err := writeSnapshot(&snapshot, m.State()); err != nil {
		t.Fatal(err)
	}
	read, err := readSnapshot(&snapshot)
	if err != nil || digestFromScratch(read) != digestFromScratch(m.State()) || !read.Effective().Table().Equal(m.State().Effective().Table()) {
		t.Fatalf("the snapshot gives another state: %v", err)
	}
	var got []string
	for s := range read.Effective().Table().Services() {
		for _, d := range s.Destinations {
			got = append(got, fmt.Sprint(d.Weight))
		}
	}
	for _, c := range running(m) {
		got = append(got, ipvs.Duration(c.Since.Sub(noon)+c.Length.Duration()).String())
	}
	if text := strings.Join(got, " "); text != want {
		t.Fatalf("%q, want %q", text, want)
	}
}

func running(m *Machine) Expire { return m.State().Effective().Drains().Countdowns() }

func TestADeadlineIsNeverPostponed(t *testing.T) {
	m := machineWith(t, 1, Raise(levelDeadlines), delayed(1, 2))
	undrain := DrainServers{Remove: []ipvs.Target{{Address: destination(1, 1).Addr.Addr()}}}
	wantAfter(t, m, drainWith(1, -time.Hour, ipvs.Deadline{}), "0 1")
	wantAfter(t, m, drainWith(1, 0, ipvs.DeadlineAfter(300)), "0 1 5m")
	wantAfter(t, m, drainWith(1, time.Minute, ipvs.DeadlineAfter(300)), "0 1 5m")
	wantAfter(t, m, drainWith(1, time.Minute, ipvs.Deadline{}), "0 1 5m")
	wantAfter(t, m, drainWith(1, -time.Hour, ipvs.DeadlineAfter(600)), "0 1 5m")
	wantAfter(t, m, drainWith(1, time.Minute, ipvs.DeadlineAfter(60)), "0 1 2m")
	first := running(m)
	wantAfter(t, m, first, "1")
	wantAfter(t, m, drainWith(1, time.Hour, ipvs.Deadline{}), "1")
	wantAfter(t, m, undrain, "1 1")
	wantAfter(t, m, drainWith(1, time.Hour, ipvs.DeadlineAfter(120)), "0 1 1h2m")
	wantAfter(t, m, first, "0 1 1h2m")
	wantAfter(t, m, drainWith(1, time.Hour, ipvs.DeadlineAfter(0)), "1")
}

func TestEveryRouteDelaysADeletion(t *testing.T) {
	m := machineWith(t, 1, Raise(levelDeadlines), delayed(1))
	for _, deletion := range []Request{
		delayed(1),
		Edit{{Op: ipvs.DeleteDestination, Key: delayed().Services[0].Key, Address: destination(2, 1).Addr}},
		Rollback{To: m.State().Revision()},
		backupOf(t, m.State(), "id").Restore(false),
	} {
		wantAfter(t, m, delayed(1, 2), "1 1")
		wantAfter(t, m, deletion, "1 0 5m")
	}
	revision := m.State().Revision()
	wantAfter(t, m, delayed(1), "1 0 5m")
	wantAfter(t, m, drainWith(2, 0, ipvs.Deadline{}), "1 0 5m")
	wantAfter(t, m, drainWith(2, 0, ipvs.DeadlineAfter(60)), "1 0 1m")
	wantAfter(t, m, deadServer(2), "1 1m")
	wantAfter(t, m, running(m), "1")
	if s := m.State(); s.Revision() != revision || s.Effective().Verdicts().Len() > 0 {
		t.Errorf("revision %d, want %d; %d verdicts are left", s.Revision(), revision, s.Effective().Verdicts().Len())
	}
	wantAfter(t, m, delayed(2), "0 1 5m")
	wantAfter(t, m, drainWith(1, 0, ipvs.DeadlineAfter(0)), "1")
	wantAfter(t, m, delayed(1), "1 0 5m")
	wantAfter(t, m, Replace{}, "")
}

func TestDeadlinesAreStored(t *testing.T) {
	m := machineWith(t, 1, Raise(levelDeadlines), delayed(1, 2, 3, 4), drainWith(1, -time.Minute, ipvs.DeadlineAfter(120)), drainWith(2, 0, ipvs.DeadlineAfter(0)))
	wantAfter(t, m, delayed(1, 2, 3), "0 1 0 1m 5m")
	wantAfter(t, m, deadServer(4), "0 1 1m 5m")
	var snapshot bytes.Buffer
	if err := writeSnapshot(&snapshot, m.State()); err != nil {
		t.Fatal(err)
	}
	checkGolden(t, "command-v1-expire.json", fmt.Appendf(nil, "%s\n", encode(t, Command{ID: "deadlines", Request: running(m)})))
	checkGolden(t, "snapshot-v1-deadlines.jsonl", snapshot.Bytes())
	checkGolden(t, "digest-deadlines.txt", fmt.Appendln(nil, digestFromScratch(m.State())))
	restore := backupOf(t, m.State(), "id").Restore(false)
	wantAfter(t, m, restore, "0 1 1m 5m")
	wantAfter(t, machineWith(t, 1, Raise(levelDeadlines)), restore, "0 1 2m")
}

func TestDeadlinesNeedTheirLevel(t *testing.T) {
	s := delayed().Services[0]
	for _, r := range []Request{delayed(1), Edit{{Op: ipvs.AddService, Key: s.Key, Service: &s}}, drainWith(1, 0, ipvs.DeadlineAfter(0)), deadServer(1), Expire{{}}} {
		result := apply(t, machineWith(t, 1, Raise(levelPools)), 9, encode(t, Command{ID: "x", Request: r}))
		if result.Rejected == nil || !errors.Is(result.Rejected, ErrLevel) {
			t.Errorf("%T: %v", r, result.Rejected)
		}
	}
}

func TestTheLongestEndsFitIntoAnEntry(t *testing.T) {
	long := netip.MustParseAddrPort("[2001:ffff:ffff:ffff:ffff:ffff:ffff:ffff]:65535")
	var verdicts []ipvs.ServiceVerdict
	for n := range uint16(MaxReport) {
		verdict := ipvs.Verdict{Down: true, Shares: []ipvs.Share{{Address: long, Dead: true}}}
		verdicts = append(verdicts, ipvs.ServiceVerdict{Key: ipvs.ServiceAt(ipvs.SCTP, netip.AddrPortFrom(long.Addr(), 10000+n)), Verdict: verdict})
	}
	for _, r := range []Request{Reports(1, verdicts)[0], slices.Repeat(Expire{{Server: long, Since: noon.Add(1), Length: ipvs.MaxTimeout - 1}}, MaxExpire)} {
		if _, err := (Command{ID: "x", Request: r}).Encode(); err != nil {
			t.Errorf("%T: %v", r, err)
		}
	}
}
