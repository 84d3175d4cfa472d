package e2e_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestOracleDrawn plays the same events to keepalived and to the import of a generated file, and compares the owners and the
// notify scripts. They may differ only in a way that the notes of that file name, with a remedy.
func TestOracleDrawn(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	// A pair whose weighted script moves the VIP, a sync group with faults everywhere, and three hosts that find themselves
	// in unicast_peer and lose their majority.
	compareDrawn(t, 4, 72, 60, 73)
}

// TestOracleDrawnMany does so for IPVS_HA_FILES files, whose seeds begin at IPVS_HA_SEED.
func TestOracleDrawnMany(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	alongside(t)
	compareDrawn(t, 8, oracleSeeds(t, 30)...)
}

func compareDrawn(t *testing.T, events int, seeds ...uint64) {
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			alongside(t)
			r := rand.New(rand.NewPCG(seed, 0))
			o := newDrawnOracle(t, drawFile(r))
			o.start()
			for range events {
				o.play(o.drawEvent(r, o.world, o.favourite()))
			}
		})
	}
}

// A knownDifference has the pattern of the note that names it and its remedy.
type knownDifference struct{ kind, note string }

var (
	firstOwner     = knownDifference{"the first owner", `first owner.* ipvs-ha transfer`}
	noMajority     = knownDifference{"no majority", `majority.* ipvs-ha recover`}
	briefOwner     = knownDifference{"a brief owner as the majority goes or returns", `serve for a moment.* undo active`}
	sizeOfWeight   = knownDifference{"the size of a weight", `outweighs.* delete the entry`}
	weightPreempts = knownDifference{"a weight moves in spite of nopreempt", `with nopreempt.* delete the entry`}
	noFailback     = knownDifference{"no failback", `move back.* failback`}
	failbackBarred = knownDifference{"no failback while a check fails", `no failback.* check fails.* ipvs-ha transfer`}
	movesTogether  = knownDifference{"instances move together", `move together.* docs/groups.md`}
	fixedPriority  = knownDifference{"the priority in the arguments", `last argument.* ipvs-ha status`}
	backupAtStart  = knownDifference{"BACKUP before FAULT at a start", `BACKUP may come before FAULT.* any state`}
	passingState   = knownDifference{"a state in passing", `is skipped.* any state`}
)

const nobody = -1

// A drawnOracle follows both sides through the events. It knows their rules only to see when they have come to rest.
type drawnOracle struct {
	*oracle
	*drawnFile
	world []hostWorld
	last  [][2]unitView // for each unit, with keepalived and with the agents
	seen  map[knownDifference]bool

	notes            string // of lb1, one on each line
	groups, failback bool   // the import has written them
}

// A unitView is a unit on one side.
type unitView struct {
	owner   int
	states  []string   // of each host, by keepalived's names
	scripts [][]string // the arguments of those that each host has run since the last event
}

func newDrawnOracle(t *testing.T, f *drawnFile) *drawnOracle {
	var files []string
	for i := range f.hosts {
		files = append(files, f.text(i))
	}
	t.Logf("%d hosts; lb1 has: %s", f.hosts, strings.ReplaceAll(files[0], "\n", "; "))
	o := &drawnOracle{oracle: newOracleOf(t, files), drawnFile: f, world: make([]hostWorld, f.hosts), seen: map[knownDifference]bool{}}
	for _, h := range o.all() {
		h.socket = h.path("/run/ipvs-ha/api.sock")
		h.write("/run/say", "#!/bin/sh\nIFS=,; echo \"$*\" >>/run/said\n")
		for _, tracker := range f.trackers {
			h.sh(tracker.prepare())
		}
	}
	return o
}

// differs requires the note for a difference that has occurred.
func (o *drawnOracle) differs(d knownDifference) {
	if o.seen[d] {
		return
	}
	o.seen[d] = true
	if regexp.MustCompile(d.note).MatchString(o.notes) {
		o.t.Log("noted difference: " + d.kind)
	} else {
		o.t.Errorf("difference without a note and a remedy: %s; want %q", d.kind, d.note)
	}
}

