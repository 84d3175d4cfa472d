package lease

import (
	"fmt"
	"slices"
	"testing"
)

// TestTenuresTell covers cases that cannot be triggered on demand.
func TestTenuresTell(t *testing.T) {
	var told []string
	x := &tenures{tell: func(n Tenure) { told = append(told, fmt.Sprintf("%d %s %s>%s", n.Term, n.Rise, n.Former, n.Fall)) }}
	x.chosen("d1", "it stops")
	x.leads("d2") // given to another
	x.elected(3, 20, 100)
	x.leased(21)
	x.leased(22) // a renewal
	x.lost(30, Tenure{Fall: Given, Heir: "d3"})
	x.lost(31, Tenure{Fall: Deposed}) // it has already ended
	x.leased(40)                      // the transfer came to nothing
	x.stands("d1", 50, 51)
	x.elected(5, 500, 100) // long after
	x.lost(501, Tenure{Fall: Unheard})
	x.leads("d1")
	x.called("d1", 600)
	x.elected(6, 601, 100)
	x.leased(602)
	x.leads("d1")
	x.chosen("d1", "it stops")
	x.called("d1", 700)
	x.elected(7, 701, 100)
	x.freed("d1", "", 702)
	x.freed("d1", "again", 703)
	x.leased(703)
	x.freed("d1", "too late", 704)
	if x.current.Reason != "it stops" || x.current.Stood != 700 || x.current.Freed != 702 {
		t.Errorf("a handover: %+v", x.current)
	}
	want := []string{
		"3 timers d2>", "3 timers d2>given", "3 resumption >", "3 resumption >deposed",
		"6 handover d1>", "6 handover d1>deposed", "7 handover d1>",
	}
	if !slices.Equal(told, want) {
		t.Errorf("told %q\nwant %q", told, want)
	}
}
