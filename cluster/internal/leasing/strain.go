package leasing

import (
	"maps"
	"time"
)

// A voter that has fallen silent is either overloaded or down, and only overload is likely to strike again. So its
// silence stretches the lease briefly, and counts as lasting strain only once the same process is heard again.

// A process is the last known run of another node.
type process struct {
	run       uint64
	met       time.Duration // when it was last heard
	starts    time.Duration // until then it may be waiting for the promises of its earlier run to end
	suspected Strain        // its silence
	proven    Strain        // the silence that it has survived
}

// Note records trouble that counts for that long, whatever becomes of the other nodes.
func (r *Renewal) Note(cause string, at, memory time.Duration) {
	r.certain.extend(Strain{at + memory, cause})
	r.Strain.extend(r.certain)
}

// suspect records that the silence of the node with that id has caused serious trouble.
func (r *Renewal) suspect(id, cause string, at time.Duration) {
	if !r.Without.Keeps(AwaitProof) {
		r.Note(cause, at, LastingStrain)
	}
	r.unsettled = max(r.unsettled, at+LastingStrain)
	if p := r.processes[id]; p != nil && (at >= p.starts || !r.Without.Keeps(ExcuseStart)) {
		p.suspected.extend(Strain{at + LastingStrain, cause})
	}
}

// Met records that the node with that id has answered within the last age, and which of its runs that was.
func (r *Renewal) Met(now, age time.Duration, id string, run uint64) {
	switch p := r.processes[id]; {
	case p == nil:
		if r.processes == nil {
			r.processes = map[string]*process{}
		}
		maps.DeleteFunc(r.processes, func(_ string, p *process) bool { return now-p.met > LastingStrain }) // members leave
		r.processes[id] = &process{run: run, met: now}
	case p.run != run && r.Without.Keeps(ForgetRun):
		*p = process{run: run, met: now, starts: now + r.Timing.Stretch}
	case p.suspected.Until-LastingStrain > now-age: // the answer may be older than the silence
		p.met = now
	case r.Without.Keeps(ProveStall):
		p.met, p.proven = now, p.suspected
	}
	r.Strain = r.certain
	for _, p := range r.processes {
		r.Strain.extend(p.proven)
	}
}

// Forget drops all trouble so far.
func (r *Renewal) Forget() {
	r.Strain, r.certain, r.unsettled = Strain{}, Strain{}, 0
	for _, p := range r.processes {
		p.suspected, p.proven = Strain{}, Strain{}
	}
}

// Troubled is like Strained, but also counts a silence for which the lease does not stretch.
func (r *Renewal) Troubled(now time.Duration) bool { return now < max(r.Strain.Until, r.unsettled) }
