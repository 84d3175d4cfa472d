package random

import (
	"os"
	"slices"
	"syscall"
	"time"
)

// An action is a fault or an operator's command. It records its effect in the model.
type action struct {
	name    string
	weight  int
	certain bool            // its outcome does not depend on timing, so the short run may use it
	fits    func(*run) bool // nil: always
	do      func(*run)
}

// actions may come in any order, and on top of each other.
var actions = []action{
	{"stop", 4, true, nil, on((*host).mortal, func(r *run, h *host) { r.stop(h, syscall.SIGTERM) })},
	{"kill", 4, true, nil, on((*host).mortal, crashAgent)},
	{"power-off", 4, true, nil, on((*host).mortal, (*run).powerOff)},
	{"pause", 3, true, nil, on((*host).awake, func(r *run, h *host) { r.pause(h, true) })},
	{"stall", 2, false, nil, on((*host).awake, stall)},
	{"start", 4, false, nil, on(func(h *host) bool { return !h.running() }, (*run).start)},
	{"restart", 4, true, nil, on((*host).mortal, restart)},
	{"power-cut", 1, false, nil, powerCut},

	{"unplug", 2, false, nil, on((*host).running, func(r *run, h *host) { r.cable(h, false) })},
	{"flap", 2, false, nil, on((*host).running, flap)},
	{"split", 3, true, nil, func(r *run) { r.sever(r.sides(), true, "") }},
	{"one-way", 3, false, nil, func(r *run) { r.sever(r.sides(), false, "") }},
	{"one-link", 2, false, nil, func(r *run) { r.sever(r.sides()[:1], true, "") }},
	{"firewall", 3, false, nil, func(r *run) {
		r.sever(r.sides(), true, oneOf(r, "ether type ip", "ip protocol tcp", "ip protocol udp"))
	}},
	{"block-new", 3, false, nil, func(r *run) { r.sever(r.sides(), r.rand.IntN(3) == 0, newConnections) }},
	{"lose-front", 5, false, hasGateway, on(func(h *host) bool { return h.director() && h.awake() && h.settled }, loseFront)},
	{"mend", 2, false, nil, (*run).mendNetwork},

	{"program-dies", 5, true, with("track"), on(hasProgram, (*run).killProgram)},
	{"programs-die", 3, true, with("track"), programsDie},
	{"program-crashes", 3, false, programIsService, on(hasProgram, (*run).crashProgram)},
	{"lose-owner", 6, false, nil, loseOwner},
	{"follower-dies", 5, false, with("owner-only"), followerDies},
	{"start-fails", 5, false, with("owner-only"), onStandby((*run).failStart)},
	{"remove-unit", 4, false, with("follower-unit"), onStandby((*run).removeUnit)},
	{"stop-checker", 4, false, with("owner-only"), onStandby((*run).stopChecker)},
	{"start-copy", 4, false, with("owner-only"), onStandby((*run).startCopy)},
	{"switchover", 5, true, with("primary"), on((*host).director, (*run).promote)},
	{"narrow-allow", 3, false, with("group"), on(func(h *host) bool { return h.director() && h.mortal() }, narrowAllow)},
	{"group-fails", 4, false, with("owners"), on(func(h *host) bool { return h.director() && !h.failsGroup }, func(r *run, h *host) { r.failGroup(h, true) })},
	{"transfer-group", 4, false, with("owners"), on((*host).director, transferGroup)},
	{"regroup", 4, false, with("owners"), regroup},

	{"switch-database", 6, true, with("databases"), switchDatabase},
	{"careless-change", 6, true, with("databases"), carelessChange},
	{"forget-check", 4, false, with("databases"), forgetCheck},
	{"replica-changes", 8, true, with("optional"), toggleReplica},
	{"move-address", 5, false, hasTies, moveDrifter},
	{"transfer-tie", 3, false, hasTies, on((*host).director, transferTie)},

	{"drain", 4, true, nil, on((*host).director, func(r *run, h *host) { r.setDrained(h, "drain", yes) })},
	{"undrain", 1, false, nil, on((*host).director, func(r *run, h *host) { r.setDrained(h, "undrain", no) })},
	{"prefer", 3, false, nil, on((*host).director, func(r *run, h *host) { r.try("prefer", h.name, oneOf(r, "30", "50", "70", "90")) })},
	{"transfer", 4, true, nil, on((*host).director, func(r *run, h *host) { r.try("transfer", h.name) })},
	{"repair-state", 1, false, nil, on(anyHost, func(r *run, h *host) { r.try("members", "repair", h.name, "--from", r.otherDirector(h).name) })},
	{"retime", 1, false, notPair, on((*host).mortal, retime)},
	{"reload", 1, false, nil, on((*host).answers, func(r *run, h *host) { r.operate(h, "reload", "--timeout", "3s") })},
}

