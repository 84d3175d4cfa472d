package random

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"
)

// With cluster.changes_alone on both halves of a pair, one that stops cleanly lends its vote to the other.

func (r *run) lacksKey(h *host) bool {
	return !r.has("changes-alone") || r.has("one-sided") && h.name == "d2"
}

func allowChangesAlone(r *run, h *host) {
	if !r.lacksKey(h) {
		h.section("cluster")["changes_alone"] = "after-stop"
	}
}

func (h *host) mayHaveLent() bool { return h.lent != no }

// peer returns the other half of h's pair, or nil while a story changes the members.
func (r *run) peer(h *host) *host {
	others := r.where(func(o *host) bool { return o != h && o.standing == member })
	if len(others) != 1 || h.standing != member || r.rivals {
		return nil
	}
	return others[0]
}

// apart reports whether no message passes between two agents.
func (r *run) apart(a, b *host) bool {
	return !a.running() || !b.running() || r.isolated(a) || r.isolated(b) ||
		slices.Contains(r.cuts, cut{from: a, to: b}) && slices.Contains(r.cuts, cut{from: b, to: a})
}

// together reports whether both halves of a pair run, can write, and reach each other.
func (r *run) together() bool {
	return r.connected() && !r.rivals && len(r.where(func(h *host) bool { return r.present(h) && !h.readOnly })) == 2
}

// lend records a clean stop that began at the given time.
func (r *run) lend(h *host, began time.Time, calm bool) {
	peer := r.peer(h)
	if peer == nil || !peer.running() || r.lacksKey(h) || r.lacksKey(peer) || h.lent != no {
		return
	}
	if h.lent, h.lentAt = perhaps, began; calm {
		h.lent = yes
	}
}

// doubtLoans follows each action that may let a lender meet its peer.
func (r *run) doubtLoans() {
	for _, h := range r.hosts {
		if peer := r.peer(h); h.lent == yes && (peer == nil || !r.apart(h, peer)) {
			h.lent = perhaps
		}
	}
}

// acceptsAlone returns whether h is without its peer, and if so, whether it accepts changes.
func (r *run) acceptsAlone(h *host) (accepts fact, alone bool) {
	peer := r.peer(h)
	if peer == nil || !peer.paused && !r.apart(h, peer) {
		return perhaps, false
	}
	return peer.lent, true
}

// outdated reports whether h says that its table may be old, and has a reason. loansReported limits how long it may.
func (v *view) outdated(h *host) bool {
	own, _ := v.verdicts[h].node(h)
	return own.Pair.Outdated && h.mayHaveLent()
}

func loansReported(r *run, v *view) error {
	for h, verdict := range v.verdicts {
		own, _ := verdict.node(h)
		says, faults := own.Pair, fmt.Sprint(verdict.Faults)
		accepts, alone := r.acceptsAlone(h)
		wrongWords := "changes are accepted"
		if says.ChangesAlone {
			wrongWords = "changes are refused"
		}
		switch {
		case r.together() && says != pairStatus{}:
			return fmt.Errorf("both directors run, but %s says %+v", h, says)
		case h.lent != perhaps && says.Outdated != (h.lent == yes):
			return fmt.Errorf("%s is wrong about its table: %+v: %s", h, says, verdict.text)
		case says.Outdated && (verdict.passes || !strings.Contains(faults, "old-table")):
			return fmt.Errorf("%s does not warn of its old table: %s", h, verdict.text)
		case alone && (accepts != perhaps && says.ChangesAlone != (accepts == yes) || strings.Contains(faults, wrongWords)):
			return fmt.Errorf("%s is wrong about changes: %+v: %s", h, says, verdict.text)
		}
	}
	return nil
}

// tryChanges writes through each director that is alone. If the model allows both outcomes, status must tell which.
func tryChanges(r *run) {
	var accepting []*host
	for _, h := range r.where((*host).answers) {
		if r.together() { // loansReported has seen the end
			h.lent = no
		}
		accepts, alone := r.acceptsAlone(h)
		if !alone || r.frozen {
			continue
		}
		own, listed := h.verdict().node(h)
		want := accepts == yes || accepts == perhaps && own.Pair.ChangesAlone
		var flags []string
		if h.unplugged { // a VIP that no director can take is refused for that reason
			flags = []string{"--force"}
		}
		r.await(h.name+" accepts a change alone", 2*time.Second, func() bool {
			if !listed || r.writer.used == allAddresses {
				return true
			}
			out, status := r.writer.writeThrough(h, flags...)
			r.note("a change on %s, which must accept it: %t (certain: %t): status %d: %.200s", h, want, accepts != perhaps, status, strings.TrimSpace(out))
			if status != 0 && status != 4 {
				return !want
			}
			if accepting = append(accepting, h); len(accepting) > 1 {
				r.failGravely("%v accept changes alone, so one of the writes will be lost", accepting)
			}
			if !want {
				r.fail("%s accepts changes alone", h)
			}
			return true
		})
	}
}

// loanStories are like stories, but follow some of the episodes.
var loanStories = []action{
	{"patch", 1, false, with("changes-alone"), patch},
	{"old-table", 1, false, with("changes-alone"), oldTable},
}

// shutDown stops a director cleanly, and switches it off.
func (r *run) shutDown() (survivor, stopped *host) {
	stopped = r.target(anyHost)
	r.stop(stopped, syscall.SIGTERM)
	r.powerOff(stopped)
	r.judge()
	return r.peer(stopped), stopped
}

// patch reboots a director. Its clean stop must outlast a restart of the survivor, but not count for a later fault.
func patch(r *run) {
	survivor, h := r.shutDown()
	if r.rand.IntN(2) == 0 {
		restart(r, survivor)
		r.judge()
	}
	r.start(h)
	r.judge()
	oneOf(r, crashAgent, cutOff)(r, h)
	r.judge()
}

// oldTable boots a director that has missed changes, while the survivor is dead or out of reach.
func oldTable(r *run) {
	survivor, h := r.shutDown()
	oneOf(r, crashAgent, (*run).powerOff, cutOff)(r, survivor)
	r.start(h)
	r.judge()
}

func cutOff(r *run, h *host) { r.sever([]cut{{from: h, to: r.peer(h)}}, true, "") }
