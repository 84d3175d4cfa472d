package conns

import (
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Listed returns c as the kernel lists it in /proc.
func (c *Connection) Listed() ipvs.Connection {
	listed := ipvs.Connection{
		Protocol: "IP", Client: c.Client, Virtual: c.Virtual, Server: c.Server,
		State: "ERR!", Expires: ipvs.Seconds(c.Left), Engine: c.Engine, Data: string(c.Data),
	}

	protocol := ipvs.Protocol(c.Protocol)
	if protocol != 0 {
		listed.Protocol = strings.ToUpper(protocol.String())
	}

	states := statesOf(protocol)
	if c.Flags&Template != 0 {
		states = templateStates
	}
	if int(c.State) < len(states) {
		listed.State = states[c.State].name
	}
	return listed
}
