package api

import (
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// WhyQuery asks why a client's connections work or fail.
type WhyQuery struct {
	Client  netip.Addr       `json:"client"`
	Service *ipvs.ServiceKey `json:"service,omitempty"` // nil: the services that the client has connections to
}

// MaxWhyServices is the maximum number of services in a Why.
const MaxWhyServices = 10

// Why describes what the active director knows about a client's connections.
type Why struct {
	Node     string       `json:"node"` // the active director
	Client   netip.Addr   `json:"client"`
	Services []WhyService `json:"services"`          // in the order of their keys
	Missing  string       `json:"missing,omitempty"` // why some of the client's connections may be missing; empty: all are known
	Facts    []string     `json:"facts,omitempty"`   // if the query names no service, and the table has none: the VIPs and their open ports
	Nodes    []string     `json:"nodes,omitempty"`   // with groups: all directors that answered
}

// WhyService reports whether a service works for a client.
type WhyService struct {
	Service ipvs.ServiceKey `json:"service"`
	Name    string          `json:"name,omitempty"`
	Facts   []string        `json:"facts"`           // in the order in which a packet encounters them
	Causes  []Cause         `json:"causes"`          // why connections fail; empty: nothing is wrong on the director
	Nodes   []string        `json:"nodes,omitempty"` // with groups: the directors that may get the client's packets; Facts and Causes are theirs
	// Unexamined lists what may keep the client out, but could not be examined. Without Causes, nothing is known then.
	Unexamined []string `json:"unexamined,omitempty"`
}

// Cause is a reason why a client's connections fail.
type Cause struct {
	Code    CauseCode `json:"code"`
	Message string    `json:"message"`
	Remedy  string    `json:"remedy,omitempty"`
}

// CauseCode is the machine-readable identifier of a Cause.
type CauseCode string

// The codes. Later versions may add more.
const (
	CauseNoService  CauseCode = "no-service"     // the table lacks the service
	CauseNoListener CauseCode = "no-listener"    // the address is a VIP, but neither a service nor a program on the director has the port
	CauseNotServed  CauseCode = "not-served"     // the director drops packets to the service, or does not have its address or the service
	CauseAddress    CauseCode = "address-taken"  // another host answers ARP for the address of the service
	CauseDeleted    CauseCode = "server-deleted" // the client has connections to a deleted destination
	CauseDown       CauseCode = "server-down"    // a real server is failing its health checks
	CauseDrained    CauseCode = "server-drained" // by an operator
	CauseWeight     CauseCode = "weight-0"       // a destination has weight 0 in the table
	CauseFull       CauseCode = "server-full"    // a destination has as many connections as its limit allows
	CauseNoServer   CauseCode = "no-server"      // the service has no destinations
	CauseNoAnswer   CauseCode = "no-answer"      // the client gets no replies from a real server
	CauseReset      CauseCode = "reset"          // a real server or the client resets the connections
	CauseNoPacket   CauseCode = "no-packet"      // no packet from the client reaches the director
	CauseFirewall   CauseCode = "firewall"       // the director's firewall drops packets of the service
	CauseRoute      CauseCode = "route"          // the director's routes, or rp_filter, refuse the client's packets or the replies
	CauseDirector   CauseCode = "director-fault" // the director has a fault that keeps clients out, such as a lost network or a dead program
	CauseKubeProxy  CauseCode = "kube-proxy"     // kube-proxy deletes services from the director's kernel
	CauseKeys       CauseCode = "odd-keys"       // the service has keys that do not work together
	CauseMeasured   CauseCode = "clients-fail"   // the owner has measured that the clients of the port fail
	CauseOwnAddress CauseCode = "own-address"    // the client is a real server that has the VIP itself
)