// on returns an action on one of the members that pass the test: half of the time the last owner.
func on(test func(*host) bool, do func(*run, *host)) func(*run) {
	return func(r *run) {
		if h := r.target(test); h != nil {
			do(r, h)
		}
	}
}

func (r *run) target(test func(*host) bool) *host {
	hosts := r.where(func(h *host) bool { return h.standing == member && test(h) })
	if other := r.pick(hosts); r.rand.IntN(2) == 0 || !slices.Contains(hosts, r.owner) {
		return other
	}
	return r.owner
}

// pick returns one of the hosts, or nil if there is none.
func (r *run) pick(hosts []*host) *host {
	if at := r.rand.Float64(); len(hosts) > 0 {
		return hosts[int(at*float64(len(hosts)))]
	}
	return nil
}

func oneOf[T any](r *run, values ...T) T { return values[r.rand.IntN(len(values))] }

// linger lets up to the given time pass.
func (r *run) linger(most time.Duration) { r.sleep(time.Duration(r.rand.Int64N(int64(most)))) }

func (r *run) sleep(d time.Duration) {
	r.publish()
	time.Sleep(d)
}

// try runs a command on any member. The faults may make it fail.
func (r *run) try(args ...string) (status int) {
	h := r.pick(r.where((*host).answers))
	if h == nil {
		return 1
	}
	_, status = r.operate(h, append(args, "--timeout", "4s")...)
	return status
}

func (r *run) setDrained(h *host, command string, want fact) {
	before := r.tenures(h)
	status := r.try(command, h.name)
	if (status == 0 || status == 4) && !r.some((*host).mayHaveLent) { // a lender may boot without knowing of it
		h.drained = want
	} else if h.drained != want {
		h.drained = perhaps
	}
	if status != 0 || want != yes || !h.awake() || r.contactLost() || r.watch.stopped() {
		return
	}
	for vip, tenure := range r.tenures(h) {
		if before[vip] == tenure {
			r.fail("drain has reported success, but %s has not left %s", vip, h)
		}
	}
}

// tenures returns the addresses that a director owns, each with the number of its owners so far. It leaves out those
// that change groups, and so may be in none.
func (r *run) tenures(h *host) map[string]int {
	owned := map[string]int{}
	for _, vip := range r.watched {
		if vip != roamer && vip != drifter && slices.Equal(r.owners(vip), []*host{h}) {
			owned[vip] = len(r.history(vip))
		}
	}
	return owned
}

func crashAgent(r *run, h *host) {
	r.stop(h, syscall.SIGKILL)
	if r.rand.IntN(2) == 0 && !h.witness {
		r.release(h)
	}
}

func restart(r *run, h *host) {
	r.stop(h, oneOf(r, syscall.SIGTERM, syscall.SIGKILL))
	r.start(h)
}

