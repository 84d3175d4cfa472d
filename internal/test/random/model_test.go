package random

import (
	"math/bits"
	"slices"
	"testing"
	"time"
)

// The model is what the test knows from its own actions. Where the manual allows several outcomes, it demands none.

// standing is a host's relation to the cluster.
type standing int

const (
	member   standing = iota
	joining           // it may or may not be a member yet
	stranger          // it stands in for a member, with a copied directory or a wrong secret
	retired           // it was removed or replaced
)

// A fact may be uncertain, after a command with an unknown outcome.
type fact int

const (
	no fact = iota
	perhaps
	yes
)

// condition is what the actions have done to a host.
type condition struct {
	standing   standing
	drained    fact
	paused     bool
	unplugged  bool
	frontLost  bool // its switch port has left the clients' network, but has a carrier
	denied     bool // the cloud refuses its requests
	barred     bool // its vip.allow lacks the group
	failsGroup bool // what only the group a tracks has failed
	readOnly   bool // its disk
	spare      bool // it has given up its vote
	settled    bool // its agent has seen the whole network work
	cold       bool // it has booted since the held connections were opened

	programUp      bool
	broken         bool // its follower cannot start
	unitRemoved    bool // that of its follower
	checkerStopped bool
	mayRecallStart bool // a start of its follower has failed under an earlier agent, which may have stored that
	extraCopy      bool // an operator has started its follower

	lent   fact      // it has stopped so that its peer accepts changes alone, and has not caught up since
	lentAt time.Time // it has all writes that were acknowledged before
}

// situation is what the actions have done to the cluster as a whole.
type situation struct {
	cuts     []cut
	primary  *host // nil: the VIPs follow no primary
	stale    *host // a former primary that still takes itself for one
	deposed  *host // stale, once it must be barred
	drift    drift
	calm     bool   // it was intact after the last step, and nothing was done since
	promised bool   // status --check has promised a takeover after the last step, and nothing was done since
	frozen   bool   // the writer rests
	deaf     bool   // the halves of a pair reject each other's beacons
	rivals   bool   // each half of a pair is a cluster. One leaves all groups to the other, and cannot tell whether that is their primary
	unwell   bool   // a story has caused a fault that status may report
	trouble  string // one that status must report
	unowned  bool   // a story's own VIP has no owner, which status may call an outage

	// serverless says for each group whether a story has taken its real servers away.
	serverless map[string]fact
}

func (h *host) running() bool  { return h.agent != nil }
func (h *host) awake() bool    { return h.running() && !h.paused }
func (h *host) answers() bool  { return h.awake() && h.standing == member }
func (h *host) director() bool { return !h.witness && h.standing != retired }

func (r *run) where(test func(*host) bool) []*host {
	return slices.DeleteFunc(slices.Clone(r.hosts), func(h *host) bool { return !test(h) })
}

func (r *run) some(test func(*host) bool) bool { return slices.ContainsFunc(r.hosts, test) }

func (r *run) pair() bool { return r.size == 2 }

// isolated reports whether no cluster traffic reaches a host.
func (r *run) isolated(h *host) bool { return h.unplugged || h.frontLost && !r.clusterNetwork }

// present reports whether a host takes part in the cluster, apart from cuts.
func (r *run) present(h *host) bool { return h.answers() && !r.isolated(h) }

// connected reports whether all running agents can talk to each other.
func (r *run) connected() bool {
	return len(r.cuts) == 0 && !r.deaf && !r.some(func(h *host) bool { return h.running() && r.isolated(h) })
}

// contactLost reports whether the halves of a pair may both serve.
func (r *run) contactLost() bool {
	if !r.pair() {
		return false
	}

	// Heartbeats in one direction are enough only if their sender hears a gateway. A neighbour does not count.
	silenced := r.where(func(h *host) bool {
		return slices.ContainsFunc(r.cuts, func(c cut) bool { return c.from == h && c.only == "" })
	})
	tooFewPass := len(silenced) > 1 || len(silenced) == 1 && !hasGateway(r)

	return tooFewPass || r.deaf || r.some(func(h *host) bool { return r.isolated(h) || h.frontLost && len(r.cuts) > 0 })
}

// heartbeatsPass reports whether the halves of a pair hear each other, whatever else is cut.
func (r *run) heartbeatsPass() bool {
	return r.pair() && !r.contactLost() && !slices.ContainsFunc(r.cuts, func(c cut) bool { return c.only == "" })
}

// works reports whether a director has all that any address needs.
func (r *run) works(h *host) bool {
	return h.director() && r.present(h) && !h.frontLost && h.programUp && r.mayServe(h)
}

// mayServe reports whether a director may serve as the primary of all addresses, if they have one.
func (r *run) mayServe(h *host) bool {
	return r.primary == nil || r.primary == h || r.stale == h && r.deposed != h
}

// able reports whether clients would be served if this director had the VIPs.
func (r *run) able(h *host) bool { return r.works(h) && !h.denied && h.canFollow() }

