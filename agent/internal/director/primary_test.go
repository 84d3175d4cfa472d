package director

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
)

func TestPrimaryOfAnotherDirectorBinds(t *testing.T) {
	parse := func(address, track string) configs.Config {
		cfg, err := configs.Parse([]byte("node: d\ncluster: {name: lb, address: "+address+", expect: 1}\ntrack: ["+track+"]"), "c.yaml")
		if err != nil {
			t.Fatal(err)
		}
		return cfg
	}
	checks := PrimaryChecks(parse("10.9.0.1", "{process: a}, {http: 'http://10.9.0.1:8008/primary', primary: true}"))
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
		h.followPrimary(parse("10.9.0.2", c.track), checks, "d1")
		if got, f := h.primaryState(), h.fitness(); got != c.want || f.Barred == (c.want == api.PrimaryYes) {
			t.Errorf("[%s] with %v: primary %q, want %q; %+v", c.track, c.faults, got, c.want, f)
		}
	}
}
