package replica

import (
	"strings"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// Compared implements cluster.Replica.
type Compared struct{ *fsm.Machine }

// Readable implements cluster.Replica.
func (Compared) Readable(command []byte) error { return fsm.Readable(command) }

// Digests implements cluster.Replica.
func (c Compared) Digests() (list []cluster.Digest) {
	for _, d := range c.Machine.Digests() {
		list = append(list, cluster.Digest(d))
	}
	return list
}

// RankedFault is Fault, as far as it counts against this director. Half of a pair whose log is as long as its peer's
// serves just as well, although it must still call its table old.
func (r *Replica) RankedFault() *fault.Fault {
	f := r.Fault()
	if f != nil && f.Code == fault.OldTable && !r.node.Lags() {
		return nil
	}
	return f
}

// DiskFault returns nil unless this node's data directory takes no changes. bypassed means that its copy of the state
// falls behind, because the others go on. It is cheap.
func (r *Replica) DiskFault() (f *fault.Fault, bypassed bool) {
	t := r.node.DiskTrouble()
	if t == nil {
		return nil, false
	}

	f = &fault.Fault{Code: fault.Disk, Since: t.Since, Message: "the data directory takes no changes (" + t.Cause + "); the rest of its reserve is for elections"}
	if t.Refuses {
		f.Message = "the data directory cannot be written (" + t.Cause + "), so this node stores no change and no vote"
	}
	return f, t.Lags && r.node.Frozen() == nil
}

// Fault returns nil unless this node's copy of the state is wrong or in doubt. It is cheap.
func (r *Replica) Fault() *fault.Fault {
	d := r.node.Divergence()
	if d == nil {
		if contact, outdated := r.node.Outdated(); outdated {
			return &fault.Fault{Code: fault.OldTable, Since: contact, Message: "the table may be old: the other director may have accepted changes while this one was stopped"}
		}
		return nil
	}
	f := &fault.Fault{Code: fault.Diverged, Message: "the table or other replicated state differs from that of " + strings.Join(d.Others, ", ")}
	switch {
	case d.Source != "":
		f.Remedy = "the node repairs itself; to try at once: ipvs-ha members repair " + r.name + " --from " + d.Source
		if d.Failure != "" {
			f.Message += "; the last repair failed: " + d.Failure
		}
	case d.Wrong:
		f.Message += "; this node has skipped changes"
	default:
		f.Code = fault.Disputed
		f.Message += "; no majority shows which is right"
	}
	return f
}
