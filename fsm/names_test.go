package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// namedServers returns a table with a service at 10.9.0.N:80 or [fd00::N]:80 for the Nth entry, which is "NAME ADDRESS:PORT".
func namedServers(entries ...string) (r Replace) {
	for i, entry := range entries {
		name, address, _ := strings.Cut(entry, " ")
		d := ipvs.Destination{Addr: netip.MustParseAddrPort(address), Name: name, Forward: ipvs.Masq, Weight: 1}
		vip := fmt.Sprintf("10.9.0.%d:80", i+1)
		if d.Addr.Addr().Is6() {
			vip = fmt.Sprintf("[fd00::%d]:80", i+1)
		}
		r.Services = append(r.Services, ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort(vip)), Destinations: []ipvs.Destination{d}})
	}
	return r
}

func drainOfName() DrainServers {
	return DrainServers{Add: []ipvs.Drain{{Address: netip.MustParseAddr("10.8.0.1"), Name: "rs1", Since: noon}}}
}

func TestTheDrainOfANameIsStoredAndFollowsIt(t *testing.T) {
	m := machineWith(t, 1, Raise(feature.Servers), namedServers("rs1 10.8.0.1:80"))
	wantAfter(t, m, drainOfName(), "0")
	backup := backupOf(t, m.State(), "id")

	grown := namedServers("rs1 10.8.0.1:80", " 10.8.0.1:443", "rs2 10.8.0.2:80", "rs1 [fd00:8::1]:80")
	wantAfter(t, m, grown, "0 0 1 0")
	var snapshot bytes.Buffer
	if err := writeSnapshot(&snapshot, m.State()); err != nil {
		t.Fatal(err)
	}
	checkGolden(t, "snapshot-v1-names.jsonl", snapshot.Bytes())
	checkGolden(t, "digest-names.txt", fmt.Appendln(nil, digestFromScratch(m.State())))

	if level := backup.State.Level(); level != feature.Servers {
		t.Errorf("a backup with the drain has level %d", level)
	}
	restored := machineWith(t, 1, Raise(feature.Servers))
	wantAfter(t, restored, backup.Restore(false), "0")
	wantAfter(t, restored, grown, "0 0 1 0")
}

func TestTheDrainOfANameNeedsItsLevel(t *testing.T) {
	m := machineWith(t, 1, Raise(feature.PreviousLevel), namedServers("rs1 10.8.0.1:80"))
	if result := submit(t, m, Command{ID: "x", Request: drainOfName()}); result.Rejected == nil || !errors.Is(result.Rejected, ErrLevel) {
		t.Errorf("below the level: %v", result.Rejected)
	}
}

func TestWhichDestinationsTheDrainOfANameGains(t *testing.T) {
	whole := drainOfName().Add[0]
	with := func(edit func(*ipvs.Drain)) ipvs.Drain {
		d := whole
		edit(&d)
		return d
	}
	const team ipvs.ScopeText = "10.9.0.3,fd00::3"
	for name, tc := range map[string]struct {
		drain        ipvs.Drain
		other, added string // the second and the third entry
		team         ipvs.ScopeText
		want         string
	}{
		"another network":             {whole, "b 10.8.0.2:80", "rs1 10.7.0.1:80", "", "[10.7.0.1 10.8.0.1]"},
		"the port of a container":     {with(func(d *ipvs.Drain) { d.Port = 80 }), "b 10.8.0.1:81", "rs1 10.8.0.1:82", "", "[10.8.0.1:80 10.8.0.1:82]"},
		"a shared address":            {whole, "b [fd00:8::1]:81", "rs1 [fd00:8::1]:80", "", "[10.8.0.1 [fd00:8::1]:80]"},
		"outside its service":         {with(func(d *ipvs.Drain) { d.Service = namedServers("rs1 10.8.0.1:80").Services[0].Key }), "b 10.8.0.2:80", "rs1 10.7.0.1:80", "", "[10.8.0.1 in tcp://10.9.0.1:80]"},
		"outside its scope":           {with(func(d *ipvs.Drain) { d.Only = "10.9.0.1/32" }), "b 10.8.0.2:80", "rs1 10.7.0.1:80", "", "[10.8.0.1 in 10.9.0.1/32]"},
		"a team's local name":         {whole, "b 10.8.0.2:80", "rs1 [fd00:7::1]:80", team, "[10.8.0.1]"},
		"a team's namesake":           {whole, "rs1 10.8.0.1:81", "rs1 10.7.0.1:80", team, "[10.8.0.1]"},
		"a team uses the machine too": {whole, "rs1 10.8.0.1:81", "rs1 [fd00:8::1]:80", team, "[10.8.0.1 fd00:8::1]"},
	} {
		m := machineWith(t, 1, Raise(feature.Servers), namedServers("rs1 10.8.0.1:80", tc.other), DrainServers{Add: []ipvs.Drain{tc.drain}})
		result := submit(t, m, Command{ID: "x", Team: tc.team.Scope(), Request: namedServers("rs1 10.8.0.1:80", tc.other, tc.added)})
		if got := drainTargets(m); result.Rejected != nil || got != tc.want {
			t.Errorf("%s: %s, %v; want %s", name, got, result.Rejected, tc.want)
		}
	}
}

func drainTargets(m *Machine) string {
	var targets []ipvs.Target
	for _, d := range m.State().Effective().Drains().List() {
		targets = append(targets, d.Target())
	}
	return fmt.Sprint(targets)
}

func TestATeamCannotDrainAForeignServerByNamingIt(t *testing.T) {
	entries := []string{"rs1 10.8.0.1:80", "rs1 10.8.0.1:81", " [fd00:8::9]:80"}
	m := machineWith(t, 1, Raise(feature.Servers), namedServers(entries...), drainOfName())
	submit(t, m, Command{ID: "x", Team: ipvs.ScopeText("fd00::4").Scope(), Request: namedServers(append(entries, "rs1 [fd00:8::9]:80")...)})
	if got := drainTargets(m); got != "[10.8.0.1]" || m.State().Table().Len() != 4 {
		t.Errorf("drained: %s, in %d services", got, m.State().Table().Len())
	}
}

func TestATeamLeavesRoomForTheDrainsOfOthers(t *testing.T) {
	r, team := drainOfName(), ipvs.ScopeText("10.9.0.0/16")
	r.Add[0].Only = team
	m := machineWith(t, 1, Raise(feature.Servers), namedServers("rs1 10.8.0.1:80"), r)

	many := namedServers("rs1 10.8.0.1:80")
	for n := range ipvs.MaxStoredDrains - ipvs.MaxDrains {
		d := many.Services[0].Destinations[0]
		d.Addr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 7, byte(n >> 8), byte(n)}), 80)
		many.Services[0].Destinations = append(many.Services[0].Destinations, d)
	}
	if result := submit(t, m, Command{ID: "x", Team: team.Scope(), Request: many}); result.Rejected == nil || !strings.Contains(result.Rejected.Message, "the limit is 2000") {
		t.Errorf("%v, with %d drains", result.Rejected, len(m.State().Effective().Drains().List()))
	}
}

func TestALaterAddressGetsTheDeadlineOfItsName(t *testing.T) {
	r := drainOfName()
	r.Add[0].Deadline = ipvs.DeadlineAfter(60)
	m := machineWith(t, 1, Raise(feature.Servers), namedServers("rs1 10.8.0.1:80"), r, namedServers("rs1 10.8.0.1:80", "rs1 [fd00:8::1]:80"))
	if list := m.State().Effective().Drains().List(); len(list) != 2 || !list[1].End().Equal(r.Add[0].End()) {
		t.Errorf("%+v", list)
	}
}
