package impact

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// MaxTrials limits the probes for one change.
const MaxTrials = 256

// A Trial asks a director to try a real server as a client of the service would reach it.
type Trial struct {
	Service ipvs.ServiceKey `json:"service"`
	Server  netip.AddrPort  `json:"server"`
	Forward ipvs.Forward    `json:"forward"`
}

// An Outcome is the result of a Trial. The zero value means that nothing speaks against the server.
type Outcome struct {
	Kind    OutcomeKind    `json:"kind,omitempty"`
	At      netip.AddrPort `json:"at,omitzero"` // the address of the service that was tried
	Message string         `json:"message,omitempty"`
	Remedy  string         `json:"remedy,omitempty"`
}

// OutcomeKind says how a server has failed its Trial.
type OutcomeKind string

// The kinds.
const (
	Unprepared OutcomeKind = "unprepared" // it runs, but not for clients; a health check would pass
	Unrouted   OutcomeKind = "unrouted"   // this director has no way to it, but another may
	Closed     OutcomeKind = "closed"     // no program has the port
	Vacant     OutcomeKind = "vacant"     // no host has claimed the address in the short time
)

// NewServers has the servers with droute or tunnel that a change adds, or to which it gives that method.
type NewServers struct {
	// Trials has at most MaxTrials. First comes one for each address, and then one for each of its VIPs.
	Trials []Trial

	after    State
	machines Machines
}

// FindNewServers compares the operator's tables before and after a change.
func FindNewServers(before ipvs.Table, after State) NewServers {
	type path struct {
		server, vip netip.Addr
		forward     ipvs.Forward
	}
	n := NewServers{after: after, machines: Machines{}}
	var ofHosts, ofPaths, ofPorts []Trial
	hosts, paths := map[netip.Addr]bool{}, map[path]bool{}

	for have, want := range ipvs.Unshared(before, after.Table()) {
		if want == nil || want.Key.FWMark != 0 {
			continue
		}
		if have == nil { // it may be a list with other ports
			have = before.Service(before.WrittenKey(after.Table().KernelKey(want.Key)))
		}
		for _, d := range want.Destinations {
			if len(ofHosts) == MaxTrials || !isNewPath(have, d) {
				continue
			}
			n.machines.Add(d)
			trial, p := Trial{want.Key, d.Addr, d.Forward}, path{d.Addr.Addr(), want.Key.Addr, d.Forward}
			switch {
			case !hosts[p.server]:
				hosts[p.server], paths[p], ofHosts = true, true, append(ofHosts, trial)
			case !paths[p] && len(ofPaths) < MaxTrials:
				paths[p], ofPaths = true, append(ofPaths, trial)
			case len(ofPorts) < MaxTrials:
				ofPorts = append(ofPorts, trial)
			}
		}
	}

	n.Trials = slices.Concat(ofHosts, ofPaths, ofPorts)
	n.Trials = n.Trials[:min(len(n.Trials), MaxTrials)]
	return n
}

// isNewPath reports whether a probe can try d, and the service, which may be nil, has not reached it in that way.
func isNewPath(have *ipvs.Service, d ipvs.Destination) bool {
	if d.Forward != ipvs.DRoute && d.Forward != ipvs.Tunnel || d.Tunnel.Type != ipvs.IPIP {
		return false
	}
	if have == nil {
		return true
	}
	old, found := have.Destination(d.Addr)
	return !found || old.Forward != d.Forward || old.Tunnel != d.Tunnel
}

// Warnings returns one warning for each machine that has failed. outcomes has one element for each trial.
func (n NewServers) Warnings(outcomes []Outcome) (list []api.Warning) {
	var complaints []Complaint
	var certain []bool
	for i, o := range outcomes {
		if t := n.Trials[i]; n.matters(t, o.Kind) {
			complaints = append(complaints, Complaint{Server: t.Server, At: o.At, Message: o.Message, Remedy: o.Remedy})
			certain = append(certain, o.Kind != Vacant)
		}
	}

	groups := n.machines.Group(complaints)
	for i, group := range groups {
		code := Unchecked
		if slices.ContainsFunc(group, func(i int) bool { return certain[i] }) {
			code = ServerSetup
		}
		if i == maxCauses {
			more := fmt.Sprintf("further new machines have failed their test, at least %d; to see all, run: ipvs-ha doctor", len(groups)-i)
			return append(list, api.Warning{Code: code, Message: more})
		}
		object, message, remedy := n.machines.Sum(complaints, group)
		list = append(list, api.Warning{Code: code, Message: fmt.Sprintf("server %s: %s; %s", object, message, remedy)})
	}
	return list
}

// matters reports whether an outcome deserves a warning.
func (n NewServers) matters(t Trial, kind OutcomeKind) bool {
	switch kind {
	case Unprepared: // even without a weight: no check will notice when it gets one
		return true
	case Unrouted: // a VIP can bring the route, which then only its owner has
		brings := func(v ipvs.VIP) bool {
			return v.Prefix.Contains(t.Server.Addr()) || v.Routes != ipvs.List[ipvs.Route]{}
		}
		return !slices.ContainsFunc(n.after.Table().AllVIPs(), brings)
	case Closed, Vacant: // a server may be added before it is started, if something keeps the clients away
		s := n.after.Table().Service(t.Service)
		d, _ := s.Destination(t.Server)
		getsClients := d.Weight > 0 && s.ChecksOf(d) == "" && !n.after.Effective().Drains().Cover(t.Service, t.Server)
		return getsClients && !IsVIP(n.after.Table(), t.Server.Addr()) // which may not have started yet
	}
	return false
}
