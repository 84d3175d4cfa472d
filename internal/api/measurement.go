package api

import (
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// MaxPorts is the greatest length of Measurement.Ports.
const MaxPorts = 100

// A Measurement says what a director has seen of the TCP connections of its clients.
type Measurement struct {
	// Obstacle says for people why the director measures nothing. It is empty if it does.
	Obstacle string `json:"obstacle,omitempty"`
	// UDPServices and OmittedAddresses count what is not measured even so.
	UDPServices      int `json:"udp_services,omitempty"`
	OmittedAddresses int `json:"omitted_addresses,omitempty"`
	// Ports has those with recent clients on the addresses that the director serves, the worst first.
	Ports []Port `json:"ports,omitempty"`
}

// PortNoReplies is the state of a port on which handshakes complete, but requests get no reply.
const PortNoReplies = "no replies"

// A Port says what the clients of one address and TCP port get.
type Port struct {
	Address netip.AddrPort `json:"address"`
	Group   string         `json:"group"`
	// Service is zero for the port of a program, or of a service for a firewall mark.
	Service ipvs.ServiceKey `json:"service,omitzero"`
	// State is PortNoReplies, or one of the values of GroupSummary.Clients.
	State string `json:"state"`
	// Failed is a part of Sampled, which counts the connections behind State.
	Failed  int `json:"failed"`
	Sampled int `json:"sampled"`
	// Cause says for people what was seen, unless the port is served. It does not name the port.
	Cause string `json:"cause,omitempty"`
	// Drained means that the port is not served because an operator has taken out all servers of its service.
	Drained bool `json:"drained,omitempty"`
}

// Key returns the key that a service for p alone would have.
func (p Port) Key() ipvs.ServiceKey { return ipvs.ServiceAt(ipvs.TCP, p.Address) }

// ForgetRequest names a port.
type ForgetRequest struct {
	Address netip.AddrPort `json:"address"`
}

// Forgotten is the result of a ForgetRequest.
type Forgotten struct {
	Address netip.AddrPort `json:"address"`
	// Known means that a director knew something about the port.
	Known bool `json:"known"`
	// Missed names the directors that have not answered. They forget the port when they next hear from its owner.
	Missed []string `json:"missed,omitempty"`
}
