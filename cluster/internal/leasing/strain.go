package leasing

import (
	"cmp"
	"maps"
	"slices"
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
	suspected Strain        // its silence, until that is proven to be a stall
	silent    time.Duration // when that began; 0: there is none
	unheard   time.Duration // the same, but 0 as soon as it is heard again
}

// acquit forgets the silence that is suspected.
func (p *process) acquit() { p.suspected, p.silent, p.unheard = Strain{}, 0, 0 }

// suspect records that the node with that id, which has been silent since then, has caused serious trouble at that time.
func (r *Renewal) suspect(id, cause string, since, at time.Duration) {
	s := Strain{Length: r.grade(at - since), Until: at + LastingStrain, Cause: cause}
	if !r.Without.Keeps(AwaitProof) {
		r.note(s)
	}
	r.unsettled = max(r.unsettled, s.Until)

	if p := r.processes[id]; p != nil && (at >= p.starts || !r.Without.Keeps(ExcuseStart)) {
		p.suspected = Strain{max(s.Length, p.suspected.Length), max(s.Until, p.suspected.Until), cause, id}
		p.silent = cmp.Or(p.silent, since)
		p.unheard = cmp.Or(p.unheard, since)
	}
}

// Heard records a message from the node with that id, which tells how long its silence was.
func (r *Renewal) Heard(now time.Duration, id string) {
	if p := r.processes[id]; p != nil && p.unheard != 0 && r.Without.Keeps(MeasureSilence) {
		p.suspected.Length = max(p.suspected.Length, r.grade(now-p.unheard))
		p.unheard = 0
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
		p.acquit()
		p.starts = max(p.starts, ended+reconnectTime)
	}
}

// Met records that the node with that id has answered within the last age, and which of its runs that was.
func (r *Renewal) Met(now, age time.Duration, id string, run uint64) {
	r.strains = slices.DeleteFunc(r.strains, func(s Strain) bool { return now >= s.Until })

	switch p := r.processes[id]; {
	case p == nil:
		if r.processes == nil {
			r.processes = map[string]*process{}
		}
		maps.DeleteFunc(r.processes, func(_ string, p *process) bool { return now-p.met > LastingStrain }) // members leave
		r.processes[id] = &process{run: run, met: now}
	case p.run != run && r.Without.Keeps(ForgetRun):
		*p = process{run: run, met: now, starts: now + r.Timing.Stretch}
		r.strains = slices.DeleteFunc(r.strains, func(s Strain) bool { return s.by == id })
	case p.suspected.Until == 0, p.suspected.Until-LastingStrain > now-age: // the answer may be older than the silence
		p.met = now
	case r.Without.Keeps(ProveStall):
		p.met = now
		r.Heard(now, id)
		r.note(p.suspected)
		p.acquit()
	}
}

// Forget drops all trouble so far.
func (r *Renewal) Forget() {
	r.strains, r.unsettled = nil, 0
	for _, p := range r.processes {
		p.acquit()
	}
}

// Troubled is like Strained, but also counts a silence for which the lease does not stretch.
func (r *Renewal) Troubled(now time.Duration) bool { return now < r.unsettled || r.Strained(now) }
