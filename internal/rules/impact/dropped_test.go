package impact

import (
	"strings"
	"testing"
)

func TestDroppedSettings(t *testing.T) {
	const (
		checked, sticky = "checks: [tcp], ", "persistence: {timeout: 5m}, "
		plain           = "destinations: [10.9.0.21, 10.9.0.23]"
		own             = "destinations: [{address: 10.9.0.21, checks: [ping]}, 10.9.0.23]"
		exempt          = "destinations: [{address: 10.9.0.21, checks: []}, 10.9.0.23]"
		each            = "destinations: [{address: 10.9.0.21, checks: [tcp]}, {address: 10.9.0.23, checks: [tcp]}]"
	)
	both := func(keys string) state {
		return state{table(t, "services: [{service: tcp://10.9.0.100:80, "+keys+"}, {service: tcp://10.9.0.101:80, "+keys+"}]")}
	}

	for name, tt := range map[string]struct {
		before, after string
		want          []string
	}{
		"all settings":            {checked + sticky + plain, plain, []string{"the persistence", "the health checks, so"}},
		"no delay":                {"delete_delay: 0, " + plain, plain, []string{"delete_delay: 0, so"}},
		"without servers":         {checked, "", []string{"the health checks, so"}},
		"a server's only checks":  {own, plain, []string{"the health checks of the server 10.9.0.21:80"}},
		"a server's own checks":   {checked + own, checked + plain, []string{"the separate health checks of the server 10.9.0.21:80"}},
		"an exemption":            {checked + plain, checked + exempt, []string{"the health checks of the server 10.9.0.21:80"}},
		"the end of an exemption": {checked + exempt, checked + plain, nil},
		"other checks":            {checked + plain, "checks: [ping], " + plain, nil},
		"moved to the servers":    {checked + plain, each, nil},
		"moved to the service":    {each, checked + plain, nil},
		"gone with the server":    {own, "destinations: [10.9.0.23]", nil},
		"another timeout":         {sticky + plain, "persistence: {timeout: 1m}, " + plain, nil},
		"more settings":           {plain, checked + sticky + plain, nil},
	} {
		got := Of(both(tt.before), both(tt.after)).Warnings
		if len(got) != len(tt.want) {
			t.Errorf("%s: %v, want %q", name, got, tt.want)
			continue
		}

		for i, w := range got {
			want := "services tcp://10.9.0.100:80, tcp://10.9.0.101:80: the change removes " + tt.want[i]
			if w.Code != DropsSettings || w.Blocks || !strings.HasPrefix(w.Message, want) {
				t.Errorf("%s: %+v, want %q", name, w, want)
			}
		}
	}
}
