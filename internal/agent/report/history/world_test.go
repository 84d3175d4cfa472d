package history

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

const tick = 250 * time.Millisecond

var silently = slog.New(slog.DiscardHandler)

// A world is a model of a cluster in a bubble of synctest. Its hosts keep real records, and it knows what clients got.
type world struct {
	t     *testing.T
	zero  time.Time
	hosts []*host
	// served has the hosts that served clients in each tick.
	served [][]string
	// startOlder gives the hosts that join a release without a record.
	startOlder bool
}

type host struct {
	peers.Node
	*world
	name string
	skew time.Duration
	// An unplugged host reaches nobody. One that is apart reaches only its clients. One that is walled in is heard, but
	// has no connections.
	unplugged, broken, mended     time.Time
	apart, walled, removed, owner bool
	// doubted is since when its clients may get nothing.
	doubted time.Time
	// failing is Proof.Failing.
	failing time.Time
	// unanswered is since when its traffic shows that no server answers.
	unanswered time.Time
	// amend changes each Proof, unless it is nil. unserved is Look.Unserved.
	amend    func(*Proof)
	unserved map[string]time.Time

	keeper          *Keeper // nil: down
	writer          *writer
	log             *events.Log
	fresh           []spans.Event
	booted, started time.Time
	heard           map[*host]time.Time
	former          string
	leased          time.Time

	// Only a host that began with an older release keeps the events of its roles. rose is when it last became the owner.
	older, logsRoles bool
	roles            *events.Log
	rose             time.Time

	disk    []byte
	stored  int
	touched time.Time
	changed <-chan struct{}
	waits   bool
}

func newWorld(t *testing.T, skews ...time.Duration) *world {
	w := &world{t: t, zero: time.Now()}
	for _, skew := range skews {
		w.join(fmt.Sprint("d", len(w.hosts)+1), skew)
	}
	w.run(20 * time.Second)
	return w
}

func (w *world) join(name string, skew time.Duration) *host {
	h := &host{world: w, name: name, skew: skew, log: events.NewLog(name, nil, silently)}
	h.older, h.logsRoles, h.roles = w.startOlder, w.startOlder, events.NewLog(name, nil, silently)
	w.hosts = append(w.hosts, h)
	h.start()
	return h
}

func (h *host) wall() time.Time { return time.Now().Add(h.skew).UTC() }

func (h *host) start() {
	h.booted, h.started = cmp.Or(h.booted, time.Now()), time.Now()
	s := newStore(h.name, Clock{Boot: h.booted.String(), Wall: h.wall, Uptime: func() time.Duration { return time.Since(h.booted) }})
	var lines []line
	for text := range bytes.Lines(h.disk) {
		lines = append(lines, line{})
		if err := json.Unmarshal(text, &lines[len(lines)-1]); err != nil {
			h.t.Fatal(err)
		}
	}
	s.restore(lines, h.touched)
	collector := events.NewCollector(h, h.roles)
	h.keeper = &Keeper{Config: Config{Name: h.name, Node: h, Events: h.log, Collector: collector}, store: s}
	h.writer, h.heard, h.stored, h.changed, h.former, h.leased = newWriter(), map[*host]time.Time{}, 0, s.Added(), "", time.Now()
	h.event(spans.Event{Kind: events.Started})
}

func (h *host) kill() { h.keeper, h.owner, h.fresh = nil, false, nil }

func (h *host) powerOff() { h.kill(); h.booted = time.Time{} }

func (h *host) shutDown() {
	if h.handOver(); h.owner {
		h.resign("", "shut down")
	}
	if !h.older {
		h.observe(true)
		h.save()
	}
	h.powerOff()
}

func (h *host) event(e spans.Event) {
	e.Time, e.Node = h.wall(), h.name
	if e.Kind == events.Active {
		h.rose = time.Now()
	}
	if h.logsRoles {
		h.roles.Add(api.Event{Kind: e.Kind, Time: e.Time, Since: e.Since, Former: e.Former, To: e.To, Cause: e.Cause})
		e.Number = h.roles.Number()
		if e.Kind == events.Started && !h.older {
			e.Since = e.Time
		}
	}
	h.fresh = append(h.fresh, e)
}

func (h *host) resign(to, cause string) {
	h.owner, h.former = false, ""
	h.event(spans.Event{Kind: events.Standby, To: to, Cause: cause})
}

func (h *host) handOver() {
	for _, o := range h.hosts {
		if h.owner && h.reaches(o) && o.broken.IsZero() {
			h.resign(o.name, "handed over")
			o.owner = true
			o.event(spans.Event{Kind: events.Active, Former: h.name})
		}
	}
}

func (h *host) reaches(o *host) bool { return h.hears(o) && !h.walled && !o.walled }

func (h *host) hears(o *host) bool {
	online := func(h *host) bool { return h.keeper != nil && h.unplugged.IsZero() && !h.apart }
	return h != o && online(h) && online(o)
}

func (h *host) State() cluster.State {
	state := cluster.State{Joined: true}
	for _, o := range h.hosts {
		if !o.removed {
			reachable := o == h || time.Since(h.heard[o]) < 2*time.Second
			state.Members = append(state.Members, cluster.Member{ID: o.name, Name: o.name, Local: o == h, Reachable: reachable, AbsentSince: cmp.Or(h.heard[o], h.started)})
		}
		if len(h.hosts) == 2 && o != h {
			state.Pair = cluster.PairState{Peer: o.name, HearsPeer: h.hears(o)}
		}
	}
	return state
}

