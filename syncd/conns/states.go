package conns

import "github.com/ipvs-ha/ipvs-ha/ipvs"

// A state of a protocol. The kernel numbers the states of each protocol from 0.
type state struct {
	name    string // in /proc
	timeout uint32 // the kernel's default, in seconds; 0 for templates, whose services have one
	active  bool   // connections in this state do not have the Inactive flag
}

var (
	templateStates = []state{{"NONE", 0, false}, {"ASSURED", 0, false}}

	tcpStates = []state{
		{"NONE", 2, false},
		{"ESTABLISHED", 900, true},
		{"SYN_SENT", 120, true},
		{"SYN_RECV", 60, true},
		{"FIN_WAIT", 120, false},
		{"TIME_WAIT", 120, false},
		{"CLOSE", 10, false},
		{"CLOSE_WAIT", 60, false},
		{"LAST_ACK", 30, false},
		{"LISTEN", 120, false},
		{"SYNACK", 120, true},
	}

	udpStates = []state{{"UDP", 300, false}}

	sctpStates = []state{
		{"NONE", 2, false},
		{"INIT1", 4, false},
		{"INIT", 61, false},
		{"C-SENT", 61, false},
		{"C-REPLIED", 61, false},
		{"C-WAIT", 61, false},
		{"COOKIE", 61, false},
		{"C-ECHOED", 61, false},
		{"ESTABLISHED", 900, true},
		{"S-SENT", 61, false},
		{"S-RECEIVED", 61, false},
		{"S-ACK-SENT", 61, false},
		{"REJECTED", 4, false},
		{"CLOSED", 61, false},
	}
)

// statesOf returns the states of a protocol's connections.
func statesOf(p ipvs.Protocol) []state {
	switch p {
	case ipvs.TCP:
		return tcpStates
	case ipvs.UDP:
		return udpStates
	case ipvs.SCTP:
		return sctpStates
	}
	return nil
}
