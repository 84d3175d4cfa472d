package why

import (
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// judgeDrained explains connections to a drained server that fails its checks, or has left the kernel.
func (d diagnosis) judgeDrained(f *findings, s *ipvs.Service, h api.ServerHealth) {
	if h.Phase == ipvs.PhaseOut {
		remedy := "have the client reconnect"
		if !d.sysctls.endsDeleted {
			remedy += "; to end such connections at once, run on each director: sysctl -w net.ipv4.vs.expire_nodest_conn=1"
		}
		f.cause(api.CauseDrained, drainedText(h)+" and has left the kernel, so the client's connections to it are broken", remedy)
		return
	}
	if s.RemovesDead() {
		f.fact("this service normally moves the clients of a drained server after it has failed for %s", ipvs.DeadAfter)
	}
	f.cause(api.CauseDown, fmt.Sprintf("%s and fails its checks (%s), and the client has connections to it", drainedText(h), h.Cause()), d.endNow(h))
}

func (d diagnosis) endNow(h api.ServerHealth) string {
	server := ipvs.Target{Address: h.Address.Addr(), Port: h.Address.Port()}
	return fmt.Sprintf("to end its connections now, which moves UDP flows to other servers: ipvs-ha destination drain %s %s --deadline 0", d.key, server)
}

func drainedText(h api.ServerHealth) string {
	if h.Deleted {
		return h.Address.String() + " is deleted from the table"
	}
	return h.Address.String() + " is drained"
}
