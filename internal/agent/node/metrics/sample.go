package metrics

import (
	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Sample is the state of a node at one moment.
type Sample struct {
	Status   api.NodeStatus
	Cluster  cluster.State
	Table    ipvs.Table // the operator's
	Revision uint64     // of Table
	Drained  int        // members that an operator has drained
	Director *Director  // nil on a witness

	// DiskFree and DiskSize describe the file system of the data directory, in bytes. A size of 0 means unknown.
	DiskFree, DiskSize int64
}

// Director is the part of a Sample that only directors have.
type Director struct {
	Active    bool           // this director has the lease, and may own the virtual addresses
	Synced    bool           // its kernel knows the connections
	Effective ipvs.Effective // Sample.Table with the verdicts and drains that this director follows
	Kernel    reconcile.Status
	VIPs      vip.Status // zero when the director takes no virtual addresses
}

// quorum returns the number of voters, how many of them this node can reach, itself included, and how
// many of those can be lost before no majority is left.
func (s *Sample) quorum() (voters, reachable, spare int) {
	for _, m := range s.Cluster.Members {
		if m.Voter && m.Waiting == "" {
			voters++
			if m.Reachable {
				reachable++
			}
		}
	}
	return voters, reachable, max(reachable-(voters/2+1), 0)
}

// faults returns the number of faults of this node with the given severity.
func (s *Sample) faults(severity api.Severity) (n int) {
	for _, f := range s.Status.Faults {
		if f.Severity == severity {
			n++
		}
	}
	return n
}

// contested returns the number of VIPs whose conflict with another host needs attention.
func (s *Sample) contested() (n int) {
	for _, f := range s.Status.Faults {
		if f.Code == string(fault.VIPContested) && f.Severity != api.Note {
			n += f.More + 1
		}
	}
	return n
}

// secondCopies returns the number of programs that run although this director is their standby.
func (s *Sample) secondCopies() (n int) {
	for _, t := range s.Status.Track {
		if t.SecondCopy {
			n++
		}
	}
	return n
}

// connections returns what the kernel knows about the clients' connections.
func (s *Sample) connections() api.ConnectionStatus {
	if c := s.Status.Connections; c != nil {
		return *c
	}
	return api.ConnectionStatus{}
}

// runs returns the number of sync daemons in a role: 0 or 1.
func (d *Director) runs(role ipvs.DaemonState) (n int) {
	for _, daemon := range d.Kernel.Daemons {
		if daemon.State == role {
			n++
		}
	}
	return n
}

// down returns the number of destinations in the table that fail their health checks.
func (d *Director) down() (n int) {
	for v := range d.Effective.Verdicts().All() {
		n += d.downIn(v.Key)
	}
	return n
}

// downIn returns the number of destinations of a service that fail their health checks.
func (d *Director) downIn(k ipvs.ServiceKey) (n int) {
	for _, s := range d.Effective.Verdicts().Of(k).Shares {
		if _, deleted := d.Effective.Drains().DeletedAt(k, s.Address); s.Percent == 0 && !deleted {
			n++
		}
	}
	return n
}

// available returns how many destinations of a service get new connections and pass their health checks.
func (d *Director) available(key ipvs.ServiceKey) (n int) {
	verdict := d.Effective.Verdicts().Of(key)
	for _, one := range d.Effective.Table().Service(key).Destinations {
		if one.Weight > 0 && verdict.Share(one.Addr) > 0 {
			n++
		}
	}
	return n
}

// unavailable returns the number of services with destinations, none of which is available.
func (s *Sample) unavailable() (n int) {
	for service := range s.Table.Services() {
		if len(service.Destinations) > 0 && s.Director.available(service.Key) == 0 {
			n++
		}
	}
	return n
}
