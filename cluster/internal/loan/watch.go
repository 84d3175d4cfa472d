package loan

import "time"

const (
	// patience is how long a holder hears the lender's beacons without returning the vote before it stops using it. A
	// leader that cannot reach a running peer must step down, or the VIPs could not move there.
	patience = 3 * time.Second
	// stride is how long the next step of a loan may take, or an entry on its way to the lender.
	stride = time.Second
)

// A Watch is what a director knows about a loan besides its State. A restart forgets it.
type Watch struct {
	// unheard is when the peer was last silent or stopping during a loan, or else the start.
	unheard time.Time
	// moved is when a loan last made progress.
	moved time.Time
	// awaited is an index that the peer's log had at the time since, and that the lender's did not have yet.
	awaited uint64
	since   time.Time

	talks, paused, level, peerLent bool
}

// NewWatch returns the Watch of a director that has started then.
func NewWatch(now time.Time) Watch { return Watch{unheard: now} }

// A Round is what a director knows after a round of hellos.
type Round struct {
	Own Party
	// Peer is nil if the peer has not answered.
	Peer *Party
	// Votes is false if the peer was removed, or is still joining.
	Votes bool
	// Heard means that its beacons arrive. Index is that of its log, by the last of them; 0: unknown.
	Heard bool
	Index uint64
}

// Step returns the director's next State. The caller stores it, and calls Stored if that has succeeded.
func (w *Watch) Step(now time.Time, r Round) State {
	own, peer := r.Own, r.Peer
	if peer != nil && peer.Offers || own.Open() && !r.Heard {
		w.unheard = now
	}
	w.paused = own.Held != 0 && now.Sub(w.unheard) > patience && own.without != pause
	w.peerLent = peer != nil && peer.Lent != 0
	w.compare(now, r)
	if r.Votes && peer == nil { // only an answer can show that this disk was restored
		w.talks = false
		return own.State
	}
	own.Wants = own.Wants && r.Votes
	next := own.Next(peer)
	talks := peer != nil && (own.Open() || next.Open() || peer.Open())
	if talks && !w.talks {
		w.moved = now
	}
	w.talks = talks
	return next
}

// compare finds out whether a lender's log keeps up with the peer's. A busy leader's is always a little longer.
func (w *Watch) compare(now time.Time, r Round) {
	if r.Own.Lent == 0 || !r.Heard || r.Index == 0 {
		w.level, w.awaited = false, 0
		return
	}
	arrived := w.awaited != 0 && r.Own.Index >= w.awaited
	switch {
	case r.Own.Index >= r.Index:
		w.level, w.awaited = r.Own.without != compareLogs, 0
	case w.awaited == 0 || arrived:
		w.level = w.level || arrived && r.Own.without != compareLogs
		w.awaited, w.since = r.Index, now
	case now.Sub(w.since) > stride:
		w.level = false
	}
}

// Stored reports that a new result of Step is on the disk.
func (w *Watch) Stored(now time.Time) {
	if w.talks {
		w.moved = now
	}
}

// A View says what follows from a loan for the rest of a director.
type View struct {
	// StandsIn means that it commits alone: it agrees to its own elections and entries in its peer's name.
	StandsIn bool
	// Open means that it asks its peer for no votes.
	Open bool
	// Lender means that it may lack changes that its peer has accepted alone. PeerLent says the same of the peer, by
	// its last answer.
	Lender, PeerLent bool
	// Outdated is Lender, unless it is still stopping, when its table is complete.
	Outdated bool
	// Lags is Outdated, unless its log is known to be as long as the peer's. Only then does it rank lower.
	Lags bool
	// Contact is about when it began to hear its peer during the loan, and recent if it does not.
	Contact time.Time
	// Talks means that the next round of hellos may bring a step. Until Settles, a leader is worth waiting for.
	Talks   bool
	Settles time.Time
}

// View needs the stored State, Wants and Offers of the director.
func (w *Watch) View(own Party) View {
	outdated := own.Lent != 0 && !own.Offers
	return View{
		StandsIn: own.Held != 0 && own.Wants && !w.paused, Open: own.Open(), Lender: own.Lent != 0, PeerLent: w.peerLent,
		Outdated: outdated, Lags: outdated && !w.level, Contact: w.unheard, Talks: w.talks, Settles: w.moved.Add(stride),
	}
}
