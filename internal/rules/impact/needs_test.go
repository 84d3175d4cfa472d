package impact

import (
	"strings"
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
		list := []needs.Need{{Key: needs.Key{Kind: tt.kind}}}
		expect(t, name, OfNeeds(list, list, supplies), tt.want)
	}
}

func TestOnlyAModuleThatNoDirectorHasBlocks(t *testing.T) {
	says := func(state needs.State) Supply {
		return Supply{Results: []needs.Result{{State: state, Code: fault.NoScheduler, Message: "it is missing"}}}
	}
	lacks := says(needs.Lacking)
	for name, tt := range map[string]struct {
		module   string
		added    bool
		supplies []Supply
		want     string
	}{
		"a scheduler":        {"ip_vs_mh", true, []Supply{lacks, lacks}, "no director has the scheduler mh"},
		"an engine":          {"ip_vs_pe_sip", true, []Supply{lacks}, "no director has the persistence engine sip"},
		"in the table":       {"ip_vs_mh", false, []Supply{lacks, lacks}, ""},
		"one has it":         {"ip_vs_mh", true, []Supply{lacks, says(needs.Met)}, ""},
		"one cannot tell":    {"ip_vs_mh", true, []Supply{lacks, says(needs.Unknown)}, ""},
		"one gives no reply": {"ip_vs_mh", true, []Supply{lacks, {Silent: "is away"}}, ""},
	} {
		list := []needs.Need{{Key: needs.Key{Kind: needs.Module, Name: tt.module}, Services: 1}}
		var added []needs.Need
		if tt.added {
			added = list
		}

		got := OfNeeds(list, added, tt.supplies)
		if len(got) != 1 || got[0].Blocks != (tt.want != "") || !strings.Contains(got[0].Message, tt.want) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
