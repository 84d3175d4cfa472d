package director

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// otherHalfLag is how much later than this node the other half of a pair may notice that they have lost each other.
const otherHalfLag = 2 * time.Second

// isolationFaults are the faults of VIP interfaces that have lost their network.
type isolationFaults struct {
	certain []fault.Fault
	// Only status lists these. Either side may be the one that works.
	undecided []fault.Fault
}

// Networks implements cluster.Config.Networks.
func (d *Director) Networks() map[string]cluster.Network { return d.role.Get().VIPs.Networks() }

// noteIsolation publishes the faults. Fitness cannot read the cluster's state itself, because the cluster calls it.
// Like a lost carrier, a lost network is no fault on an interface without VIPs.
func (f *follower) noteIsolation(list []cluster.Isolation) {
	var next isolationFaults
	for _, i := range list {
		if f.next.VIPs.Unused(i.Interface) {
			continue
		}
		one := fault.Fault{Code: fault.VIPIsolated, Subject: fault.Subject{Interface: i.Interface}, Message: i.Reason}
		if i.Mutual {
			one.Lag = otherHalfLag
		}
		if i.Undecided {
			one.Remedy = "check the switch port and the VLAN of this interface on each director, and the gateway"
			next.undecided = append(next.undecided, one)
		} else {
			next.certain = append(next.certain, one)
		}
	}
	before, now := f.isolationFaults(), time.Now()
	fault.Date(next.certain, before.certain, now)
	fault.Date(next.undecided, slices.Concat(before.certain, before.undecided), now)
	f.isolated.Store(&next)
}

func (d *Director) isolationFaults() isolationFaults {
	if list := d.isolated.Load(); list != nil {
		return *list
	}
	return isolationFaults{}
}

// isolation returns the faults that count against this director.
func (d *Director) isolation() []fault.Fault { return d.isolationFaults().certain }
