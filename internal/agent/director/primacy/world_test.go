package primacy

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	tick = 250 * time.Millisecond
	// promptly is how long a takeover without doubts may last.
	promptly = 2 * time.Second
	second   = time.Second
	minute   = time.Minute
)

// A host has an agent, a disk and a database.
type host struct {
	name    string
	witness bool
	machine *Machine // nil: no agent runs
	disk    *Record  // nil: it is damaged

	readOnly, drained bool
	cut, unplugged    bool // it reaches nobody; if unplugged, it knows that
	old               bool // like 0.8.0, it does not say for how long its check has failed

	passes   bool
	failed   time.Duration // when the check began to fail, or the agent started
	stale    bool          // it must not serve
	serves   bool
	groups   []string
	verdicts map[string]Verdict
}

// A world is a cluster with one database. Its lease goes to any director that is not barred, and to a stale one first.
type world struct {
	t       *testing.T
	now     time.Duration
	hosts   []*host
	anycast bool // each director that is not barred serves
	log     []string
}

// newWorld returns a cluster in which the first host serves. Names that begin with w are witnesses.
func newWorld(t *testing.T, names string) *world {
	w := &world{t: t, now: time.Hour}
	for name := range strings.FieldsSeq(names) {
		h := &host{name: name, witness: name[0] == 'w', groups: []string{"db"}, disk: &Record{}}
		w.hosts = append(w.hosts, h)
		w.start(h)
	}
	w.promote(w.hosts[0])
	w.await(w.hosts[0], promptly)
	return w
}

func (w *world) note(h *host, what string) {
	w.log = append(w.log, fmt.Sprintf("%8s %s %s", w.now-time.Hour, h.name, what))
}

func (w *world) fail(format string, args ...any) {
	w.t.Helper()
	for _, h := range w.hosts {
		w.note(h, fmt.Sprintf("has %+v and %+v", h.disk, h.verdicts))
	}
	w.t.Fatalf("%s\n%s", fmt.Sprintf(format, args...), strings.Join(w.log, "\n"))
}

func (w *world) start(h *host) {
	w.note(h, "starts its agent")
	h.machine = NewMachine(h.name, h.disk)
	h.verdicts = nil
	h.failed = w.now
}

// stop ends the agent without a last write.
func (w *world) stop(h *host) {
	w.note(h, "loses its agent")
	h.machine = nil
	h.serves = false
}

// promote makes h the true primary. Any other database that passes is left as it is.
func (w *world) promote(h *host) {
	w.note(h, "is promoted")
	h.passes = true
	h.stale = false
}

// revive lets a stale database pass.
func (w *world) revive(h *host) {
	w.note(h, "passes, and is stale")
	h.passes = true
	h.stale = true
}

func (w *world) demote(h *host) {
	w.note(h, "fails its check")
	h.passes = false
	h.failed = w.now
}

func (w *world) reaches(a, b *host) bool {
	return a.machine != nil && b.machine != nil && (a == b || !a.cut && !b.cut)
}

func (w *world) view(h *host) View {
	if h.witness {
		return View{}
	}
	db := Database{Groups: h.groups, Check: Fails, FailsFor: w.now - h.failed, Serves: h.serves && !w.anycast, Announces: h.serves && w.anycast}
	if h.passes {
		db.Check = Passes
	}

	v := View{Databases: []Database{db}, CutOff: h.unplugged}
	for _, o := range w.hosts {
		v.Members = append(v.Members, Member{ID: o.name, Voter: true, Witness: o.witness})
	}
	return v
}

func (w *world) step(h *host) { h.verdicts = h.machine.Step(w.now, w.now.Milliseconds(), w.view(h)) }

func (w *world) doubt(h *host) Doubt { return h.verdicts[h.groups[0]].At(w.now, h.serves) }

// mayServe reports whether h is not barred, and could get a lease.
func (w *world) mayServe(h *host) bool {
	votes := 0
	for _, o := range w.hosts {
		if w.reaches(h, o) {
			votes++
		}
	}
	quorum := 2*votes > len(w.hosts) || len(w.hosts) == 2 && votes == 1 && !h.unplugged
	return quorum && h.passes && w.doubt(h) == None
}

