package random

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const (
	// patience is how long the cluster may take to reach a state.
	patience = 75 * time.Second
	// grace is how long status may be wrong. It covers the periods of grace in the manual, and a busy machine.
	grace = 30 * time.Second
	// minViews is the number of views in a row that it takes to break a rule, however long each takes.
	minViews = 8
)

// A rule describes the stable state after a step.
type rule struct {
	name  string
	limit time.Duration
	check func(*run, *view) error
}

// graveRules apply to every cluster, and their findings are grave.
var graveRules = []rule{
	{"one owner", grace, oneOwner},
	{"one owner for each group", patience, oneOwnerEach},
	{"no barred director serves", grace, barsHold},
	{"no write is lost", patience, noLostWrite},
}

// rules apply to every cluster. Features add their own.
var rules = []rule{
	{"clients are served whenever they could be", patience, served},
	{"nothing is left on the wrong host", patience, nothingLeft},
	{"status --check passes only if all is well", grace, checkIsStrict},
	{"the first line says whether clients get nothing", grace, firstLineIsTrue},
	{"each group's state is what its client gets", grace, statesAreTrue},
	{"status --check passes on a healthy cluster", patience, checkPasses},
	{"each group of a healthy cluster is served", patience, allServed},
	{"an intact cluster has all its members", patience, allMembers},
}

func oneOwner(r *run, v *view) error {
	if len(v.owners) > 1 && !r.contactLost() {
		return fmt.Errorf("%v accept packets", v.owners)
	}
	return nil
}

func oneOwnerEach(r *run, v *view) error {
	for vip, owners := range v.ownersOf {
		if len(owners) > 1 && !r.contactLost() {
			return fmt.Errorf("%v accept packets for %s", owners, vip)
		}
	}
	return nil
}

func served(r *run, v *view) error {
	if r.mustServe() && v.answer == "" {
		return fmt.Errorf("the client gets nothing; owners: %v, able: %v", v.owners, r.where(r.able))
	}
	return nil
}

// errUnread breaks the rule that no write is lost, but proves no loss.
var errUnread = errors.New("the table cannot be read")

func noLostWrite(r *run, v *view) error {
	for _, h := range v.owners {
		until := time.Now()
		if v.outdated(h) {
			until = h.lentAt
		}
		if err := r.writer.compare(h.vips(), until); err != nil && h.standing != stranger {
			return fmt.Errorf("the owner %s %w", h, err)
		}
	}
	if !r.intact() {
		return nil
	}
	for _, h := range r.where((*host).answers) {
		table, err := h.get("/v1/table?stale=true")
		if err != nil {
			return fmt.Errorf("%w on %s: %w", errUnread, h, err)
		}
		if err := r.writer.compareTable(table); err != nil {
			return fmt.Errorf("the table on %s: %w", h, err)
		}
	}
	return nil
}

func nothingLeft(r *run, v *view) error {
	for _, h := range r.hosts {
		// The probe cannot tell whether a host without the clients' network is an owner.
		if slices.Contains(v.owners, h) || h.unplugged || h.frontLost || !h.answers() && h.standing != retired {
			continue
		}
		if left := slices.DeleteFunc(h.vips(), func(a string) bool { return a == foreignVIP }); len(left) > 0 {
			return fmt.Errorf("%s has %v; owners: %v", h, left, v.owners)
		}
	}
	return nil
}

func checkIsStrict(r *run, v *view) error {
	var reason string
	switch {
	case r.contactLost() && !r.deaf && r.some(func(h *host) bool { return h.drained != no }):
		return nil // a half cannot tell whether its drained peer is off or serves
	case len(v.dark) > 0:
		reason = fmt.Sprintf("the client gets nothing from %v", v.dark)
	case len(v.owners) > 1:
		reason = fmt.Sprintf("the owners are %v", v.owners)
	default:
		reason = r.lack(v.owner())
	}
	for h, verdict := range v.verdicts {
		if reason != "" && verdict.passes {
			return fmt.Errorf("%s, but it passes on %s: %s", reason, h, verdict.text)
		}
	}
	return nil
}

func firstLineIsTrue(r *run, v *view) error {
	if !r.connected() {
		return nil // a node may not know
	}
	for h, verdict := range v.verdicts {
		switch {
		case verdict.silent:
			return fmt.Errorf("%s does not answer: %s", h, verdict.text)
		case len(v.dark) > 0 && !verdict.outage:
			return fmt.Errorf("the client gets nothing from %v, but %s reports no outage: %s", v.dark, h, verdict.text)
		case len(v.dark) == 0 && verdict.outage && !v.partial && !r.unowned && r.mustServe() && r.quorate(h):
			return fmt.Errorf("the client is served, but %s reports an outage: %s", h, verdict.text)
		}
	}
	return nil
}

func checkPasses(r *run, v *view) error {
	for h, verdict := range v.verdicts {
		if r.mustPass() && !verdict.passes && !v.outdated(h) {
			return fmt.Errorf("it fails on %s: %s", h, verdict.text)
		}
	}
	return nil
}

func allMembers(r *run, v *view) error {
	if !r.intact() {
		return nil
	}
	members := r.where((*host).answers)
	for asked, verdict := range v.verdicts {
		voters := 0
		for _, h := range members {
			n, listed := verdict.node(h)
			switch {
			case !listed:
				return fmt.Errorf("%s does not list %s: %s", asked, h, verdict.text)
			case h.drained != perhaps && n.Drained != (h.drained == yes):
				return fmt.Errorf("%s says that %s is drained: %t", asked, h, n.Drained)
			case r.able(h) && h.drained == no && !n.Eligible:
				return fmt.Errorf("%s says that %s is not eligible: %s", asked, h, verdict.text)
			case n.Voter:
				voters++
			}
		}
		if len(verdict.Nodes) != len(members) || voters != min(5, len(members)) {
			return fmt.Errorf("%s lists %d nodes and %d voters, for the members %v", asked, len(verdict.Nodes), voters, members)
		}
	}
	return nil
}

