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
	if got := Declared("d1", d.Declare()); !reflect.DeepEqual(got, d) {
		t.Errorf("%+v, want %+v", got, d)
	}
	if got := Declared("d1", Director{}.Declare()); got.Checks != nil {
		t.Errorf("a director without checks has %+v", got.Checks)
	}
}

// byName returns the director d2 as its status shows it, with one primary check of that name for each list of groups.
func byName(name string, groups ...[]string) Director {
	d := Director{Name: "d2"}
	for _, list := range groups {
		d.Checks = append(d.Checks, Check{Name: name, Primary: true, Groups: ipvs.GroupNamesOf(list...)})
	}
	return d
}

func TestADirectorWithoutDigestsBindsByName(t *testing.T) {
	own := Director{Name: "d1", Checks: []Check{role("a", true, "one")}}
	for _, c := range []struct {
		groups [][]string
		want   Binding
	}{
		{[][]string{{"one", "two"}}, Binding{Checks: []int{0}}},
		{[][]string{{"one"}, {"two"}}, Binding{Lacks: "exec /role", By: "d2"}},
		{[][]string{{"one"}}, Binding{}},
	} {
		if got := (Cluster{own, byName("exec /role", c.groups...)}).Bind(own, "two"); !reflect.DeepEqual(got, c.want) {
			t.Errorf("beside checks for %v: %+v, want %+v", c.groups, got, c.want)
		}
	}
}

func TestADirectorWithoutDigestsMayRepeatACheckForEachGroup(t *testing.T) {
	for _, c := range []Check{role("a", false, "one", "two"), {Name: "file /p", Primary: true, Groups: ipvs.GroupNamesOf("one")}} {
		own := Director{Name: "d1", Checks: []Check{c}}
		if got := (Cluster{own, byName(c.Name, []string{"one"}, []string{"two"})}).Bind(own, "two"); len(got.Checks) != 1 {
			t.Errorf("%s: %+v", c.Name, got)
		}
	}
}
