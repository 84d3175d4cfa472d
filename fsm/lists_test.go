package fsm

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var listServer = netip.MustParseAddrPort("10.8.0.1:0")

func listKey(ports string) ipvs.ServiceKey {
	k, err := ipvs.ParseServiceKey("tcp://10.9.0.1:" + ports)
	if err != nil {
		panic(err)
	}
	return k
}

// lists returns a table with a service for each list of ports.
func lists(ports ...string) (r Replace) {
	for _, p := range ports {
		r.Services = append(r.Services, ipvs.Service{Key: listKey(p), Destinations: []ipvs.Destination{{Addr: listServer, Weight: 1}}})
	}
	return r
}

func wantMarks(t *testing.T, step string, s State, want string) {
	t.Helper()
	var marks []string
	for k, mark := range s.Table().Lists() {
		if marks = append(marks, fmt.Sprint(mark-ipvs.FirstListMark)); s.Effective().Table().ListMark(k) != mark {
			t.Errorf("%s: the kernels get another mark for %s", step, k)
		}
	}
	if got := strings.Join(marks, " "); got != want {
		t.Errorf("%s: marks %q, want %q", step, got, want)
	}
}

// TestListsAndSNATNeedTheirLevel checks that a cluster with an older member skips what that member cannot decode.
func TestListsAndSNATNeedTheirLevel(t *testing.T) {
	list, token := listKey("80,443"), newToken("ci")
	token.Only = ipvs.Scope{{Service: list}}
	snat := ipvs.Service{Key: key(1), SNAT: ipvs.SNAT{Auto: true}}
	large := largeDocument(1)
	large.Services = append([]ipvs.Service{lists("80,443").Services[0]}, large.Services...)
	for i, c := range []Command{
		{Request: Edit{{Op: ipvs.AddService, Key: snat.Key, Service: &snat}}},
		{Request: Edit{{Op: ipvs.DeleteService, Key: list}}},
		{Request: Replace{Services: []ipvs.Service{snat}}},
		{Request: Replace(*large)},
		{Request: Rollback{}, Only: token.Only},
		{Request: ChangeTokens{Create: token}},
		{Request: DrainServers{Add: []ipvs.Drain{{Address: listServer.Addr(), Service: list}}}},
		{Request: DrainServers{Remove: []ipvs.Target{{Address: listServer.Addr(), Service: list}}}},
		{Request: Report{Term: 1, Services: []ipvs.ServiceVerdict{{Key: list}}}},
		{Request: backupOf(t, machineWith(t, 1, Raise(levelNAT), lists("80,443"), Replace{}).State(), "id").Restore(false)},
		{Request: backupOf(t, machineWith(t, 1, Raise(levelNAT), ChangeTokens{Create: token}).State(), "id").Restore(false)},
	} {
		m := machineWith(t, 1, Raise(levelOwners))
		c.ID = "x"
		var result Result
		for _, entry := range entries(t, c, smallParts) {
			if result = apply(t, m, m.State().Index()+1, entry); result.Rejected != nil {
				break
			}
		}
		if c.Level() != levelNAT || result.Rejected == nil || !errors.Is(result.Rejected, ErrLevel) || m.State().Answered(c.ID) {
			t.Errorf("command %d, %T, has level %d: %v", i, c.Request, c.Level(), result.Rejected)
		}
	}
}

func TestAnEditedListKeepsItsVerdicts(t *testing.T) {
	checked := func(ports string) Replace {
		r := lists(ports)
		r.Services[0].Checks = "ping"
		return r
	}
	m := machineWith(t, 1, Raise(levelNAT), checked("80,443"))
	down := ipvs.Verdict{Shares: []ipvs.Share{{Address: listServer}}}
	submit(t, m, Command{Request: Report{Term: 1, Services: []ipvs.ServiceVerdict{{Key: listKey("80,443"), Verdict: down}}}})
	submit(t, m, Command{Request: checked("80,443,8443")})
	if got := m.State().Effective().Verdicts().Of(listKey("80,443,8443")); !got.Equal(down) {
		t.Errorf("the verdict is %+v, want %+v", got, down)
	}
}