// judge ends a step. It returns when all rules have held for a while.
func (r *run) judge() { r.judgeFor(r.hold) }

// judgeFor waits until all rules, also the extra ones, have held for the given time without a move, and then in a view
// with the real commands. The time keeps a passing fault from standing in for a lasting one.
func (r *run) judgeFor(hold time.Duration, extra ...rule) {
	r.sleep(time.Second) // for writes while the cluster reacts
	r.writer.use(nil)
	all := slices.Concat(graveRules, rules, extra)
	for _, f := range r.features {
		if f.check != nil {
			all = append(all, rule{"the feature " + f.name + " works", patience, f.check})
		}
	}
	broken := newBreaches(all)
	began, calmSince := r.watch.read(), time.Now()
	before, moves, printed := map[string]int{}, map[string]int{}, false
	for _, vip := range r.watched {
		before[vip] = len(r.history(vip))
	}
	var latest error
	for views := 1; ; views++ {
		ask := (*host).verdict
		if printed = printed || time.Since(calmSince) >= hold; printed {
			ask = (*host).printedVerdict
		}
		v, good := r.look(ask), true
		if r.watch.read()-began > primaryWait {
			r.overrule(v)
		}
		r.checkSafety()
		for i, rule := range all {
			err := rule.check(r, v)
			if err != nil {
				good, latest = false, fmt.Errorf("%s: %w", rule.name, err)
			}
			broken.see(i, err, r.watch.read())
		}
		for _, vip := range r.watched {
			if history := r.history(vip); r.watch.stopped() || r.contactLost() {
				before[vip], moves[vip] = len(history), 0
			} else if since := history[before[vip]:]; len(since) > moves[vip] {
				moves[vip], good, latest = len(since), false, fmt.Errorf("the owners of %s were %v", vip, since)
				// Each director may try, and a failback may follow.
				if len(since) > 2*len(r.where((*host).director))+3 {
					broken.find("the VIPs move without end: %v", latest)
				}
			}
		}
		if !good && views >= 3*minViews && r.watch.read()-began > 2*patience+hold {
			broken.find("no stable state within %s; the last objection: %v", 2*patience, latest)
		}
		switch {
		case broken.grave != "":
			r.failGravely("%s", broken.grave)
		case broken.other != "":
			// A grave rule with a longer limit must not be cut short by a finding that fails nothing.
			if !r.lenient || !broken.suspect() {
				r.fail("%s", broken.other)
			}
		case good && printed && time.Since(calmSince) >= hold:
			r.note("judged: owners %v %v, dark %v", v.owners, v.ownersOf, v.dark)
			if !r.short && !r.intact() { // each request waits for the silent members
				r.checkHistory(false)
			}
			r.settle(v)
			return
		case !good:
			calmSince = time.Now()
		}
		time.Sleep(500 * time.Millisecond)
	}
}

// settle notes what follows from a stable state, and lets the writer go on.
func (r *run) settle(v *view) {
	r.steps++
	r.owner = v.owner()
	if !r.contactLost() && !r.some(func(h *host) bool { return h.standing == joining }) {
		r.excuse(false)
	}
	for _, h := range r.hosts {
		h.settled = h.settled || r.intact()
	}
	for _, f := range r.features {
		if f.settle != nil {
			f.settle(r)
		}
	}
	r.calm = r.intact()
	r.promised = v.checkPassed() && r.checkPromises()
	if !r.frozen {
		r.writer.use(r.where((*host).answers))
	}
}

// checkSafety fails for what must not happen even once. Every wait calls it.
func (r *run) checkSafety() {
	r.publish()
	r.checkGrave()
	r.checkOverlaps()
	// The stopwatch may never reach a limit, and the agents add to the load.
	if time.Since(r.began)-r.watch.read() > r.maxStalls {
		r.checkLogs()
		if r.short || r.until.IsZero() { // make test-all must not pass without its clusters
			r.t.Fatalf("no verdict on %s: the machine has stalled for %s", r, r.maxStalls)
		}
		testenv.Skip(r.t, "the machine is too busy to judge a cluster")
	}
}

// checkGrave is the part of checkSafety whose findings are grave.
func (r *run) checkGrave() {
	r.checkBars()
	for _, p := range r.probes {
		if proof := p.Proof(); proof != "" {
			r.failGravely("two owners: %s", proof)
		}
		p.Forget() // the record would grow for hours
	}
	for _, h := range r.hosts {
		if h.running() && h.agent.Ended() && (h.standing == member || h.standing == joining) {
			r.failGravely("the agent of %s has exited with status %d", h, h.agent.ProcessState.ExitCode())
		}
	}
}

var crash = regexp.MustCompile(`(?m)^(panic|fatal error): .*|http: panic.*|DATA RACE|replicated state differs`)

func (r *run) checkLogs() {
	logs, err := filepath.Glob(filepath.Join(r.dir, "*", "*.log"))
	r.must(err)
	for _, log := range logs {
		text, err := os.ReadFile(log)
		r.must(err)
		if found := crash.Find(text); found != nil {
			r.failGravely("%s says: %s", log, found)
		}
	}
}

// await waits for a condition of a procedure.
func (r *run) await(what string, pause time.Duration, done func() bool) {
	for began, tries := r.watch.read(), 0; !done(); tries++ {
		r.checkSafety()
		if tries >= minViews && r.watch.read()-began > patience {
			r.fail("not within %s: %s", patience, what)
		}
		time.Sleep(pause)
	}
}
