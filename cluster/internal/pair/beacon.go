package pair

import (
	"fmt"
	"time"
)

// State is how far a director is on its way to serving.
type State uint8

// The states. A later one beats an earlier one.
const (
	Standby State = iota
	Claiming
	Serving
)

func (s State) String() string {
	switch s {
	case Standby:
		return "standby"
	case Claiming:
		return "claiming"
	case Serving:
		return "serving"
	}
	return fmt.Sprintf("state %d", uint8(s))
}

// NotReady is the class of a director without a table or a carrier.
const NotReady = 255

// A Beacon is what a director tells its peer.
type Beacon struct {
	Number       uint64 // grows, also across restarts
	State        State
	Class        uint8 // lower is fitter
	HearsPeer    bool
	HearsGateway bool
	WasCutOff    bool          // in the last 10 L
	Returning    bool          // it serves, but yields to an owner that it hears (rule 18)
	Lease        time.Duration // the sender's own

	// Meet sets these from the Sender: the ID of its run, and its Index.
	run, index uint64
}

func (b Beacon) cutOff() bool { return !b.HearsPeer && !b.HearsGateway }
