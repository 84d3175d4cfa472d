package beacon

import (
	"cmp"
	"slices"
	"time"
)

// Status describes the paths.
type Status struct {
	Paths []Path
	// OtherSecret means that the peer is not heard, but beacons with another secret arrive.
	OtherSecret bool
	// LacksAddress means that this host has lost the address of its cluster port. The peer says the same of its host.
	LacksAddress, PeerLacksAddress bool
	// AsksNeighbors is Config.AskNeighbors.
	AsksNeighbors bool
	// StandIn is the address of a neighbour that answers in place of a gateway, or "".
	StandIn string
}

// NoGateway is the name of the Path that stands for the gateways if there is none.
const NoGateway = "gateway"

// Path is one way to the peer and back.
type Path struct {
	Name    string // "cluster port", "link eth0", "gateway 10.9.0.1", or NoGateway
	Problem string // "": it works in both directions

	Link, Gateway bool // its kind; neither is set for the cluster port
}

const (
	problemSilence   = "no heartbeat of the peer arrives on any path"
	problemSecret    = "heartbeats arrive, but with another secret"
	problemBoth      = "heartbeats pass in neither direction"
	problemIn        = "the peer's heartbeats do not arrive here"
	problemOut       = "this node's heartbeats do not reach the peer"
	problemNoGateway = "no default route has a next hop on a working VIP interface"
	problemNoAnswer  = "it does not answer this node"
	problemIsPeer    = "it is an address of the peer, not a router"
	problemNoAddress = "the peer's address is not known"
)

// Status judges each path by the beacons of the last within. The path through a gateway, and the direction
// to the peer, may take a few seconds longer to show a problem.
func (p *Paths) Status(now, within time.Duration) Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	v := view{p, now, within}
	port := v.directions(path{byPort, 0}, noSlot, p.portErr)
	if !p.peerAddress.IsValid() {
		port = problemNoAddress
	}
	status := Status{Paths: []Path{{Name: "cluster port", Problem: port}}, OtherSecret: v.otherSecret(), LacksAddress: p.lacksAddress, PeerLacksAddress: v.hearsPeer() && p.peer.lacksAddress}
	status.AsksNeighbors = p.cfg.AskNeighbors
	if i := slices.IndexFunc(p.links, (*link).hasStandIn); i >= 0 {
		status.StandIn = p.links[i].router.standIn.address.String()
	}
	var gateways []Path
	for slot, l := range p.links {
		if l.skipped {
			continue
		}
		problem := cmp.Or(l.problem, text(l.out.err), text(p.frames.err))
		if problem == "" {
			problem = v.directions(path{byLink, l.slot}, slot, l.frameErr)
		}
		status.Paths = append(status.Paths, Path{Name: "link " + l.name, Problem: problem, Link: true})
		if l.gateway.IsValid() {
			name := "gateway " + l.gateway.String()
			if slices.ContainsFunc(gateways, func(g Path) bool { return g.Name == name }) {
				name += " on " + l.name
			}
			gateways = append(gateways, Path{Name: name, Problem: v.gateway(l), Gateway: true})
		}
	}
	if len(gateways) == 0 {
		gateways = []Path{{Name: NoGateway, Problem: problemNoGateway, Gateway: true}}
	}
	status.Paths = append(status.Paths, gateways...)
	return status
}

// A view is the paths at one moment.
type view struct {
	*Paths
	at, within time.Duration
}

func (v view) hearsPeer() bool { return v.peer != nil && v.at-v.peer.at <= v.within }

func (v view) otherSecret() bool { return !v.hearsPeer() && v.at-v.wrongSecret <= v.within }

// directions returns the problem of this node's path out, and of the peer's paths of that kind that end at slot.
func (v view) directions(out path, slot int, sendErr error) string {
	within := v.within
	if out.kind == byGateway {
		within += 3 * probeInterval
	}
	switch arrives := v.at-v.peer.last(out.kind, slot) <= within; {
	case sendErr != nil:
		return "this node cannot send: " + sendErr.Error()
	case v.otherSecret():
		return problemSecret
	case !v.hearsPeer():
		return problemSilence
	case !arrives && !v.peer.hears.has(out):
		return problemBoth
	case !arrives:
		return problemIn
	case !v.peer.hears.has(out):
		return problemOut
	}
	return ""
}

func (v view) gateway(l *link) string {
	answers := v.arp
	if l.gateway.Is6() {
		answers = v.advertisements
	}
	switch r, problem := &l.router, cmp.Or(l.noGateway, text(l.out.err), text(answers.err)); {
	case problem != "":
		return problem
	case r.isPeer:
		return problemIsPeer
	case r.err == nil && (r.mac == mac{} || r.silent(v.at, v.within)):
		return problemNoAnswer
	}
	return v.directions(path{byGateway, l.slot}, noSlot, l.router.err)
}

// Unheard returns the working VIP interfaces on which no frame of the peer has arrived for longer than within, although
// another path hears the peer. A new contact or carrier gets that time too.
func (p *Paths) Unheard(now, within time.Duration) (names []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !(view{p, now, within}).hearsPeer() {
		return nil
	}
	for slot, l := range p.links {
		if l.usable() && l.since != never && p.peer.at-max(p.peer.since, l.since, p.peer.last(byLink, slot)) > within {
			names = append(names, l.name)
		}
	}
	return names
}

func text(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