func TestMarksAreReplicated(t *testing.T) {
	m := machineWith(t, 1, Raise(levelNAT), lists("21,23", "80,443")) // submit passes through a snapshot at each step
	first := m.State().Revision()
	submit(t, m, Command{Request: DrainServers{Add: []ipvs.Drain{{Address: listServer.Addr(), Service: listKey("80,443")}}}})
	submit(t, m, Command{Request: lists("80,443,8443"), Confirm: 60})
	wantMarks(t, "a new port", m.State(), "1")
	if s := m.State().Effective().Table().Service(listKey("80,443,8443")); s.Destinations[0].Weight != 0 {
		t.Error("the new port has ended the drain")
	}
	if saved := backupOf(t, m.State(), "id").State; saved.Table().ListMark(listKey("80,443")) != ipvs.FirstListMark+1 || !saved.Effective().Drains().Cover(listKey("80,443"), listServer) {
		t.Errorf("a backup without the unconfirmed change has %v and %v", saved.Table().ListMarks(), saved.Effective().Drains().List())
	}
	submit(t, m, Command{Request: Rollback{To: first}})
	wantMarks(t, "the rollback", m.State(), "2 1")

	backup := backupOf(t, m.State(), "id")
	rebuilt := machineWith(t, 1, Raise(levelNAT), backup.Restore(false))
	wantMarks(t, "a rebuilt cluster", rebuilt.State(), "2 1")
	other := machineWith(t, 1, Raise(levelNAT), lists("5,7", "9,11", "80,82"), lists("80,82"), backup.Restore(false))
	wantMarks(t, "a restore beside a list in use", other.State(), "3 2")

	submit(t, m, Command{Request: Replace{}})
	submit(t, m, Command{Request: lists("80,443")})
	wantMarks(t, "after an empty table", m.State(), "3")
	s := m.State()
	if moved := s.withListMarks(ipvs.ListMarks{}); digestFromScratch(moved).Sum == digestFromScratch(s).Sum {
		t.Error("the digest lacks the marks")
	}
}

func TestABackupPairsListsAsAnUndoDoes(t *testing.T) {
	named := func(web, app string) Replace {
		r := lists(web, app)
		r.Services[0].Name, r.Services[1].Name = "web", "app"
		return r
	}
	m := machineWith(t, 1, Raise(levelNAT), named("80,443", "1000-1100,2000"))
	before := m.State().Table().ListMarks()
	submit(t, m, Command{Request: named("80,443,1000-1100", "2000,2002"), Confirm: 60})
	if saved := backupOf(t, m.State(), "id").State.Table(); saved.ListMark(listKey("80,443")) != m.State().Table().ListMark(listKey("80,443,1000-1100")) ||
		saved.ListMark(listKey("1000-1100,2000")) != m.State().Table().ListMark(listKey("2000,2002")) {
		t.Errorf("the backup has the marks %v, and the table had %v", saved.ListMarks(), before)
	}
}

func TestVerdictsOfLongListsFit(t *testing.T) {
	var verdicts []ipvs.ServiceVerdict
	for n := range ipvs.MaxPortLists {
		var ports []string
		for i := range ipvs.MaxPortRanges {
			ports = append(ports, fmt.Sprint(10000+n+i*600, "-", 10001+n+i*600))
		}
		verdicts = append(verdicts, ipvs.ServiceVerdict{Key: listKey(strings.Join(ports, ",")), Verdict: ipvs.Verdict{Down: true}})
	}
	reported := 0
	for _, r := range Reports(1, verdicts) {
		encode(t, Command{ID: "verdicts", Request: r})
		reported += len(r.Services)
	}
	if reported != len(verdicts) {
		t.Errorf("%d verdicts are reported", reported)
	}
}