// elect comes before the machines see a change, as an election may.
func (w *world) elect() {
	candidates := slices.DeleteFunc(slices.Clone(w.hosts), func(h *host) bool { return !w.mayServe(h) })
	rank := func(h *host) int {
		return slices.Index([]bool{h.drained, !h.serves && !h.stale, !h.serves, true}, true)
	}
	slices.SortStableFunc(candidates, func(a, b *host) int { return rank(b) - rank(a) })

	for _, h := range w.hosts {
		serves := slices.Contains(candidates, h) && (w.anycast || h == candidates[0])
		if serves && !h.serves {
			w.note(h, "serves")
		}
		if h.serves = serves; serves && h.stale {
			w.fail("the stale primary %s serves", h.name)
		}
	}
}

// run lets time pass.
func (w *world) run(length time.Duration) {
	for end := w.now + length; w.now < end; {
		w.now += tick
		w.elect()
		running := slices.DeleteFunc(slices.Clone(w.hosts), func(h *host) bool { return h.machine == nil })
		for _, h := range running {
			w.step(h)
		}
		if w.now%askInterval != 0 {
			continue
		}

		for _, h := range running {
			w.ask(h)
		}
		for _, h := range running {
			if !h.readOnly {
				h.disk = new(h.machine.Record())
			}
		}
	}
}

func (w *world) ask(h *host) {
	for _, o := range w.hosts {
		if h.witness || o == h {
			continue
		}
		var answer Word
		if w.reaches(h, o) {
			o.machine.Hear(h.machine.Tell(h.groups, w.now))
			w.step(o)
			answer = o.machine.Tell(h.groups, w.now)
		}
		for group, r := range answer {
			if o.old {
				r.FailsFor = 0
				answer[group] = r
			}
		}
		h.machine.Answered(o.name, w.now, answer)
		w.step(h)
	}
}

// await fails unless h serves within limit. It returns when the others have heard of that.
func (w *world) await(h *host, limit time.Duration) {
	w.t.Helper()
	for end := w.now + limit; !h.serves; w.run(tick) {
		if w.now > end {
			w.fail("%s does not serve after %s", h.name, limit)
		}
	}
	w.run(second)
}

func (w *world) expect(h *host, want Doubt) {
	w.t.Helper()
	if got := w.doubt(h); got != want {
		w.fail("%s has doubt %d, want %d", h.name, got, want)
	}
}

// failOver cuts the power of a primary, and promotes another host.
func (w *world) failOver(from, to *host) {
	w.t.Helper()
	w.stop(from)
	from.stale = true
	w.run(5 * second)
	w.promote(to)
	w.await(to, bootPatience+promptly)
}

// switchOver lets both checks pass for a time, which may be 0.
func (w *world) switchOver(from, to *host, overlap, limit time.Duration) {
	w.t.Helper()
	w.promote(to)
	w.run(overlap)
	w.demote(from)
	w.await(to, limit)
}

// troubles are what may befall the true primary without giving its VIP to a stale one. Each calls meanwhile at its worst.
var troubles = []struct {
	name   string
	befall func(w *world, h *host, meanwhile func())
}{
	{"agent restarts", func(w *world, h *host, meanwhile func()) {
		w.stop(h)
		w.run(3 * second)
		meanwhile()
		w.run(7 * second)
		w.start(h)
	}},
	{"check fails", func(w *world, h *host, meanwhile func()) {
		w.demote(h)
		w.run(3 * second)
		meanwhile()
		w.run(7 * second)
		w.promote(h)
	}},
	{"is drained", func(w *world, h *host, meanwhile func()) {
		w.note(h, "is drained")
		h.drained = true
		meanwhile()
		w.run(20 * second)
		h.drained = false
	}},
}

// shake gives the true primary each trouble, and expects it to serve again after each.
func (w *world) shake(h *host) {
	w.t.Helper()
	for _, trouble := range troubles {
		trouble.befall(w, h, func() {})
		w.await(h, promptly)
	}
}
