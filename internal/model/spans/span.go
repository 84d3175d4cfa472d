// Package spans is the record of service, and finds the outages in it.
//
// An owner records the spans for which it has proof that it served a group, and an outage is a gap between them. The
// other kinds of span say whether a gap is certain, and what has caused it. The package does no I/O and reads no clock.
// outages.md lists the cases.
//
// One function, Periods, finds the gaps. "ipvs-ha outages", the timeline and the events of outages only show its
// result. A gap is an outage if an owner vouches for it, or if each director's record or silence covers it. Otherwise
// it is unknown.
//
// While the rest of its group works, a service has spans of its own for the times in which it fails. services.go adds
// them to the gaps.
//
// For anycast groups, and for the times before a cluster recorded spans, events.go makes spans from events. expired.go
// finds the tenures whose first event has expired.
package spans

import (
	"slices"
	"time"
)

// DefaultGroup is the name of the VIPs that are in no other group.
const DefaultGroup = "default"

// A Kind says what a Span states. Readers pass unknown kinds on, and ignore them otherwise.
type Kind string

// The kinds of span.
const (
	// Serving means that Node had proof that it served Group.
	Serving Kind = "serving"
	// Idle means that Node was the owner of Group, which had no VIPs.
	Idle Kind = "idle"
	// Unable means that Node was the owner of Group, but that its clients got nothing.
	Unable Kind = "unable"
	// Down means that Node was the owner of Group, and that the clients of one service got nothing. Other is its Service.
	Down Kind = "down"
	// Unfit means that Node could not have taken over Group or, without a Group, anything.
	Unfit Kind = "unfit"
	// Run is one run of Node's agent. Whoever has it also has all that Node recorded until its End.
	Run Kind = "run"
	// Silence means that Node did not hear Other.
	Silence Kind = "silence"
	// Unconnected means that Node heard its peer Other, after its last answer, only by beacons, which carry no spans.
	Unconnected Kind = "unconnected"
	// Removal is the moment at which Node saw Group leave the table, or Other the cluster.
	Removal Kind = "removal"
	// Arrival is the moment at which Node saw Other join the cluster.
	Arrival Kind = "arrival"
	// ToldStart and ToldEnd mean that Node has recorded that event for an outage of Group in this time.
	ToldStart Kind = "told-start"
	ToldEnd   Kind = "told-end"
	// Reported means that Other, whose release keeps no record, has told Node that it was the owner of Group.
	Reported Kind = "reported"

	// lastHeard stands for an owner's span of which only the end is known, from its successor.
	lastHeard Kind = "last-heard"
	// forgotten is a time from which events may be missing.
	forgotten Kind = "forgotten"
	// announced means that Node served an anycast group. Such groups have no gaps.
	announced Kind = "announced"
)

// An Ending says how a Span has ended.
type Ending string

// The endings of a span.
const (
	// Open means that it goes on, or that its author could not record or pass on its end.
	Open Ending = ""
	// Closed means that its statement has ceased to be true. An owner stays the owner.
	Closed Ending = "closed"
	// HandedOver is the start of a planned move to Heir.
	HandedOver Ending = "handed-over"
	// Failed is any other end of a lease.
	Failed Ending = "failed"

	// lost replaces Open if the author is known to have ended.
	lost Ending = "lost"
	// ongoing replaces Open if the author has just confirmed the span.
	ongoing Ending = "ongoing"
)

// A Span is one statement of one node. Only that node changes it. Its JSON form is stored, and sent to other releases.
type Span struct {
	ID string `json:"id"`
	// Version rises with each change.
	Version int64  `json:"version"`
	Kind    Kind   `json:"kind"`
	Node    string `json:"node"`
	Group   string `json:"group,omitempty"`

	// Times are by the clock of whoever holds the span. End is the last proof.
	Start    time.Time `json:"start"`
	End      time.Time `json:"end"`
	Ending   Ending    `json:"ending,omitempty"`
	Heir     string    `json:"heir,omitempty"`
	Causes   []string  `json:"causes,omitempty"`
	EndCause string    `json:"end_cause,omitempty"`
	// Topics has an entry for each of Causes, or none.
	Topics []Topic `json:"topics,omitempty"`

	// An owner's first span names its predecessor in Other. Heard is when that last had the lease, and Handed says that
	// it gave the lease away. For a Silence, Heard is the last answer in the same run. For a Run, it is the last sign of
	// life of the previous one, and Causes says how that has ended. It is zero if it is not known.
	Other  string    `json:"other,omitempty"`
	Heard  time.Time `json:"heard,omitzero"`
	Handed bool      `json:"handed,omitempty"`

	// Event is the number of the event with which a Run has started.
	Event int64 `json:"event,omitempty"`
	// First means that no run of any release came before this Run.
	First bool `json:"first,omitempty"`
	// CutOff means that an owner is unable because it has lost its network, so that it would not notice another owner.
	CutOff bool `json:"cut_off,omitempty"`
	// Unsure means that the clients of a Serving owner, or those of one VIP, may have got nothing. Causes says why.
	// A service that is Down may then never have had a server.
	Unsure bool `json:"unsure,omitempty"`
	Doubt

	// inferred means that the span comes from events. With follows, these show that no unknown owner came before it.
	inferred, follows bool
}

// Doubt says how far the length of an outage can be trusted. Without any, it is at most Accuracy too long.
type Doubt struct {
	// Estimate means that it may be off by more.
	Estimate bool `json:"estimate,omitempty"`
	// AtLeast means that clients may have got nothing for longer.
	AtLeast bool `json:"at_least,omitempty"`
	// Exact means that it is the time for which health checks or an operator took the servers out, as in the events.
	Exact bool `json:"exact,omitempty"`
}

// Accuracy is by how much an outage may look longer than it was, unless it is called an estimate.
const Accuracy = 2 * time.Second

// Add adds other doubts to d.
func (d *Doubt) Add(other Doubt) {
	d.AtLeast = d.AtLeast || other.AtLeast
	d.Estimate = d.Estimate || other.Estimate || d.AtLeast
	d.Exact = (d.Exact || other.Exact) && !d.Estimate
}

// Length describes the length of an outage that has ended.
func (d Doubt) Length(length time.Duration) string {
	switch {
	case d.AtLeast:
		return "at least " + length.String()
	case d.Estimate:
		return "at most " + length.String() + " (estimate)"
	case d.Exact:
		return length.String()
	}
	return "at most " + length.String()
}

// owns reports whether s says that its node was the owner.
func (s Span) owns() bool { return s.Kind == Serving || s.Kind == Idle || s.Kind == Unable }

// A Record is all that one node knows at one moment.
type Record struct {
	Now     time.Time
	Spans   []Span
	Members []Member
	// Groups has the groups with one owner that are in the table.
	Groups []string

	// Events stand in for the spans of releases without a record, and of anycast groups. Owners has the present owners,
	// for those whose events no longer reach back to the takeover.
	Events []Event
	Owners []Span
	// Horizon is the time before which spans were dropped.
	Horizon time.Time
}

// A Member is a present member of the cluster.
type Member struct {
	Name    string
	Witness bool
	// Silent says why its part of the Record may be outdated; it is empty if the member has just answered.
	Silent string
}

func (r Record) member(name string) (Member, bool) {
	i := slices.IndexFunc(r.Members, func(m Member) bool { return m.Name == name })
	if i < 0 {
		return Member{}, false
	}
	return r.Members[i], true
}

func (r Record) answers(name string) bool {
	m, found := r.member(name)
	return found && m.Silent == ""
}
