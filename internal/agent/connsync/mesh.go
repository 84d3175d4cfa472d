package connsync

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

const (
	// meshPoll is the time between two looks at the links and at the next comparison, while the table has groups.
	meshPoll = 250 * time.Millisecond
	// A comparison of translations alone has the same least pause and longest duration as a whole one.
	minRenewal, maxRenewal = 2 * time.Second, 5 * time.Minute
)

// A mesh keeps the connections of groups, which every director may carry. It compares with one other director after
// the other, and removes nothing.
type mesh struct {
	follower *conns.Follower

	// These are times since boot, and belong to the goroutine that calls Follow and Warm.
	touched   time.Duration // the last call of Warm
	received  time.Duration // the last call that found a backup daemon, or needed none
	whole     time.Duration // when the table last had no groups, and this kernel lacked no connection
	inherited time.Duration // the value of cold at which the groups appeared in such a kernel

	cold   atomic.Int64             // when the director was last out of touch, since boot; Warm writes it
	warmth atomic.Pointer[warmth]   // without its map; mergeConnections writes it
	proven [slot.Count]atomic.Int64 // when this kernel last had all connections of a slot; mergeConnections writes it
	lost   atomic.Bool              // sync messages, since the last comparison began

	compared [slot.Count]atomic.Int64 // like proven, but this host's own lease does not count
	failed   atomic.Uint64            // the slot.Set whose last comparison gave no proof; mergeConnections writes it
	urged    atomic.Uint64            // the slot.Set that a planned move waits for
	wake     notify.Ping              // follows a change of urged
}

// Warm reports whether this kernel knows the connections of the groups, and otherwise what it waits for. A director that
// is out of touch with the leader, or whose agent did not run for maxGap, may have missed some, and starts over. Only the
// goroutine that calls Poll may call Warm, at least every PollInterval while the table has groups.
func (s *Sync) Warm(inTouch bool) (warm bool, waits string) {
	if s.table == nil {
		return true, ""
	}
	table := s.replica.Merged()
	t := touch{leader: inTouch, anycast: len(table.Anycast()) > 0, needed: s.Needed(table), daemon: s.backup() != (ipvs.Daemon{})}
	t.owners = !inTouch && s.hearsOwners()
	warm, waits = s.mesh.warm(boottime.Now(), t)
	if err := s.translations.Refusal(s.replica.State().Slots().InUse().Groups()); err != nil {
		return false, err.Error()
	}
	return warm, waits
}

// A touch is what decides whether a director misses connections at the moment.
type touch struct {
	leader, owners bool // are heard
	anycast        bool // the table has such groups
	needed         bool // it has connections to sync
	daemon         bool // the backup daemon runs
}

// warm implements Warm.
func (m *mesh) warm(now time.Duration, t touch) (warm bool, waits string) {
	if t.daemon || !t.needed {
		m.received = now
	}
	inTouch := t.leader
	if !t.anycast { // groups with one owner need no leader, and neither do their records
		inTouch = !t.needed || now-max(m.received, m.whole) <= maxGap && (t.leader || t.owners)
	}
	if !inTouch || now-m.touched > maxGap {
		m.cold.Store(int64(now))
		// The first groups get the owners that they prefer, and not those that finish a needless comparison first.
		if inTouch && (!t.needed || now-m.whole <= maxGap) {
			m.inherited = now
		}
	}
	m.touched = now
	if !t.anycast && int64(m.inherited) == m.cold.Load() {
		return true, ""
	}
	if w := m.warmth.Load(); w != nil && int64(w.began) == m.cold.Load() {
		return w.eligible, w.waits
	}
	return false, "connection sync is starting"
}

// hearsOwners reports whether each group with one owner is here, or with a director whose records arrive.
func (s *Sync) hearsOwners() bool {
	o, senders := s.owners(s.node.State()), s.receiver.Senders()
	for id := range o.others {
		if !senders[id].Works {
			return false
		}
	}
	return o.unknown == 0
}

