package director

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/model/tracked"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestPrimaryOfAnotherDirectorBinds(t *testing.T) {
	parse := func(address, track string) configs.Config { return tracking(t, "d", address, track) }
	other := parse("10.9.0.1", "{process: a}, {http: 'http://10.9.0.1:8008/primary', primary: true}")
	const same, object = "{process: a}, {http: 'http://10.9.0.2:8008/primary'}", "http://10.9.0.2:8008/primary"
	for _, c := range []struct {
		track  string
		faults []fault.Fault
		want   string
	}{
		{"", nil, api.PrimaryUnknown},
		{"{http: 'http://10.9.0.2:8008/health'}", nil, api.PrimaryUnknown},
		{same, nil, api.PrimaryYes},
		{same, []fault.Fault{{Code: fault.TrackedProcess, Subject: fault.Subject{Tracked: "process a"}}}, api.PrimaryYes},
		{same, []fault.Fault{{Code: fault.TrackedCheck, Subject: fault.Subject{Tracked: object}}}, api.PrimaryNo},
		{same, []fault.Fault{{Code: fault.TrackedUnknown, Subject: fault.Subject{Tracked: object}}}, api.PrimaryUnknown},
	} {
		h := having(c.faults...)
		h.primary = true
		h.follow(parse("10.9.0.2", c.track), other)
		if got, f := h.primaryState(), h.fitness(); got != c.want || f.Barred == (c.want == api.PrimaryYes) {
			t.Errorf("[%s] with %v: primary %q, want %q; %+v", c.track, c.faults, got, c.want, f)
		}
	}
}

