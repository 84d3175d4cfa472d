package tracked

import (
	"reflect"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func role(digest string, primary bool, groups ...string) Check {
	return Check{Name: "exec /role", Digests: []string{digest}, Primary: primary, Groups: ipvs.GroupNamesOf(groups...)}
}

func TestDeclarations(t *testing.T) {
	d := Director{Name: "d1", Checks: []Check{role("a", true, "one", "two"), role("b", false), role("c", true)}}
	declares, requires := d.Declare()
	if got := Declared("d1", declares, requires); !reflect.DeepEqual(got, d) {
		t.Errorf("%+v, want %+v", got, d)
	}
	if want := "exec /role\x00one\x00two\nexec /role"; requires != want {
		t.Errorf("older releases get %q, want %q", requires, want)
	}
	if got := Declared("d1", "", requires); !got.Older || len(got.Checks) != 2 || got.Checks[0].Covers("three") || !got.Checks[1].Covers("three") {
		t.Errorf("of an older release: %+v", got)
	}
}

func TestAnOlderDirectorBindsByName(t *testing.T) {
	own := Director{Name: "d1", Checks: []Check{role("a", true, "one")}}
	for requires, want := range map[string]Binding{
		"exec /role\x00one\x00two":             {Checks: []int{0}},
		"exec /role\x00one\nexec /role\x00two": {Lacks: "exec /role", By: "d2"},
		"exec /role\x00one":                    {},
	} {
		if got := (Cluster{own, Declared("d2", "", requires)}).Bind(own, "two"); !reflect.DeepEqual(got, want) {
			t.Errorf("beside %q: %+v, want %+v", requires, got, want)
		}
	}
}

func TestAnOlderDirectorMayRepeatACheckForEachGroup(t *testing.T) {
	for _, c := range []Check{role("a", false, "one", "two"), {Name: "file /p", Primary: true, Groups: ipvs.GroupNamesOf("one")}} {
		own := Director{Name: "d1", Checks: []Check{c}}
		if got := (Cluster{own, Declared("d2", "", c.Name+"\x00one\n"+c.Name+"\x00two")}).Bind(own, "two"); len(got.Checks) != 1 {
			t.Errorf("%s: %+v", c.Name, got)
		}
	}
}
