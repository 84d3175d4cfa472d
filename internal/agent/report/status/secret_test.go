package status

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

func TestAnOmittedSecretNeedsAttentionAfterTheUpgrade(t *testing.T) {
	// A member without a value for the key is of 0.8.0, or does not answer.
	for name, tt := range map[string]struct {
		members string // the version and the value of each
		want    api.Severity
	}{
		"all omit it":              {"0.9.0/omitted 0.9.0/omitted 0.9.0/omitted", api.Attention},
		"one omits it":             {"0.9.0/none 0.9.0/none 0.9.1/omitted", api.Attention},
		"a member is stopped":      {"0.9.0/omitted 0.9.0/none 0.9.0/", api.Attention},
		"during the upgrade":       {"0.9.0/omitted 0.9.0/omitted 0.8.0/", api.Note},
		"a member was never heard": {"0.9.0/omitted 0.9.0/omitted /", api.Note},
		"none":                     {"0.9.0/none 0.9.0/none 0.9.0/none", ""},
		"a secret":                 {"0.9.0/set 0.9.0/set 0.8.0/", ""},
	} {
		v := serve("d1", "d2", "d3")
		for i, member := range strings.Fields(tt.members) {
			v.nodes[i].Version, v.nodes[i].Secret, _ = strings.Cut(member, "/")
		}

		var s api.Status
		v.judge(&s)

		var got api.Severity
		for _, f := range s.Faults {
			if f.Code == string(fault.NoSecret) {
				got = f.Severity
			}
		}
		if passes := s.Judgement.State == api.JudgedOK; got != tt.want || passes == (tt.want == api.Attention) {
			t.Errorf("%s: %q, want %q: %+v", name, got, tt.want, s.Faults)
		}
	}
}