// retime restarts an agent with longer timings than those of the others.
func retime(r *run, h *host) {
	h.section("cluster")["timing"] = object{"lease": "1400ms", "heartbeat": "3300ms", "election": "3300ms", "leader_lease": "1500ms", "transport": "3300ms"}
	r.stop(h, syscall.SIGTERM)
	r.start(h)
}

func stall(r *run, h *host) {
	r.pause(h, true)
	r.linger(3 * time.Second)
	r.pause(h, false)
}

func powerCut(r *run) {
	hosts := r.where((*host).mortal)
	for _, h := range hosts {
		r.powerOff(h)
	}
	for _, h := range hosts {
		if r.rand.IntN(4) > 0 {
			r.start(h)
		}
	}
}

func flap(r *run, h *host) {
	for range 1 + r.rand.IntN(3) {
		r.cable(h, false)
		r.linger(2 * time.Second)
		r.cable(h, true)
		r.linger(2 * time.Second)
	}
}

// sides returns the links from a minority of the members to the others, or those in the other direction.
func (r *run) sides() (cuts []cut) {
	members := r.where(func(h *host) bool { return h.standing == member })
	few := []*host{r.target(anyHost)}
	for range r.rand.IntN(r.size / 2) {
		few = append(few, r.pick(members))
	}
	outward := r.rand.IntN(2) == 0
	for _, from := range members {
		for _, to := range members {
			if slices.Contains(few, from) == outward && slices.Contains(few, to) != outward {
				cuts = append(cuts, cut{from: from, to: to})
			}
		}
	}
	return cuts
}

func (r *run) sever(links []cut, bothWays bool, only string) {
	var names []string
	for _, c := range links {
		names = append(names, c.from.name+">"+c.to.name)
		r.cuts = append(r.cuts, cut{c.from, c.to, only})
		if bothWays {
			r.cuts = append(r.cuts, cut{c.to, c.from, only})
		}
	}
	r.note("cut %v, both ways: %t %s", names, bothWays, only)
	r.program()
}

func loseFront(r *run, h *host) {
	r.note("%s loses the clients' network, and keeps its carrier", h)
	h.frontLost = true
	r.program()
}

func (r *run) mendNetwork() {
	if len(r.cuts) > 0 || r.some(func(h *host) bool { return h.frontLost }) {
		r.note("mend the switch")
		r.cuts = nil
		for _, h := range r.hosts {
			h.frontLost = false
		}
		r.program()
	}
	for _, h := range r.where(func(h *host) bool { return h.unplugged }) {
		r.cable(h, true)
	}
}

func hasProgram(h *host) bool { return h.programUp }

func programsDie(r *run) {
	for _, h := range r.where(hasProgram) {
		r.killProgram(h)
	}
}

func narrowAllow(r *run, h *host) { r.bar(h, true) }

func (r *run) bar(h *host, barred bool) {
	r.note("vip.allow of %s lacks the group: %t", h, barred)
	h.barred, h.section("vip")["allow"] = barred, allowed
	if barred {
		h.section("vip")["allow"] = allowed[1:]
	}
	if h.running() {
		r.stop(h, syscall.SIGTERM)
		r.start(h)
	}
}

// repair undoes all faults, as an operator would.
func (r *run) repair() {
	defer r.repairFollowers()()
	r.mendNetwork()
	members := r.where(func(h *host) bool { return h.standing != retired })
	for _, h := range members {
		if h.paused {
			r.pause(h, false)
		}
		if h.ns != "" && !h.witness && !h.programUp {
			r.reviveProgram(h)
		}
		if h.failsGroup {
			r.failGroup(h, false)
		}
		if h.barred {
			r.bar(h, false)
		}
		for _, t := range r.ties {
			if t.lacks[h] {
				r.setLacks(t, h, false)
			}
		}
		if !h.running() {
			r.start(h)
		}
	}
	for _, h := range members {
		h.standing, h.spare = member, false
	}
	for _, h := range members {
		if h.drained != no {
			r.insist("undrain", h.name)
			h.drained = no
		}
	}
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}
