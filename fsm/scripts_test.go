package fsm

import (
	"errors"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func withPattern(id string, check ipvs.Check) Command {
	check.Name = "page"
	return Command{ID: id, Request: Replace{Checks: ipvs.Checks{check}}}
}

func TestNewPatternsNameOnlyScriptsThatEveryReleaseKnows(t *testing.T) {
	for pattern, refused := range map[string]bool{
		`\p{Greek}\pL\p{Lu}\p{Kawi}`: false, `\\p{Garay}`: false, `\Q\p{Garay}\E`: false,
		`\p{Garay}`: true, `a[\P{^old italic}]`: true, `\Qa\E\p{SignWriting}`: true,
	} {
		for _, check := range []ipvs.Check{
			{TCP: &ipvs.TCPCheck{Expect: pattern}},
			{UDP: &ipvs.UDPCheck{Expect: pattern}},
			{HTTP: &ipvs.HTTPCheck{Body: pattern}},
			{HTTP: &ipvs.HTTPCheck{NotBody: pattern}},
		} {
			err := State{level: MaxLevel}.Check(withPattern("a", check))
			r, rejected := errors.AsType[*Rejection](err)
			if rejected != refused || rejected && !strings.Contains(r.Message, "checks.page: older releases") {
				t.Errorf("%s: %v, want refused = %v", pattern, err, refused)
			}
		}
	}
}

func TestStoredPatternWithANewScriptStays(t *testing.T) {
	check := ipvs.Check{TCP: &ipvs.TCPCheck{Expect: `\p{Garay}`}}
	m := New(nil)
	apply(t, m, 1, encode(t, Command{ID: "a", Request: Raise(MaxLevel)}))
	apply(t, m, 2, encode(t, withPattern("b", check)))
	if got := m.State().Table().Checks(); len(got) != 1 {
		t.Fatalf("the stored entry has left the checks %+v", got)
	}

	check.Rise = 5
	if err := m.State().Check(withPattern("c", check)); err != nil {
		t.Errorf("a change beside the stored pattern: %v", err)
	}
}