// start does what the notes ask for, and returns when both sides have the same owners.
func (o *drawnOracle) start() {
	first := o.agents.hosts[0]
	const readNotes = `"$IPVS_HA_BIN" import keepalived -o json /run/keepalived.conf >/dev/null`
	for _, h := range o.agents.hosts {
		// If this machine has a file of its own, the import would take the drawn one for another host's.
		h.sh("[ ! -e /etc/keepalived/keepalived.conf ] || mount --bind /run/keepalived.conf /etc/keepalived/keepalived.conf")
		h.startAgent()
	}
	for _, h := range o.keepalived.hosts {
		h.startKeepalived()
	}
	table := first.read("/run/table.yaml")
	o.notes, o.groups = first.sh(readNotes), strings.Contains(table, "groups:")
	o.failback = strings.Contains(table+first.read("/run/config.yaml"), "failback:")
	for _, h := range o.agents.hosts {
		if m := preferCommand.FindStringSubmatch(h.notes); m != nil {
			o.agents.command("prefer " + h.name + " " + m[1])
		}
	}
	o.agents.await("eligible directors", o.noticed)
	o.agents.command("apply --yes -f /run/table.yaml")
	o.last = o.rest(time.Second)
	for n, u := range o.units {
		if o.priority(u, o.last[n][1].owner) != topPriority && !o.stalled() {
			o.differs(firstOwner)
		}
	}
	o.realign()
}

// favourite returns the likely owner. It ignores the real one, so that a seed always has the same events.
func (o *drawnOracle) favourite() int {
	return slices.MinFunc(presentIn(o.world), func(a, b int) int { return o.rankOf(o.units[0], a).failures - o.rankOf(o.units[0], b).failures })
}

func (o *drawnOracle) rankOf(u drawnUnit, host int) vrrpRank { return o.rank(u, host, o.world[host]) }

// imported returns the unit with the trackers that count for it on the agents.
func (o *drawnOracle) imported(u drawnUnit) drawnUnit {
	if !o.groups {
		u.trackers = []int{0, 1}[:len(o.trackers)]
	}
	return u
}

// play changes a host on both sides, and compares what follows.
func (o *drawnOracle) play(host int, next hostWorld) {
	was := o.world[host]
	o.world[host] = next
	o.t.Logf("lb%d: %v becomes %v", host+1, was, next)
	for _, h := range o.all() {
		h.write("/run/said", "")
		h.write("/run/log", "")
	}
	switch {
	case next.absence == hostStopped:
		for _, h := range o.both(host) {
			h.stop()
		}
	case next.absence == hostLost:
		o.lose(host)
	case next.absence == hostUnplugged:
		o.on(host, "ip link set eth0 down")
	case was.absence == hostStopped:
		o.startOn(host)
	case was.absence == hostLost:
		o.boot(host)
	case was.absence == hostUnplugged:
		o.on(host, "ip link set eth0 up")
	}
	for n, t := range o.trackers {
		if next.failing[n] != was.failing[n] {
			o.on(host, t.set(next.failing[n]))
		}
	}
	now := o.rest(4 * time.Second) // a fault counts for 3 s after its end
	for n, u := range o.units {
		if o.stalled() {
			o.t.Log("the machine has stalled an agent, so only the scripts of the new states were required")
			break
		}
		o.compareOwners(u, o.last[n], now[n])
		for i := range o.hosts {
			o.compareScripts(u, i, o.last[n], now[n])
		}
	}
	o.last = now
	o.realign()
}

// stalled reports whether an agent has lost its lease since the last event because it did not run. That is an event
// which keepalived did not get.
func (o *drawnOracle) stalled() bool {
	// A host that is present misses the answers of a majority only if a voter has stalled.
	unanswered := func(i int) bool {
		return strings.Contains(o.agents.hosts[i].read("/run/log"), `event=standby cause="lease not renewed`)
	}
	if o.hasMajority() && slices.ContainsFunc(presentIn(o.world), unanswered) {
		return true
	}
	return slices.ContainsFunc(o.agents.hosts, func(h *oracleHost) bool {
		return strings.Contains(h.read("/run/log"), "did not request the lease in time")
	})
}

func (o *drawnOracle) unknown(format string, args ...any) {
	o.keepalived.logs()
	o.agents.logs()
	o.t.Errorf("unknown difference: "+format, args...)
}

// realign transfers the units to keepalived's owners where they would stay, so that the next event starts from the same state.
func (o *drawnOracle) realign() {
	for n, u := range o.units {
		want, got := o.last[n][0].owner, o.last[n][1].owner
		follows := n > 0 && !o.groups
		if want == got || want == nobody || got == nobody || follows || o.failback || o.rankOf(o.imported(u), want).failures > 0 {
			continue
		}
		h := o.agents.hosts[want]
		command := `"$IPVS_HA_BIN" transfer ` + h.name
		if o.groups {
			command += " --group " + strings.ToLower(u.instances[0].name)
		}
		for _, each := range o.agents.hosts { // or rest would take earlier scripts for those of the transfer
			each.write("/run/said", "")
		}
		o.agents.await("transfer", func() error { _, err := h.try(command); return err })
		o.last = o.rest(time.Second)
	}
}

