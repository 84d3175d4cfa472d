package status

import (
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestNoteOfAServiceWithoutVIP(t *testing.T) {
	const web = `services: [{service: "tcp://10.9.0.100:80"}]`
	for text, want := range map[string]bool{
		`vips: [10.9.0.101], ` + web:                          true,
		`vips: [], groups: {b: {vips: [10.9.0.101]}}, ` + web: true,
		`vips: [], groups: {b: {vips: [10.9.0.100]}}, ` + web: false,
		`vips: [10.9.0.100], ` + web:                          false,
		`vips: [], ` + web:                                    false,
		web:                                                   false,
		`vips: [10.9.0.101], services: [{service: "fwmark://7"}]`:                      false,
		`vips: [10.9.0.101], services: [{service: "tcp://10.9.0.11:80"}]`:              false,
		`vips: [10.9.0.101], services: [{service: "tcp://10.9.0.100:80", vip: false}]`: false,
	} {
		v := view{
			state:    cluster.State{Members: []cluster.Member{{Address: "10.9.0.11:7400"}}},
			services: clients.Survey(parse(t, "{"+text+"}"), ipvs.Effective{}),
		}
		noted := slices.ContainsFunc(v.advice(), func(f api.Fault) bool {
			return f.Code == "no-vip" && f.Severity == api.Note && strings.Contains(f.Remedy, "vip add 10.9.0.100")
		})
		if noted != want || !want && v.withoutVIP() != nil {
			t.Errorf("%s: %v", text, v.advice())
		}
	}
}
