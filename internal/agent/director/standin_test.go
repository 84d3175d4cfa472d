package director

import (
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

func TestAMissingSchedulerOnlyRanks(t *testing.T) {
	lacking := having()
	lacking.kernel.StandIns = slices.Repeat([]fault.Fault{{Code: fault.NoScheduler}}, 9)
	if !eligible(lacking.fitness()) || !rankOf(having()).Helps(rankOf(lacking)) {
		t.Errorf("fitness %+v, rank %+v", lacking.fitness(), rankOf(lacking))
	}

	cold := having()
	cold.synced = false
	for _, worse := range []eligibility{cold, having(fault.Fault{Code: fault.Drained}), having(fault.Fault{Code: fault.NoForwarding})} {
		if !rankOf(lacking).Helps(rankOf(worse)) {
			t.Errorf("%+v does not come before %+v", rankOf(lacking), rankOf(worse))
		}
	}

	if _, lacking.layout = mixedTable(t); len(lacking.groupObstacles()) > 0 {
		t.Errorf("it withdraws anycast addresses: %v", lacking.groupObstacles())
	}
}