// rest waits until neither side has anything left to do, and nothing has changed for that long.
func (o *drawnOracle) rest(quiet time.Duration) (views [][2]unitView) {
	var former string
	var since time.Time
	o.agents.awaitWithin(2*patience, "rest", func() (err error) { // repeated failbacks wait longer and longer
		views = nil
		for n, u := range o.units {
			want, unsettled := o.view(0, n, u, o.keepalivedRests)
			got, unsettledToo := o.view(1, n, o.imported(u), o.agentsRest)
			views, err = append(views, [2]unitView{want, got}), errors.Join(err, unsettled, unsettledToo)
		}
		if err == nil {
			err = o.noticed()
		}
		if now := fmt.Sprint(views); err != nil || now != former {
			former, since = now, time.Now()
		}
		return unless(err == nil && time.Since(since) >= quiet, "%v\nkeepalived and ipvs-ha: %v", err, views)
	})
	return views
}

// noticed returns an error until each agent has the present results of its checks, and is eligible if they pass.
func (o *drawnOracle) noticed() error {
	if !o.hasMajority() {
		return nil
	}
	present := presentIn(o.world)
	status, err := o.agents.hosts[present[0]].status()
	if err != nil {
		return err
	}
	for _, i := range present {
		name, w := o.agents.hosts[i].name, o.world[i]
		at := slices.IndexFunc(status.Nodes, func(n api.NodeStatus) bool { return n.Name == name })
		if at < 0 || w == (hostWorld{}) && !status.Nodes[at].Eligible {
			return fmt.Errorf("%s is not eligible", name)
		}
		for _, entry := range status.Nodes[at].Track {
			n := slices.IndexFunc(o.trackers, func(t drawnTracker) bool { return strings.Contains(entry.Name, t.name) })
			if entry.State == api.TrackedUnknown || n >= 0 && w.failing[n] != (entry.State == api.TrackedFailing) {
				return fmt.Errorf("%s has %+v", name, entry)
			}
		}
	}
	return nil
}

func (o *drawnOracle) hasMajority() bool { return o.hosts == 2 || 2*len(presentIn(o.world)) > o.hosts }

func (o *drawnOracle) keepalivedRests(u drawnUnit, owner int) bool {
	able := slices.DeleteFunc(presentIn(o.world), func(i int) bool { return o.rankOf(u, i).fault })
	if !slices.Contains(able, owner) {
		return owner == nobody && len(able) == 0
	}
	return o.preemption == "nopreempt" || !slices.ContainsFunc(able, func(i int) bool { return o.rankOf(u, i).priority > o.rankOf(u, owner).priority })
}

func (o *drawnOracle) agentsRest(u drawnUnit, owner int) bool {
	able := slices.DeleteFunc(presentIn(o.world), func(i int) bool { return o.barred(u, i) })
	if !o.hasMajority() || len(able) == 0 {
		return owner == nobody
	}
	return slices.Contains(able, owner) && !slices.ContainsFunc(able, func(i int) bool {
		failures := o.rankOf(u, i).failures
		return failures < o.rankOf(u, owner).failures || o.failback && failures == 0 && o.priority(u, i) > o.priority(u, owner)
	})
}

// barred reports whether keepalived would have a fault on a host in each unit that moves with u.
func (o *drawnOracle) barred(u drawnUnit, host int) bool {
	if o.groups {
		return o.rankOf(u, host).fault
	}
	return !slices.ContainsFunc(o.units, func(other drawnUnit) bool { return !o.rankOf(other, host).fault })
}

// view looks at unit n on a side. It returns an error until the owner rests, and each host has run the scripts of its new state.
func (o *drawnOracle) view(side, n int, u drawnUnit, rests func(drawnUnit, int) bool) (v unitView, err error) {
	s := o.sides()[side]
	v.owner = nobody
	for _, i := range presentIn(o.world) {
		has := s.hosts[i].has(u.instances[0].vip())
		if has && v.owner != nobody || has != s.hosts[i].has(u.instances[len(u.instances)-1].vip()) {
			return v, fmt.Errorf("%s has the VIPs on several hosts", s.program)
		}
		if has {
			v.owner = i
		}
	}
	err = unless(rests(u, v.owner), "%s has not reached its owner", s.program)
	for i, h := range s.hosts {
		state, said := o.state(u, i, v.owner), u.said(h)
		v.states, v.scripts = append(v.states, state), append(v.scripts, said)
		if s == o.agents { // their scripts run in turn, so those of an earlier visit to the state are not the last
			said = said[max(0, len(said)-u.scriptsFor(state)):]
		}
		changed := o.last == nil || o.last[n][side].states[i] != state
		if changed && len(tellingOf(state, said)) < u.scriptsFor(state) {
			err = errors.Join(err, fmt.Errorf("%s on %s has not run the scripts for %s, but %q", s.program, h.name, state, said))
		}
	}
	return v, err
}

