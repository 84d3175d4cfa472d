package reconcile

import (
	"regexp"
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/compat"
)

func TestCompatRecordedOwnership(t *testing.T) {
	compat.EachDataDir(t, func(t *testing.T, dir string) {
		r, warning, err := openRecord(dir)
		if warning != nil || err != nil {
			t.Fatalf("warning %v, error %v", warning, err)
		}
		var owned []string
		for key := range r.owned {
			owned = append(owned, key.String())
		}
		slices.Sort(owned)
		want := []string{"fwmark://7", "tcp://192.0.2.100:80", "udp://[2001:db8::100]:53"}
		if !regexp.MustCompile(`/(9b261cd|0d464c9|be7b6915)/`).MatchString(t.Name()) { // later releases have a port list and source NAT
			want = append(want, "fwmark://1769013249", "tcp://192.0.2.101:81")
		}
		if !regexp.MustCompile(`/(9b261cd|0d464c9|be7b6915|0af5f87b)/`).MatchString(t.Name()) { // and then a pool
			want = append(want, "tcp://192.0.2.111:26")
		}
		if !regexp.MustCompile(`/(9b261cd|0d464c9|be7b6915|0af5f87b|070d2fbf|33ca5b21)/`).MatchString(t.Name()) { // and then delete_delay
			want = append(want, "tcp://192.0.2.100:81")
		}
		if !regexp.MustCompile(`/(9b261cd|0d464c9|be7b6915|0af5f87b|070d2fbf|33ca5b21|b591a593)/`).MatchString(t.Name()) { // and then remove_after
			want = append(want, "tcp://192.0.2.100:82")
		}
		slices.Sort(want)
		if !slices.Equal(owned, want) {
			t.Errorf("owns %v, want %v", owned, want)
		}
		if len(r.starts) == 0 {
			t.Error("the sync daemon that the release started is forgotten")
		}
	})
}