func (h *host) Call(ctx context.Context, id, method string, body []byte) ([]byte, error) {
	i := slices.IndexFunc(h.hosts, func(o *host) bool { return o.name == id && h.reaches(o) })
	if i < 0 {
		return nil, errors.New("no answer")
	}
	if method == peers.Events {
		return h.hosts[i].answerEvents(ctx, body)
	}
	if h.hosts[i].older {
		h.noteReport(h.hosts[i])
		return json.Marshal(Answer{Now: h.hosts[i].wall()})
	}
	return peers.Answer(ctx, method, body, func(ctx context.Context, q Request) (Answer, error) {
		return h.hosts[i].keeper.Answer(ctx, h.name, q), nil
	})
}

// elect applies the rules of a pair, or those of a majority.
func (h *host) elect() {
	mayServe := len(h.State().Members) < 3 || slices.ContainsFunc(h.hosts, h.hears)
	for _, o := range h.hosts {
		if h.reaches(o) && len(h.served)%4 == 0 {
			h.heard[o] = time.Now()
		}
		if h.hears(o) && o.owner {
			if h.owner {
				h.resign("", "yielded")
			}
			h.former, h.leased = o.name, time.Now()
		}
	}
	switch {
	case h.owner && !mayServe:
		h.resign("", "lease not renewed")
	case h.owner && !h.broken.IsZero() && time.Since(h.broken) >= 2*tick:
		h.handOver()
	case !h.owner && mayServe && time.Since(h.leased) >= 3*tick:
		h.owner = true
		h.event(spans.Event{Kind: events.Active, Former: h.former, Since: h.leased.Add(h.skew).UTC()})
	}
}

func (h *host) observe(last bool) {
	proof, look := Proof{Since: h.mended, Failing: h.failing}, Look{InUse: map[string]bool{api.DefaultGroup: true}}
	if !h.doubted.IsZero() {
		proof.Doubts, proof.Until = []string{"a closed port on " + h.name}, h.doubted
	}
	if !h.unplugged.IsZero() && time.Since(h.unplugged) > time.Second {
		proof = Proof{Lacks: []string{h.name + " is cut off"}, Until: h.unplugged, CutOff: true}
	}
	if !h.broken.IsZero() {
		proof.Lacks, proof.Until = append(proof.Lacks, "no program on "+h.name), spans.Earlier(h.broken, cmp.Or(proof.Until, h.broken))
		look.Obstacles = map[string][]string{"": {"no program"}}
	}
	if !h.unanswered.IsZero() {
		proof = Proof{Lacks: []string{"no answer"}, Until: h.unanswered, Topics: map[string]spans.Topic{"no answer": {Traffic: true}}}
	}
	if h.amend != nil {
		h.amend(&proof)
	}
	look.Unserved = h.unserved
	look.Proofs = map[string]Proof{api.DefaultGroup: proof}
	h.keeper.store.edit(func(b *book) {
		h.writer.write(b, observation{Look: look, events: h.fresh, cluster: h.State(), last: last})
	})
	h.fresh = nil
}

func (h *host) save() {
	lines, newest := h.keeper.store.Lines(h.stored)
	if h.stored == 0 {
		h.disk = nil
	}
	h.disk, h.stored, h.touched = append(h.disk, lines...), newest, h.wall()
}

func (w *world) up() []*host {
	return slices.DeleteFunc(slices.Clone(w.hosts), func(h *host) bool { return h.keeper == nil })
}

func (w *world) recording() []*host {
	return slices.DeleteFunc(w.up(), func(h *host) bool { return h.older })
}

func (w *world) run(d time.Duration) {
	for range d / tick {
		var serving []string
		written, beat := map[*host]<-chan struct{}{}, len(w.served)%int(spans.CopyInterval/tick) == 0
		for _, h := range w.up() {
			h.elect()
		}
		for _, h := range w.recording() {
			written[h] = h.keeper.store.written.Next()
			if h.observe(false); h.owner && h.unplugged.IsZero() && h.broken.IsZero() {
				serving = append(serving, h.name)
			}
		}
		for _, h := range w.recording() {
			if beat || closed(h.changed) || h.waits && len(w.served)%4 == 0 {
				h.waits = h.keeper.tell(h.keeper.record(h.keeper.exchange(w.t.Context(), closed(written[h]))))
			}
			if closed(h.changed) {
				h.changed = h.keeper.store.Added()
				h.save()
			} else if beat {
				h.touched = h.wall()
			}
		}
		w.served = append(w.served, serving)
		time.Sleep(tick)
	}
}

func (h *host) periods() []spans.Period { return spans.Periods(h.keeper.Record(h.t.Context())) }

// since returns the true time of the world at which the clock of h showed t, or now.
func (h *host) since(t time.Time) time.Duration {
	return (cmp.Or(t, h.wall()).Sub(h.zero) - h.skew).Round(10 * time.Millisecond)
}

// timeline has the start of each period, in seconds.
func (h *host) timeline() string {
	var list []string
	for _, p := range h.periods() {
		if p.State == spans.Moving {
			continue
		}
		text := fmt.Sprint(cmp.Or(p.Node, string(p.State)), " ", h.since(p.Start).Seconds())
		if p.State == spans.Nobody {
			text += " (" + strings.Join(p.Causes, "; ") + ")"
		}
		list = append(list, text)
	}
	return strings.Join(list, ", ")
}

// told returns the events of outages.
func (w *world) told() string {
	var list []string
	for _, h := range w.hosts {
		all, _ := h.log.Since(0)
		for _, e := range all {
			list = append(list, fmt.Sprint(h.name, " ", e.Kind, " ", h.since(e.Time).Seconds()))
		}
	}
	return strings.Join(list, ", ")
}
