// Package impact works out what a change does to traffic. It compares the states before and after the change, so the
// kind of command does not matter. It does no I/O.
package impact

import (
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// The codes of warnings.
const (
	NoServer     = "no-server"     // a service loses its last healthy server
	Drained      = "drained"       // a new destination is drained
	SharedName   = "shared-name"   // a limited token takes a name that another team has
	PassedName   = "passed-name"   // a shared name loses its first bearer, and so means another team's
	NoVIP        = "no-vip"        // the address of a service is no VIP
	MixedForward = "mixed-forward" // a service gets a second forwarding method
	MixedPort    = "mixed-port"    // a new server has a port that no regular server of its service has
	NoDirector   = "no-director"   // no director can take a VIP
	FewDirectors = "few-directors" // some directors cannot
	NodeAddress  = "node-address"  // a VIP is the own address of a member
	InUse        = "in-use"        // another host or program has a VIP
	Subnet       = "subnet"        // a VIP or its prefix length does not fit a director's subnet
	Routing      = "routing"       // some directors refuse a route or a rule of a VIP
	NoRoute      = "no-route"      // all of them do
	LostRoute    = "lost-route"    // a VIP that stays loses a route, or the last rule for a table
	NoGateway    = "no-gateway"    // the next hop of a route does not answer
	Diverts      = "diverts"       // a route or a rule catches the packets between the nodes
	OddCheck     = "odd-check"     // a check is valid, but hardly does what was meant
	OddKeys      = "odd-keys"      // valid keys of a service do not work together
	FTP          = "ftp"           // a service on port 21 loses data connections
	OddSync      = "odd-sync"      // sync.transport defeats another setting
	NoAnycast    = "no-anycast"    // a director is not suited for an anycast address or service
	OddAnycast   = "odd-anycast"   // a service works badly on several directors at once
	NoGroup      = "no-group"      // a director's settings rule out a group with one owner
	OddGroup     = "odd-group"     // a group with one owner works badly with a setting, or with another group
	NoMember     = "no-member"     // a name is not that of a director
	NoForwarding = "no-forwarding" // a director lacks the IP forwarding that masq or snat needs
	NoScheduler  = "no-scheduler"  // no director has a scheduler or a persistence engine that a service gets
	Lacks        = "lacks"         // a director lacks something else that the table needs
	HostWide     = "host-wide"     // the first use of a feature changes all traffic of the directors
	NewSource    = "new-source"    // the servers of a service see another source address
	NewService   = "new-service"   // ports pass between a port list and another service
	LostPrimary  = "lost-primary"  // a replica could serve an address that should follow a primary
	TwoPrimaries = "two-primaries" // an address changes groups while two directors claim to be its primary
	LostCheck    = "lost-check"    // an address leaves the groups of another tracked check
	Silent       = "silent"        // a director does not answer, so no address can change groups
	Unchecked    = "unchecked"     // it is not known whether a VIP works
	NoDowngrade  = "no-downgrade"  // the feature level rises beyond that of the previous release

	SNATProtocol   = "snat-protocol"   // the protocol of a port needs the client's own address or port
	SharedPort     = "shared-port"     // two services with masq use the same port of a server
	DirectorServer = "director-server" // a server with masq is a director

	// BreaksConnections names open connections that a change breaks, or says that they could not be counted.
	BreaksConnections = "breaks-connections"
	// MissingKey and HasClients mean that a table file is refused without an Allowance.
	MissingKey = "missing-key"
	HasClients = "has-clients"
	// ServerSetup names a new real server that does not answer its service's clients.
	ServerSetup = "server-setup"
	// DropsSettings means that a change takes health checks or persistence from a service.
	DropsSettings = "drops-settings"
	// Reshuffles means that the end of a drain, or a move, may give the clients of healthy servers another one.
	Reshuffles = "reshuffles"
)

// ForceHint ends the refusal of a change with a warning that blocks it.
const ForceHint = "to make the change anyway, add --force (API: force=true)"

const (
	maxNamed  = 8  // objects in one text
	maxCauses = 20 // warnings with the same code
)

// A name is the object of a warning about a check or a group.
type name string

func (n name) String() string { return string(n) }

// warnings gathers one warning for each cause, with all its objects.
type warnings struct {
	causes  []api.Warning
	objects map[api.Warning][]string
	counts  map[string]int // of causes, by code
}

func (w *warnings) add(object fmt.Stringer, cause api.Warning) {
	if w.objects == nil {
		w.objects, w.counts = map[api.Warning][]string{}, map[string]int{}
	}
	if w.objects[cause] == nil && w.counts[cause.Code] >= maxCauses {
		cause.Message = "more warnings of the kind " + cause.Code
	}
	if w.objects[cause] == nil {
		w.causes = append(w.causes, cause)
		w.counts[cause.Code]++
	}
	w.objects[cause] = append(w.objects[cause], object.String())
}

// list returns the warnings. noun is the kind of their objects.
func (w *warnings) list(noun string) (list []api.Warning) {
	for _, cause := range w.causes {
		cause.Message = named(noun, w.objects[cause]) + ": " + cause.Message
		list = append(list, cause)
	}
	return list
}

// named returns a text such as "VIPs 10.9.0.100, 10.9.0.101".
func named[T any](noun string, objects []T) string {
	if len(objects) > 1 {
		noun += "s"
	}
	return noun + " " + shorten.Sentence(objects, maxNamed, shorten.Of)
}
