package metrics

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func translating(t *testing.T) Sample {
	s := director(t, 1, 1)
	s.Status.Connections.SNAT = &api.SNATStatus{Translations: 5, Ports: 3, PortLimit: 64512, Entries: 8, EntryLimit: 65536}
	return s
}

func TestLimitsOfSNAT(t *testing.T) {
	with, without := read(t, identity, translating(t)), read(t, identity, director(t, 1, 1))
	for name, want := range map[string]float64{
		"ipvs_ha_snat_translations": 5, "ipvs_ha_snat_ports": 3, "ipvs_ha_snat_ports_limit": 64512,
		"ipvs_ha_conntrack_entries": 8, "ipvs_ha_conntrack_entries_limit": 65536,
	} {
		if _, always := without[name]; with[name] != want || always {
			t.Errorf("%s is %v, want %v; also without snat: %t", name, with[name], want, always)
		}
	}
}
