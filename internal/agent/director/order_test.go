package director

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/syncd"
)

// TestRoleState checks that the sync daemons have the active role before the node owns the
// VIPs and until it has released them, and that only a leader may own the VIPs, once its
// daemons run or are overdue.
func TestRoleState(t *testing.T) {
	for _, c := range []struct {
		name  string
		state roleState
		role  syncd.Role
		may   bool
	}{
		{"standby", roleState{}, syncd.Standby, false},
		{"candidate", roleState{stands: true, daemons: true}, syncd.Active, false},
		{"leader", roleState{leads: true}, syncd.Active, false},
		{"leader with its daemons", roleState{leads: true, daemons: true}, syncd.Active, true},
		{"leader whose daemons hang", roleState{leads: true, overdue: true}, syncd.Active, true},
		{"owner that is not the leader", roleState{owner: true, daemons: true}, syncd.Active, false},
	} {
		if role, may := c.state.role(), c.state.mayOwn(); role != c.role || may != c.may {
			t.Errorf("%s: role %v, may own %t; want %v, %t", c.name, role, may, c.role, c.may)
		}
	}
}
