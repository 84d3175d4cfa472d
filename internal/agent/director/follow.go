package director

import (
	"context"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/connsync"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/servers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

// Run is the follow loop. It decides the role of this director, and gives the converge loop the newest table and role,
// each time the state of the cluster or of this host may have changed. It is level-triggered: it
// reads the current state and ignores which event woke it.
//
// The loop gets no table until this node has heard from a leader and has applied all
// entries that were committed by then. Before that the node may hold the table of an old
// snapshot, which would roll the running kernel back. Afterwards the table only moves
// forward. A new leader therefore takes the role at once, although it may lack the last
// writes of its predecessor: waiting for them would leave the VIPs without an owner.
func (d *Director) Run(ctx context.Context) error {
	caughtUp := make(chan bool, 1)
	go func() { caughtUp <- d.replica.CatchUp(ctx) }()
	poll := time.NewTimer(quiet.UntilBeat(connsync.PollInterval))
	defer poll.Stop()
	f := follower{Director: d, due: time.NewTimer(0)}
	defer f.due.Stop()
	for waiting := true; waiting; {
		f.listen()
		d.role.Set(f.next)
		select {
		case ok := <-caughtUp: // false when ctx has ended
			if !ok {
				return nil
			}
			waiting = false
		case <-poll.C:
			poll.Reset(quiet.UntilBeat(connsync.PollInterval))
		}
	}
	for tracked := d.tracker.Changed(); ; {
		changed, rounds, owning, verdicts, woken := d.replica.Changed(), d.loop.Changed(), d.path.Changed(), d.servers.Changed(), d.wake.Next()
		started, announced := d.newVIPs.Changed(), d.announcerChanged()
		s := f.update()
		awaitsBackup := !s.leads && f.waits
		if s.leads == s.mayOwn() && !awaitsBackup && (f.group.programmed || len(f.group.groups) == 0) { // nothing waits for the kernel
			rounds = nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-rounds:
		case <-owning:
		case <-started:
		case <-announced:
		case <-verdicts:
		case <-woken:
		case <-tracked: // the cluster would ask for the fitness only at its next renewal
			tracked = d.tracker.Changed()
			d.groupsChanged()
		case <-f.due.C:
		case <-poll.C:
			poll.Reset(quiet.UntilBeat(connsync.PollInterval))
			f.listen()
		}
	}
}

// A follower is the state of the follow loop.
type follower struct {
	*Director
	next   role.Role         // the newest role, which Run publishes
	given  reconcile.Desired // the last value given to the converge loop
	placed placement
	real   realServer // the VIPs for which this director is also a real server
	group  groupState
	holds  bool // this node keeps the lease without a quorum, and is not half of a pair
	alone  bool // this half of a pair serves alone

	stretch stretchWatch

	nameless slot.Set // see rankedName

	waits bool // this director copies no connections, perhaps for lack of a backup daemon

	first *servers.Ruling // see newestRuling

	nudged struct{ given, result ipvs.Table } // the last call of withInternal

	number uint64      // of the first value with the role given; see reconcile.Loop.Set
	dueBy  time.Time   // when the VIPs stop waiting for the sync daemons of that role
	due    *time.Timer // fires at dueBy
}

// update brings the converge loop, the role and the path up to date.
func (f *follower) update() roleState {
	state := f.node.State()
	s := roleState{owner: f.path.Status().MayServe()}
	f.serveLocally(state)
	f.noteIsolation(state.Isolated)
	s.leads = leads(state, f.localState())
	s.stands = state.Stands && eligible(f.eligibility(f.role.Get()).fitness()) && !syncd.Host{}.BackupOnly() // its backup daemon must receive the connections of the winner
	replicated := f.replica.State()
	if d := f.desired(replicated, s.role()); !f.next.CaughtUp || differ(d, f.given) {
		asked := f.loop.Set(d)
		if d.Role != f.given.Role {
			wait := patience(syncd.Host{}.BackupOnly())
			f.number, f.dueBy = asked, time.Now().Add(wait)
			f.due.Reset(wait)
		}
		f.given, f.next.CaughtUp = d, true
		f.group.give(d, asked)
	}
	owned, moved := f.next.Owns, f.place(replicated)
	if moved { // before the role: a fault of an interface that has lost its last VIP would count for all slots
		f.noteIsolation(state.Isolated)
	}
	s.daemons, s.overdue = f.loop.Status().Seen >= f.number, !time.Now().Before(f.dueBy)
	f.next = f.next.In(s.mayOwn(), state.Term, boottime.Now())
	f.next.Owns = f.next.Slots.InUse().With(slot.Default, f.next.Active) // groups wait for no daemon: all directors run both
	f.next.Prepared = s.leads && s.daemons

	// This comes before the role, without which the fence admits nothing. The lease of a group can arrive at any time, and
	// so can an address that another program manages.
	f.connections.StandBy(s.role() == syncd.Standby && f.next.Owns.Groups() == 0 && f.path.TakesVIPs())
	f.role.Set(f.next)
	for id := range (owned ^ f.next.Owns).All() {
		f.owners[id].push()
	}
	if f.noteNamesakes(state) || moved {
		f.offerGroups()
	}
	f.waits = f.connections.Follow(state.Active, s.role())
	if holds := state.Holds && state.Pair.Peer == ""; holds != f.holds {
		f.holds = holds
		f.noteHold()
	}
	f.noteAlone(state)
	if e, ok := f.stretch.look(state, f.role.Lease(slot.Default) > boottime.Now(), boottime.Now()); ok {
		f.events.Add(e)
	}
	f.next.Serves, f.next.Warm = f.announce(state) // after the VIPs, for which a failover waits
	f.role.Set(f.next)
	if f.followsPrimary() {
		f.primacy.Wake()
	}
	return s
}

// listen checks whether the kernel knows the connections.
func (f *follower) listen() { f.next.Synced = f.connections.Poll() }

// noteHold adds an event when this node starts or stops holding the lease without a quorum.
func (f *follower) noteHold() {
	if f.holds {
		f.events.Add(api.Event{Kind: events.Holding, Cause: "the other director is unreachable; this node holds the lease without a quorum (on_quorum_loss: hold)"})
	} else {
		f.events.Add(api.Event{Kind: events.Quorum, Cause: "this node no longer holds the lease without a quorum"})
	}
}

// differ reports whether the loop must be told that d replaces given. The table can change without its revision
// (see fsm.State.Effective), and the loop reports which revision it has applied even if the table is the same. The
// check is cheap: no service is compared.
func differ(d, given reconcile.Desired) bool {
	sameTables := d.Table.Same(given.Table) && d.Written.Same(given.Written)
	return !sameTables || d.Revision != given.Revision || d.Role != given.Role
}

// localState returns what leads must know about this director.
func (f *follower) localState() localState {
	fitness := f.eligibility(f.role.Get()).fitness()
	return localState{
		barred:       fitness.Barred,
		eligible:     eligible(fitness),
		caughtUp:     f.next.CaughtUp,
		hasLease:     f.role.Lease(slot.Default) != 0,
		kernelActive: f.given.Role == syncd.Active,
		ownsVIPs:     f.next.Active,
	}
}

// desired returns the state that this director's kernel must have in role.
func (f *follower) desired(newest fsm.State, role syncd.Role) reconcile.Desired {
	r := f.newestRuling(newest)
	state := r.State
	return reconcile.Desired{
		Table:     f.withInternal(r.Table),
		Written:   state.Effective().Merged(),
		Revision:  state.Revision(),
		Role:      role,
		Interface: syncd.Interface(state.Table(), f.cfg.Sync.Interface),
		Cluster:   f.cfg.Cluster.Name,
	}
}

// withInternal returns t with the services that this director needs for itself. Equal tables must be the same object.
func (f *follower) withInternal(t ipvs.Table) ipvs.Table {
	if with := f.real.withService(t); !t.Nudged() {
		return with
	} else if !with.Same(f.nudged.given) {
		f.nudged.given, f.nudged.result = with, with.WithNudgeService()
	}
	return f.nudged.result
}

// newestRuling returns the table for the kernel, and the state from which it comes. The checker makes it, but starts only
// when this loop has given the first one.
func (f *follower) newestRuling(newest fsm.State) *servers.Ruling {
	if r := f.servers.Ruling(); r != nil {
		f.first = nil
		return r
	}

	if f.first == nil {
		f.first = &servers.Ruling{State: newest, Table: newest.Effective().Table()}
	}
	return f.first
}