// quorate reports whether h belongs to a set of nodes that all reach each other, and that has a majority whoever votes.
// Half of a pair needs none.
func (r *run) quorate(h *host) bool {
	if r.pair() {
		return true
	}
	nodes := r.where(r.present)
	need := max(2, r.size-2) - len(r.where(func(h *host) bool { return h.spare }))
	for set := range uint(1) << len(nodes) {
		has := func(h *host) bool { i := slices.Index(nodes, h); return i >= 0 && set>>i&1 == 1 }
		if bits.OnesCount(set) >= need && has(h) && !slices.ContainsFunc(r.cuts, func(c cut) bool { return has(c.from) && has(c.to) }) {
			return true
		}
	}
	return false
}

// mustServe reports whether clients must get the main VIP.
func (r *run) mustServe() bool {
	// An owner that cannot serve needs contact to hand over.
	hindered := r.some(func(h *host) bool { return h.director() && h.answers() && !r.able(h) && (r.pair() || !r.isolated(h)) })
	if hindered && len(r.cuts) > 0 && !r.heartbeatsPass() || r.deaf {
		return false
	}
	return r.some(func(h *host) bool { return r.able(h) && r.quorate(h) })
}

// faulty reports whether anything is wrong with a host.
func (r *run) faulty(h *host) bool { return h.standing != retired && h.failsGroup || r.impaired(h) }

// impaired is faulty without the file that only asks the group a to move, like a file for maintenance.
func (r *run) impaired(h *host) bool {
	programFails := !h.witness && !h.programUp || !h.canFollow() || h.startFailed() || h.mayRecallStart
	return h.standing != retired && (!r.present(h) || h.frontLost || h.denied || h.barred || r.lacksCheck(h) || programFails)
}

// intact reports whether the cluster has no fault. Directors may be drained.
func (r *run) intact() bool { return r.onlyFaulty(nil) }

func (r *run) onlyFaulty(except *host) bool {
	return r.connected() && !r.unwell && r.trouble == "" && r.serverless == nil &&
		!r.some(func(h *host) bool { return h != except && r.faulty(h) || h.standing == retired && h.running() })
}

// twoVoters reports whether a removal has left two nodes that are no pair.
func (r *run) twoVoters() bool {
	return !r.pair() && len(r.where(func(h *host) bool { return h.standing != retired })) == 2
}

// mustPass reports whether status --check must exit with 0: all is intact, but for one director that is drained and stopped.
func (r *run) mustPass() bool {
	if !r.some(func(h *host) bool { return r.able(h) && h.drained == no }) || !r.primariesReady() || r.twoVoters() {
		return false
	}
	return r.intact() || r.some(func(h *host) bool {
		return h.drained == yes && h.standing == member && !h.running() && r.onlyFaulty(h)
	})
}

// lack returns why status --check must fail even though owner serves, or "".
func (r *run) lack(owner *host) string {
	if r.twoVoters() {
		return "two nodes cannot fail over"
	}
	for _, h := range r.where(func(h *host) bool { return h.standing != retired && h.drained == no }) {
		if !h.awake() || r.isolated(h) {
			return h.name + " is away, and not drained"
		}
	}
	others := r.where(func(h *host) bool { return h.director() && h != owner })
	excused := func(h *host) bool { return r.works(h) || h.drained != no || h.standing == joining }
	if r.primary == nil && len(others) > 0 && !slices.ContainsFunc(others, excused) {
		return "no other director could take over"
	}
	return r.trouble
}

// TestContactLost holds the model to the exact guarantee of a pair in cluster/protocol.md.
func TestContactLost(t *testing.T) {
	a, b := &host{name: "a"}, &host{name: "b"}
	gatewayless := []feature{{name: "gatewayless"}}
	for name, c := range map[string]struct {
		features []feature
		cuts     []cut
		lost     bool
	}{
		"both ways":                      {nil, []cut{{a, b, ""}, {b, a, ""}}, true},
		"one way":                        {nil, []cut{{a, b, ""}}, false},
		"one way, twice":                 {nil, []cut{{a, b, ""}, {a, b, ""}}, false},
		"one way, and IP the other way":  {nil, []cut{{a, b, ""}, {b, a, "ether type ip"}}, false},
		"no cut and no gateway":          {gatewayless, nil, false},
		"IP both ways without a gateway": {gatewayless, []cut{{a, b, "ether type ip"}, {b, a, "ether type ip"}}, false},
		"one way without a gateway":      {gatewayless, []cut{{a, b, ""}}, true},
		"one way with only a neighbour":  {append(gatewayless, feature{name: "ask-neighbors"}), []cut{{b, a, ""}}, true},
	} {
		r := run{plan: plan{size: 2}, situation: situation{cuts: c.cuts}, features: c.features, hosts: []*host{a, b}}
		if got := r.contactLost(); got != c.lost {
			t.Errorf("%s: both may serve: got %t, want %t", name, got, c.lost)
		}
	}
}
