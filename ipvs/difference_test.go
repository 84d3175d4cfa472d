package ipvs_test

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestLosses(t *testing.T) {
	const (
		web   = `{"service":"tcp://10.9.0.1:80","destinations":[{"address":"10.9.1.1:80"},{"address":"10.9.1.2:80"}]}`
		empty = `{"service":"tcp://10.9.0.1:80"}`
		dns   = `{"service":"udp://10.9.0.2:53","destinations":[{"address":"10.9.1.1:53"}]}`
		mark  = `{"service":"fwmark://7","destinations":[{"address":"10.9.1.1:0"}]}`
	)
	for _, tc := range []struct {
		name, have, next string
		want             ipvs.Losses
	}{
		{"nothing", `{"services":[` + web + `]}`, `{"services":[` + web + `]}`, ipvs.Losses{}},
		{"no services", `{"services":[` + web + `,` + mark + `]}`, `{"services":[]}`, ipvs.Losses{Deleted: 2}},
		{"another key", `{"services":[` + web + `]}`, `{"services":[` + dns + `]}`, ipvs.Losses{Deleted: 1}},
		{"no destinations", `{"services":[` + web + `,` + dns + `]}`, `{"services":[` + empty + `,` + dns + `]}`, ipvs.Losses{Cut: 1}},
		{"there were no destinations", `{"services":[` + empty + `]}`, `{"services":[` + empty + `]}`, ipvs.Losses{}},
		{"no VIPs", `{"services":[` + web + `,` + dns + `,` + mark + `]}`, `{"vips":[],"services":[` + web + `,` + dns + `,` + mark + `]}`, ipvs.Losses{Cut: 2}},
		{"no VIPs, and one service less", `{"services":[` + web + `,` + dns + `]}`, `{"vips":[],"services":[` + empty + `]}`, ipvs.Losses{Deleted: 1, Cut: 1}},
		{"one listed VIP less", `{"vips":[{"address":"10.9.0.1"},{"address":"10.9.0.2"}],"services":[` + web + `,` + dns + `]}`, `{"vips":[{"address":"10.9.0.2"}],"services":[` + web + `,` + dns + `]}`, ipvs.Losses{Cut: 1}},
		{"the same VIPs, listed", `{"services":[` + web + `]}`, `{"vips":[{"address":"10.9.0.1/24"}],"services":[` + web + `]}`, ipvs.Losses{}},
		{"vip: false", `{"services":[` + web + `]}`, `{"services":[{"vip":false,` + web[1:] + `]}`, ipvs.Losses{Cut: 1}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if got := table(t, tc.have).Losses(table(t, tc.next)); got != tc.want {
				t.Errorf("got %+v, want %+v", got, tc.want)
			}
		})
	}
}

// TestDifferenceAgreesWithEqual checks that tables are equal if and only if Difference counts nothing.
func TestDifferenceAgreesWithEqual(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		have, want := drawTable(t), drawTable(t)
		if d := have.Difference(want); (d == ipvs.Difference{}) != have.Equal(want) || have.Len()+d.Added-d.Deleted != want.Len() {
			t.Fatalf("%+v from %d services to %d", d, have.Len(), want.Len())
		}
		if d := have.Difference(have.Replace(have)); d != (ipvs.Difference{}) {
			t.Fatalf("a table differs from itself: %+v", d)
		}
	})
}
