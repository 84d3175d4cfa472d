package impact

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/needs"
)

func TestOfNeeds(t *testing.T) {
	results := func(state needs.State, code fault.Code) []needs.Result {
		return []needs.Result{{State: state, Code: code, Object: "web", Message: "it is off", Remedy: "turn it on"}}
	}
	off, met := results(needs.Lacking, fault.NoForwarding), results(needs.Met, "")
	for name, tt := range map[string]struct {
		kind   needs.Kind
		d1, d2 []needs.Result
		want   string
	}{
		"met":               {needs.Forwarding, met, met, ""},
		"on another":        {needs.Forwarding, met, off, "no-forwarding on d2, web: it is off; turn it on"},
		"on both":           {needs.Forwarding, off, off, "on d1, d2, web"},
		"a note":            {needs.Mark, results(needs.Noted, fault.NoMark), met, "lacks on d1, "},
		"unknown":           {needs.Module, results(needs.Unknown, ""), met, ""},
		"silent":            {needs.Forwarding, met, nil, "IP forwarding, which was not checked on every director (d2: is away)"},
		"silent, but usual": {needs.Conntrack, met, nil, ""},
	} {
		supplies := []Supply{{Director: "d2", Results: tt.d2}, {Director: "d1", Results: tt.d1}}
		if tt.d2 == nil {
			supplies[0].Silent = "is away"
		}
		expect(t, name, OfNeeds([]needs.Need{{Key: needs.Key{Kind: tt.kind}}}, supplies), tt.want)
	}
}
