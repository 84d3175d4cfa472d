// Package needs derives from a table the one list of what a director's host must offer to serve it. The status, the rank,
// the warnings of a change and doctor all read this list; package hostneeds of the agent holds it against a host.
//
// What the agent sets up by itself, such as its nftables rules and the sysctls of IPVS, is no need. Its writer reports
// a failure.
//
// The table does not say where the clients are. A service with masq whose only clients run on the directors works without
// forwarding, but still has that need, and so gets the fault no-forwarding.
//
// The sysctl backup_only is the one exception to the list. It can block a change, and directors
// report it in the findings of package impact, where release 0.8.0 looks for it too. Packages impact, anycast and connsync judge it.
//
// A new need goes into list.go and internal/agent/sensors/hostneeds/examine.go, and gets a row in e2e/needs_test.go.
package needs

import (
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Kind is a kind of need. Directors exchange these values.
type Kind string

// The kinds.
const (
	Forwarding   Kind = "forwarding"   // of the replies of servers with masq
	Module       Kind = "module"       // of a scheduler or a persistence engine, which the kernel loads by itself
	FTPHelper    Kind = "ftp-helper"   // ip_vs_ftp, which it does not
	Tunnel       Kind = "tunnel"       // an interface that unwraps packets, if the director is one of the servers
	Conntrack    Kind = "conntrack"    // room for new connections
	Estimation   Kind = "estimation"   // the kernel sums up its counters
	Mark         Kind = "mark"         // a rule that sets the mark of the service
	Announcement Kind = "announcement" // an interface that can tell the neighbours of a VIP about a move
	ReversePath  Kind = "reverse-path" // rp_filter admits the remote clients of a VIP
)

// HookMaySupply reports whether a hook active can meet a need of this kind in time for the clients.
func (k Kind) HookMaySupply() bool { return k == Forwarding || k == Mark }

// A Key tells the needs of a table apart.
type Key struct {
	Kind    Kind        `json:"kind"`
	Group   string      `json:"group,omitempty"` // whose clients depend on it; empty: all
	Anycast netip.Addr  `json:"anycast,omitzero"`
	Family  ipvs.Family `json:"family,omitempty"`
	Name    string      `json:"name,omitempty"` // of a module, or of the network of VIPs
	Mark    uint32      `json:"mark,omitempty"`

	Marked   bool `json:"marked,omitempty"`   // the services are for firewall marks, and so have no address
	SNAT     bool `json:"snat,omitempty"`     // the services have source NAT
	Routed   bool `json:"routed,omitempty"`   // the VIPs have routes or rules
	Doubtful bool `json:"doubtful,omitempty"` // the clients may do without it
}

// MayBeUnused reports whether the table cannot tell if any client depends on the need. A mark may have no clients, or be
// set by tc, and its protocol may have no replies. Only other directors or a hook can show that the lack is a fault.
func (k Key) MayBeUnused() bool { return k.Kind == Mark || k.Kind == Forwarding && k.Marked }

// A Need is what some services or VIPs of one group require in the same way.
type Need struct {
	Key
	Service  ipvs.ServiceKey `json:"service,omitzero"` // the first
	Services int             `json:"services,omitempty"`
	Servers  []Server        `json:"servers,omitempty"` // each once, and at most maxServers
	VIPs     []netip.Prefix  `json:"vips,omitempty"`
}

// A Server is a real server, with the first service that has it.
type Server struct {
	Addr    netip.Addr      `json:"address"`
	Service ipvs.ServiceKey `json:"service"`
	// Networks has those of the VIPs that give their owner a route to the server. A standby may have another route.
	Networks []string `json:"networks,omitempty"`
}

// A State says whether a host meets a need.
type State string

// The states.
const (
	Met     State = "met"
	Unknown State = "unknown" // the host cannot tell
	Noted   State = "noted"   // it lacks the need, which may cost no client
	Lacking State = "lacking" // it lacks the need, which costs clients
)

// A Result is what a host has found out about a need. Unless the State is Met, the other fields say what and why.
type Result struct {
	State   State      `json:"state"`
	Code    fault.Code `json:"code,omitempty"`
	Object  string     `json:"object,omitempty"`
	More    int        `json:"more,omitempty"` // further objects
	Message string     `json:"message,omitempty"`
	Remedy  string     `json:"remedy,omitempty"`

	Service   ipvs.ServiceKey `json:"service,omitzero"`
	Address   netip.Addr      `json:"address,omitzero"`
	Interface string          `json:"interface,omitempty"`
	Sysctl    string          `json:"sysctl,omitempty"` // that forwarding lacks
}

// Missing reports whether the host is known to lack the need.
func (r Result) Missing() bool { return r.State == Noted || r.State == Lacking }
