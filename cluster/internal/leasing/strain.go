package leasing

import (
	"cmp"
	"maps"
	"time"
)

// A voter that has fallen silent is either overloaded or down, and only overload is likely to strike again. So its
// silence stretches the lease briefly, and counts as lasting strain only once the same process is heard again,
// unless a lost carrier explains it.

const (
	// noticeTime is how long a network card may take to notice that its cable is gone.
	noticeTime = time.Second
	// reconnectTime is how long two nodes may take to greet each other when the carrier is back.
	reconnectTime = 3 * time.Second
)

// A process is the last known run of another node.
type process struct {
	run       uint64
	met       time.Duration // when it was last heard
	starts    time.Duration // until then it may be waiting for the promises of its earlier run to end, or reconnecting
	suspected Strain        // its silence
	proven    Strain        // the silence that it has survived
	// silent is when the silence that is suspected, but not proven, began; 0: there is none.
	silent time.Duration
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
		p.silent = cmp.Or(p.silent, at-r.Timing.Lease)
	}
}

// Unplugged records that this node, or the one with that id, had no carrier between two times. Call it before Met, with
// the same age. If that covers the node's silence, it counts as a restart does, but earlier stalls are remembered.
func (r *Renewal) Unplugged(now, age time.Duration, id string, began, ended time.Duration) {
	p := r.processes[id]
	if p == nil || p.silent == 0 || !r.Without.Keeps(ExcuseCable) {
		return
	}
	coversStart := began <= p.silent+noticeTime && p.silent <= ended
	coversEnd := now-age <= ended+reconnectTime
	if coversStart && coversEnd || !r.Without.Keeps(CoverSilence) {
		p.suspected, p.silent, p.starts = p.proven, 0, max(p.starts, ended+reconnectTime)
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
		p.met, p.proven, p.silent = now, p.suspected, 0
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
		p.suspected, p.proven, p.silent = Strain{}, Strain{}, 0
	}
}

// Troubled is like Strained, but also counts a silence for which the lease does not stretch.
func (r *Renewal) Troubled(now time.Duration) bool { return now < max(r.Strain.Until, r.unsettled) }
