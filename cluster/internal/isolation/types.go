package isolation

import (
	"net/netip"
	"slices"
	"time"
)

// A Peer is an interface of another node.
type Peer struct {
	Node string `json:"node"` // its id
	Link string `json:"link"`
}

// A Frame is what a peer has broadcast.
type Frame struct {
	From    Peer
	HearsMe bool
}

// A Network is what the table has on an interface with VIPs. Only their owner has their routes, but every director can
// ask the next hops.
type Network struct {
	Gateways []netip.Addr // of default routes, in any routing table
	NextHops []netip.Addr // of other routes; without a gateway, they decide between two nodes that hear nothing else
}

// maxRoutes limits the gateways of the table on one interface. All get their turn well within proofRounds.
const maxRoutes = 3

// gateways returns whom to ask on an interface on which the host has that gateway, which may be zero. The table's come
// first, because they are the same for all directors.
func (n Network) gateways(host netip.Addr) []netip.Addr {
	list := n.Gateways
	if len(list) == 0 && !host.IsValid() {
		list = n.NextHops
	}
	list = slices.Clip(list[:min(len(list), maxRoutes)])
	if host.IsValid() && !slices.Contains(list, host) {
		list = append(list, host)
	}
	return list
}

// has reports whether a route of the table leads through that gateway.
func (n Network) has(gateway netip.Addr) bool {
	return slices.Contains(n.Gateways, gateway) || slices.Contains(n.NextHops, gateway)
}

// An Observation is what has happened on one interface since the last round.
type Observation struct {
	Link     string
	Up       bool       // frames can be sent and received
	Gateway  netip.Addr // of the host's default route; zero: none
	Answered bool       // by that gateway
	Route    netip.Addr // a Send.Route that has answered; zero: none
	Frames   []Frame
	// NoBeacons means that this node is half of a pair, and hears the beacons of the other half, but not on this link.
	NoBeacons bool
	// Busy means that the limit on ARP frames has no room for a question. One that is not sent must not count as unanswered.
	Busy bool
}

// A Round is the input of Machine.Step.
type Round struct {
	Now     time.Duration
	Members []string // the ids of the other members
	Links   []Observation
	// Networks has the interfaces with VIPs. Nil: the table is not known yet, or this node is a witness.
	Networks map[string]Network
	// Reports are by id. They must have arrived before Links was observed.
	Reports map[string]Report
	Hurried bool // another node has asked with Plan.Hurry
}

// A Report tells another node what this one hears. Members of different releases exchange it.
type Report struct {
	Links []LinkReport `json:"links"`
	// AsksRoutes is always true. Without it, 0.8.0 would think that a standby does not ask the gateways of the table's routes.
	AsksRoutes bool `json:"asks_routes,omitempty"`
}

// A LinkReport is the part of a Report for one interface.
type LinkReport struct {
	Name     string     `json:"name"`
	Rounds   uint64     `json:"rounds"`             // since it came up; 0: it is down
	Contacts []string   `json:"contacts,omitempty"` // ids
	Gateway  netip.Addr `json:"gateway,omitzero"`   // only one that has ever answered
	Answers  bool       `json:"answers,omitempty"`  // the gateway does
	Isolated bool       `json:"isolated,omitempty"`
	Unused   bool       `json:"unused,omitempty"` // the table has no VIP there
	// OfTable means that only the table has Gateway, so the corresponding interface of every director has it too.
	OfTable bool `json:"of_table,omitempty"`
	// HearsHop means that there is no gateway, and the next hop of another route answers.
	HearsHop bool `json:"hears_hop,omitempty"`
}

// A Plan is what the caller does after a round.
type Plan struct {
	Sends []Send
	Ask   []string // the members whose reports are wanted
	Hurry bool     // they should hurry too
	Quick bool     // the next round is due after QuickInterval, not Interval
}

// A Send is a frame, and perhaps a question to the gateway.
type Send struct {
	Link       string
	Hears      []string // ids
	AskGateway bool
	Route      netip.Addr // the table's gateway to ask; zero: the host's
}

// A Cause is the ground for a verdict. Higher ones prevail.
type Cause int

// The causes.
const (
	Unconfirmed Cause = iota + 1 // this node no longer hears its gateway or anything else, and nobody tells what others hear
	Undecided                    // this node and Other have lost each other, and nothing tells which is cut off
	NoBeacons                    // Other is half of a pair and sends no reports; it judges itself by the same rule
	Minority                     // Other is in contact with more nodes
	GatewayLost                  // this node hears peers, but only Other's gateway answers
	Silence                      // this node hears nothing, and Other does
)

// A Verdict says that an interface has lost its network.
type Verdict struct {
	Link  string
	Cause Cause
	Other string // the id of the node whose report has decided; "": none, or the verdict is that of an earlier run
	// NoGateway means that a gateway which has answered is silent. Whoever is cut off, the clients behind it are lost.
	NoGateway bool
}

// Memory is what has worked, by interface. It outlasts a restart, which may happen during the fault.
type Memory map[string]LinkMemory

// A LinkMemory is the part of Memory for one interface.
type LinkMemory struct {
	Gateway netip.Addr `json:"gateway,omitzero"`
	Route   bool       `json:"route,omitempty"` // Gateway is one of the table's
	Peers   []Peer     `json:"peers,omitempty"`
	Silence bool       `json:"silence,omitempty"`  // the last verdict
	HopLost bool       `json:"hop_lost,omitempty"` // the next hop has been silent during that verdict
}
