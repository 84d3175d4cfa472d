package reconcile

import (
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/compat"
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
		if want := []string{"fwmark://7", "tcp://192.0.2.100:80", "udp://[2001:db8::100]:53"}; !slices.Equal(owned, want) {
			t.Errorf("owns %v, want %v", owned, want)
		}
		if len(r.starts) == 0 {
			t.Error("the sync daemon that the release started is forgotten")
		}
	})
}