func (o *drawnOracle) state(u drawnUnit, host, owner int) string {
	switch absence := o.world[host].absence; {
	case absence == hostLost:
		return absence
	case absence == hostStopped:
		return "STOP"
	case host == owner:
		return "MASTER"
	case o.rankOf(u, host).fault:
		return "FAULT"
	}
	return "BACKUP"
}

// said returns the arguments of the unit's scripts that have run on h.
func (u drawnUnit) said(h *oracleHost) []string {
	return slices.DeleteFunc(strings.Split(h.read("/run/said"), "\n"), func(line string) bool {
		return !slices.ContainsFunc(u.speakers(), func(s drawnSpeaker) bool { return strings.HasPrefix(line, s.name+",") })
	})
}

func (u drawnUnit) scriptsFor(state string) (count int) {
	for _, s := range u.speakers() {
		for _, keyword := range s.notifies {
			if keyword == "notify" && state != hostLost || keyword == "notify_"+strings.ToLower(state) {
				count++
			}
		}
	}
	return count
}

// tellingOf returns the scripts that ran for a state.
func tellingOf(state string, scripts []string) []string {
	return slices.DeleteFunc(slices.Clone(scripts), func(line string) bool { return !strings.Contains(strings.ToUpper(line), state) })
}

func (o *drawnOracle) compareOwners(u drawnUnit, before, now [2]unitView) {
	want, got := now[0].owner, now[1].owner
	switch {
	case want == got:
		return
	case got == nobody && !o.hasMajority():
		o.differs(noMajority)
		return
	case want == nobody && o.groups, got == nobody:
		o.unknown("only one side serves %s", u.instances[0].name)
		return
	case want == nobody:
		o.differs(movesTogether)
		return
	}
	theirs, ours := o.rankOf(u, want), o.rankOf(u, got)
	stayed := func(side int) bool { return before[side].owner == now[side].owner }
	switch {
	case o.rankOf(o.imported(u), want).failures != theirs.failures:
		o.differs(movesTogether)
	case ours.fault:
		o.unknown("lb%d serves %s in spite of a fault", got+1, u.instances[0].name)
	case theirs.failures > ours.failures && o.preemption == "nopreempt" && stayed(0):
		o.differs(weightPreempts)
	case theirs.failures > 0 && o.world[want].failing != o.world[got].failing:
		o.differs(sizeOfWeight)
	case before[0].owner != before[1].owner: // an earlier difference lasts
	case !stayed(0) && theirs.priority < ours.priority: // without preemption, the quicker of two backups wins
	case stayed(1) && o.failback:
		o.differs(failbackBarred)
	case stayed(1):
		o.differs(noFailback)
	default:
		o.unknown("keepalived has %s on lb%d, and ipvs-ha on lb%d", u.instances[0].name, want+1, got+1)
	}
}

// compareScripts compares the scripts of a host, unless another owner explains why they differ.
func (o *drawnOracle) compareScripts(u drawnUnit, host int, before, now [2]unitView) {
	if o.rankOf(o.imported(u), host).fault != o.rankOf(u, host).fault {
		o.differs(movesTogether)
	}
	state := now[0].states[host]
	if state == hostLost || before[0].states[host] != before[1].states[host] || state != now[1].states[host] {
		return
	}
	want, got := now[0].scripts[host], now[1].scripts[host]
	majorityChanged := (before[1].owner == nobody) != (now[1].owner == nobody)
	if majorityChanged && len(tellingOf("MASTER", got)) > len(tellingOf("MASTER", want)) {
		o.differs(briefOwner)
		return
	}
	starts := before[0].states[host] == "STOP" || before[0].states[host] == hostLost
	if early := tellingOf("BACKUP", got); starts && state == "FAULT" && len(early) > len(tellingOf("BACKUP", want)) {
		o.differs(backupAtStart)
		got = got[len(early):]
	}
	left := slices.Clone(want) // keepalived runs them side by side, so they have no order
	for _, line := range got {
		at := slices.Index(left, line)
		if at < 0 {
			const digits = "0123456789"
			at = slices.IndexFunc(left, func(other string) bool { return strings.TrimRight(other, digits) == strings.TrimRight(line, digits) })
			if at < 0 {
				o.unknown("on its way from %s to %s, lb%d ran\nwith keepalived: %q\nwith ipvs-ha:    %q", before[0].states[host], state, host+1, want, got)
				return
			}
			o.differs(fixedPriority)
		}
		left = slices.Delete(left, at, at+1)
	}
	if last := tellingOf(state, got); !slices.Equal(last, got[len(got)-len(last):]) {
		o.unknown("lb%d is %s, but ran the scripts of another state after those: %q", host+1, state, got)
	}
	if len(left) > 0 { // view has seen the scripts of the new state
		o.t.Logf("on lb%d, only keepalived ran %q", host+1, left)
		o.differs(passingState)
	}
}