// mergeConnections is the loop of the mesh.
func (s *Sync) mergeConnections(ctx context.Context) error {
	m := &s.mesh
	var w warmth
	var last string // the partner of the last comparison
	var translated translated
	var former []partner
	for {
		changed, table := s.replica.Changed(), s.replica.Merged()
		var poll <-chan time.Time
		if len(table.Groups()) > 0 {
			if cold := time.Duration(m.cold.Load()); cold != w.began {
				w = warmth{began: cold}
			}
			var partners []partner
			now, was := boottime.Now(), w.eligible
			if synchronises(table) {
				partners = s.partners(len(table.Anycast()) > 0)
			}
			if !slices.EqualFunc(former, partners, func(a, b partner) bool { return a.id == b.id && a.owns == b.owns }) {
				s.signs.noteChange(time.Now())
			}
			former = partners
			untranslated, missed, lost := s.translations.Unproven(w.began), s.translations.Due(), m.lost.Load()
			for i, p := range partners {
				partners[i].untranslated = p.owns&untranslated != 0
				lost = lost || p.owns&missed != 0 // until its turn has come
			}
			m.prove(s.leases(), now)
			next := w.step(now, partners)
			m.warmth.Store(&warmth{record: w.record, began: w.began, waits: w.waits})
			due := m.follower.Due(lost)
			if was && due {
				next = after(partners, last)
			}
			if was { // a director that is not warm yet compares anyway
				if owner := m.takeUrged(partners); owner != "" {
					next, due = owner, true
				}
			}
			if daemon := s.backup(); next != "" && daemon != (ipvs.Daemon{}) && (due || !w.failing) {
				m.lost.Store(false)
				owned := s.owners(s.node.State()).others[next]
				status := m.follower.Round(ctx, conns.Target{Active: next, Daemon: daemon})
				owned &= s.owners(s.node.State()).others[next]
				last = next
				translated.note(owned, boottime.Now())
				proven := status.Failure == nil && status.Proven >= now
				m.note(owned, proven)
				if proven {
					m.prove(owned, now)
					for id := range owned.All() {
						m.compared[id].Store(int64(now))
					}
					w.covered |= owned
				}
				if !w.eligible {
					if w.note(next, proven, status.Failure != nil); proven {
						continue
					}
				}
			}
			if w.eligible && table.UsesSNAT() {
				s.renewTranslations(ctx, partners, &translated)
			}
			if w.eligible && !synchronises(table) && len(table.Anycast()) == 0 { // nothing to compare until the table changes
				poll = time.After(quiet.UntilBeat(PollInterval))
			} else {
				changed, poll = nil, time.After(quiet.UntilBeat(meshPoll))
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-m.wake:
		case <-poll:
		}
	}
}

// translated says when the translations of each slot were last compared, since boot.
type translated [slot.Count]time.Duration

func (t *translated) note(slots slot.Set, now time.Duration) {
	for id := range slots.All() {
		t[id] = now
	}
}

// before reports whether one of the slots was last compared before that time.
func (t *translated) before(slots slot.Set, limit time.Duration) bool {
	for id := range slots.All() {
		if t[id] < limit {
			return true
		}
	}
	return false
}

// renewTranslations compares the translations that cannot wait for the next comparison with their owner.
func (s *Sync) renewTranslations(ctx context.Context, partners []partner, last *translated) {
	limit := boottime.Now() - max(s.translations.Pause(), minRenewal)
	for _, p := range partners {
		if !last.before(p.owns, limit) {
			continue
		}

		brief, cancel := context.WithTimeout(ctx, maxRenewal)
		if _, err := s.compareOwner(brief, p.id); err != nil { // the next comparison with p reports it
			s.mesh.lost.Store(true)
		}
		cancel()
		last.note(p.owns, boottime.Now())
	}
}

// takeUrged returns the id of an owner whose planned move waits for a comparison, or "".
func (m *mesh) takeUrged(partners []partner) string {
	for _, p := range partners {
		if slot.Set(m.urged.And(^uint64(p.owns)))&p.owns != 0 {
			m.wake.Send() // another owner may wait too
			return p.id
		}
	}
	return ""
}

// note takes the result of a comparison with the owner of the slots.
func (m *mesh) note(slots slot.Set, proven bool) {
	if proven {
		m.failed.And(^uint64(slots))
	} else {
		m.failed.Or(uint64(slots))
	}
}

// status returns the result of the last comparison. After a failure in one of the slots, no long pause excuses an old proof.
func (m *mesh) status(slots slot.Set) conns.Status {
	last := m.follower.Status()
	if slot.Set(m.failed.Load())&slots != 0 {
		last.Longest = 0
	}
	return last
}

func (m *mesh) prove(slots slot.Set, at time.Duration) {
	for id := range slots.All() {
		m.proven[id].Store(int64(at))
	}
}

// partners lists the other directors that are reachable, or linked. Without anycast, only voters carry connections.
func (s *Sync) partners(anycast bool) (list []partner) {
	state, senders := s.node.State(), s.receiver.Senders()
	o := s.owners(state)
	for _, m := range state.Members {
		from, heard := senders[m.ID]
		owns := o.others[m.ID]
		if !m.Local && !m.Witness && m.Waiting == "" && (m.Reachable || heard) && (anycast || m.Voter || owns != 0) {
			list = append(list, partner{
				id: m.ID, name: m.Name, serves: from.Serves, linked: from.Works && s.sender.Works(m.ID),
				owns: owns, mayTell: m.Voter && o.unknown != 0,
			})
		}
	}
	return list
}

// usefulPartners returns the ids of the directors that the mesh visits.
func (s *Sync) usefulPartners() (ids []string) {
	for _, p := range s.partners(len(s.replica.Merged().Anycast()) > 0) {
		if p.useful() {
			ids = append(ids, p.id)
		}
	}
	return ids
}

// original implements conns.Follower.Originals: only the owner of a group chooses the servers of its connections. It
// looks at the lease for each entry, because the group may move here during a comparison.
func (s *Sync) original(partner string) func(*conns.Connection) bool {
	homes := s.markHomes()
	o, use, table := s.owners(s.node.State()), s.uses(homes), s.replica.Merged()
	return func(c *conns.Connection) bool {
		a, _ := homes.addressOf(table, c)
		id := o.slots.Home(a)
		return o.others[partner].Has(id) && s.role.Lease(id) <= boottime.Now() && use(c) != conns.Own
	}
}

// oldestProof returns the group of another owner whose connections this kernel was proven to have longest ago, and when
// that was. The name is "" if there is none.
func (s *Sync) oldestProof() (group string, proven time.Duration) {
	o := s.owners(s.node.State())
	for id := range o.elsewhere().All() {
		if at := time.Duration(s.mesh.proven[id].Load()); group == "" || at < proven {
			group, proven = o.slots.Name(id), at
		}
	}
	return group, proven
}
