package natrules

import "testing"

// TestFloodLeavesRoom lets a flood take all tokens between the counts, beginning at each size of the table.
func TestFloodLeavesRoom(t *testing.T) {
	for _, limit := range []int{1000, 65536, 1 << 24} {
		for families := 1; families <= 2; families++ {
			for percent := range full {
				var a allowance
				entries, counts := limit/100*percent, 0
				for ; !Refuses(entries, limit) && counts < 100; counts++ {
					a = a.follow(allowanceFor(entries, limit, families))
					refill := a.perSecond
					if reaches(entries, limit, crowded) {
						refill /= 4 // the count is late
					}
					entries += families * (a.burst + refill)
				}
				if reaches(entries, limit, ceiling+1) || counts > 4 {
					t.Fatalf("%d families, from %d %%: %d of %d entries after %d counts", families, percent, entries, limit, counts)
				}
			}
		}
	}
}

func TestAllowanceRestsAndRecovers(t *testing.T) {
	at := func(entries int) allowance { return allowanceFor(entries, 65536, 1) }
	calm := allowance{}.follow(at(1000))
	if got := calm.follow(at(4000)).follow(at(10)); got != calm {
		t.Errorf("small changes turn %+v into %+v", calm, got)
	}
	for _, entries := range []int{39_400, 50_000, 65_536} {
		if got := calm.follow(at(entries)).follow(at(1000)); got != calm {
			t.Errorf("after %d entries: %+v, want %+v", entries, got, calm)
		}
	}
	if got := calm.follow(allowanceFor(1000, 0, 1)); got != (allowance{}) {
		t.Errorf("without a limit: %+v", got)
	}
}