func tracking(t *testing.T, node, address, track string) configs.Config {
	t.Helper()
	cfg, err := configs.Parse([]byte("node: "+node+"\ncluster: {name: lb, address: "+address+", expect: 1}\ntrack: ["+track+"]"), "c.yaml")
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

// allTracks returns what the director own knows once the others have declared their checks.
func allTracks(own *configs.Config, others ...configs.Config) tracked.Cluster {
	var list []cluster.Declaration
	for _, o := range others {
		list = append(list, cluster.Declaration{Name: o.Node, Declares: new(Tracks).Declare(&o)})
	}
	return new(Tracks).All(own, list)
}

func (h *eligibility) follow(own configs.Config, others ...configs.Config) {
	h.followPrimary(&own, allTracks(&own, others...))
}

func TestThePrimaryChecksOfAllDirectorsBind(t *testing.T) {
	const web, db = "{file: /web, primary: true, groups: [web]}", "{file: /db, primary: true, groups: [db]}"
	one, both := tracking(t, "d2", "10.9.0.2", web), tracking(t, "d3", "10.9.0.3", web+", "+db)
	for _, others := range [][]configs.Config{{one, both}, {both, one}} {
		h := withTwoGroups(t)
		if h.follow(tracking(t, "d1", "10.9.0.1", web), others...); unfit(h) != "!db" {
			t.Errorf("beside %s and %s, unfit for %q", others[0].Node, others[1].Node, unfit(h))
		}
	}
}

func TestOwnPrimaryChecksForEachGroupAreEnough(t *testing.T) {
	h := withTwoGroups(t)
	h.follow(tracking(t, "d1", "10.9.0.1", "{file: /a, primary: true, groups: [default, web, db]}"), tracking(t, "d2", "10.9.0.2", "{file: /b, primary: true}"))
	if got := unfit(h); got != "" {
		t.Errorf("unfit for %q", got)
	}
}

func TestDifferentChecksAreNotTakenForOne(t *testing.T) {
	for _, c := range []struct {
		theirs, ours string
		same         bool
	}{
		{"exec: [/role, primary]", "exec: [/role, primary]", true},
		{"exec: [/role, primary]", "exec: [/role, replica]", false},
		{"exec: [/role, -h, 10.9.0.2]", "exec: [/role, -h, 10.9.0.1]", true},
		{"exec: [/role, d2]", "exec: [/role, d1]", true},
		{"exec: [/role, d2]", "exec: [/role, d1], primary: true, groups: [web]", false},
		{"exec: [/role, d2]", "exec: [/role, d1], optional: true", false},
		{"exec: [/role, d1]}, {exec: [/role, d2]", "exec: [/role, d1]", false},
		{"http: 'http://localhost/?node=d2'", "http: 'http://localhost/?node=d1'", true},
		{"exec: [/role, 10.9.0.2, 10.9.0.100]", "exec: [/role, 10.9.0.1, 10.9.0.100]", true},
		{"exec: [/role, 10.9.0.100]", "exec: [/role, 10.9.0.100], interval: 3s", true},
		{"http: 'http://localhost/?role=primary'", "http: 'http://localhost/?role=replica'", false},
		{"http: 'http://localhost/', status: 200", "http: 'http://localhost/', status: 503", false},
		{"process: pg", "process: pg, match: name", true},
		{"process: pg", "process: pg, match: command_line", false},
	} {
		h := withTwoGroups(t)
		h.follow(tracking(t, "d1", "10.9.0.1", "{"+c.ours+"}"), tracking(t, "d2", "10.9.0.2", "{"+c.theirs+", primary: true, groups: [db]}"))
		if got := unfit(h); (got == "") != c.same {
			t.Errorf("%s beside %s: unfit for %q", c.ours, c.theirs, got)
		}
	}
}

func TestADeclarationHasNoPassword(t *testing.T) {
	cfg := tracking(t, "d1", "10.9.0.1", "{exec: [/role, hunter2], primary: true}, {http: 'http://localhost/?key=hunter2'}")
	if declares := new(Tracks).Declare(&cfg); strings.Contains(declares, "hunter2") || !strings.Contains(declares, "exec /role") {
		t.Errorf("%q", declares)
	}
}

func TestAPrimaryPinsItsGroups(t *testing.T) {
	h := withTwoGroups(t)
	h.follow(tracking(t, "d1", "10.9.0.1", "{file: /db, primary: true, groups: [db]}"))
	db, _ := h.slots.Named("db")
	if got := h.primaryHandicap(); len(got) != 1 || !got[0].Pins || got[0].Spares != h.slots.InUse()&^slot.Of(db) {
		t.Errorf("the primary: %+v", got)
	}
	h.tracked = []fault.Fault{{Code: fault.NotPrimary, Subject: fault.Subject{Groups: ipvs.GroupNamesOf("db")}}}
	if got := h.primaryHandicap(); got != nil {
		t.Errorf("a replica: %+v", got)
	}
}

func TestAPrimaryPinsTheRoleThatItsAnycastGroupFollows(t *testing.T) {
	table, err := parseTable(t, "services: []\ngroups: {db: {everywhere: true, serve: one, vips: [192.0.2.1]}}").Table()
	if err != nil {
		t.Fatal(err)
	}
	replica := []fault.Fault{{Code: fault.NotPrimary, Subject: fault.Subject{Groups: ipvs.GroupNamesOf("db")}}}
	for _, c := range []struct {
		active, pins bool
		faults       []fault.Fault
	}{{true, true, nil}, {false, false, nil}, {true, false, replica}} {
		h := having()
		h.layout, h.active, h.tracked = h.layout.For(table), c.active, c.faults
		h.follow(tracking(t, "d1", "10.9.0.1", "{file: /db, primary: true, groups: [db]}"))
		if got := h.primaryHandicap(); (got != nil) != c.pins || c.pins && (!got[0].Pins || got[0].Spares.Has(slot.Default)) || !h.movesPrimary() {
			t.Errorf("%+v: %+v; optional checks count: %t", c, got, !h.movesPrimary())
		}
	}
}

func TestAnOldTableRanksNoPrimaries(t *testing.T) {
	_, layout := mixedTable(t)
	for track, moves := range map[string]bool{"{file: /db}": true, "{file: /db, primary: true}": false} {
		h := having()
		h.layout, h.replica = layout, &fault.Fault{Code: fault.OldTable}
		h.follow(tracking(t, "d1", "10.9.0.1", track))
		h.primary = h.tracks.Follows(slot.DefaultName)
		if class, obstacles := rankOf(h).Class, h.groupObstacles(); (class != 0) != moves || (len(obstacles) > 0) != moves {
			t.Errorf("%s: class %d, obstacles %v", track, class, obstacles)
		}
	}
}
