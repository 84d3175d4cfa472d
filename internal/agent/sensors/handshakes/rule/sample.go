package rule

import (
	"net/netip"
	"time"
)

// A ClientID stands for a client's address on one port. It is a keyed hash of 48 bits.
type ClientID uint64

// A Standing says what a client has got from a port before.
type Standing uint8

// The standings, from least to most.
const (
	Stranger Standing = iota
	// Known means that it has completed a handshake.
	Known
	// HadReplies means that it has also received data.
	HadReplies
)

// An Outcome is what the client's packets say about a connection.
type Outcome uint8

// The outcomes. Those from Lost on may be failures.
const (
	Probed    Outcome = iota // the client has reset the connection at its answer, as scans and some health checks do
	Connected                // it has not waited for data
	Replied
	Lost    // it has not completed its handshake
	Stuck   // its request was not acknowledged
	HungUp  // the other side has closed the connection without sending anything
	Left    // the client has closed it, after a short wait for data
	GaveUp  // the same, after a wait that few users would bear
	Waiting // it has fallen silent without data: it still waits, or was reset
)

// An Answer is what the director has sent to a client that seems to have failed.
type Answer uint8

// The answers.
const (
	Unseen  Answer = iota // nobody was looking, or the answers take another way
	Missing               // it has sent nothing
	Reset
	Sent     // it has sent what the client was waiting for
	Finished // it has sent data and then a reset, after which a client acknowledges nothing
)

// A Sample is one connection.
type Sample struct {
	Client ClientID
	// Address never leaves the process.
	Address netip.Addr
	// At is the time of the handshake, or of the SYN if there was none.
	At time.Time
	// Flow is the same for all SYNs of a connection.
	Flow     uint32
	Standing Standing
	Outcome  Outcome
	Answer   Answer
	// Repeated means that the client has sent its SYN again, Asked that it has sent data, and Greeted that it had got
	// some before.
	Repeated, Asked, Greeted bool
	// Late goes with Replied, and means that the connection was reported as Waiting before.
	Late bool
}

// Totals tell of all connections of a port, whether sampled or not.
type Totals struct {
	// Completed and Replied are the times of the last handshake and the last first reply.
	Completed, Replied time.Time
	// These count the addresses that have got their first handshake, and their first reply, since the previous Totals.
	NewlyCompleted, NewlyReplied int
}

// An Observation is what has happened on a port since the previous one.
type Observation struct {
	Now     time.Time
	Samples []Sample
	Totals
	// Watched is a clock that stands while the tap rests, and Blind is for how long it has rested before these samples.
	Watched, Blind time.Duration
	// Direct means that the answers may not pass the director.
	Direct bool
}

// A Showing is what the host says about a port whose clients fail.
type Showing struct {
	// Closed means that no client can get through.
	Closed bool
	// Named has those of Examined that a firewall rule turns away by their address.
	Examined, Named []netip.Addr
}
