package why

import (
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// judgeDrained explains connections to a drained server that fails its checks, or has left the kernel.
func (d diagnosis) judgeDrained(f *findings, s *ipvs.Service, one flow, h api.ServerHealth) {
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
	f.cause(api.CauseDown, fmt.Sprintf("%s and fails its checks (%s), and the client has connections to it (%s)", drainedText(h), h.Cause(), one.counts()),
		d.endNow(h)+d.endLater(f, s, h))
}

// endLater says when the clients of a failed server with weight 0 will be told, or returns a remedy for that.
func (d diagnosis) endLater(f *findings, s *ipvs.Service, h api.ServerHealth) (remedy string) {
	switch {
	case h.Phase != ipvs.PhaseLeaving:
	case s.Health.RemoveAfter != 0:
		f.fact("the connections to %s end when it has failed for %s (health.remove_after)", h.Address, s.Health.RemoveAfter)
	case h.State != api.ServerDrained || !s.RemovesDead():
		if s.Health.WhenDown != ipvs.WhenDownDrain {
			f.fact("the connections to %s end only when it has answered no probe at all for %s", h.Address, ipvs.DeadAfter)
		}
		return fmt.Sprintf("; so that the clients of a failed server do not hang, set health.remove_after: ipvs-ha service set %s --remove-after 30s", s.Key)
	}
	return ""
}

// judgeStaying explains a template whose server has weight 0, in a table that lets persistent clients stay.
func (d diagnosis) judgeStaying(f *findings, template flow, h api.ServerHealth) {
	if d.sysctls.leavesZero {
		f.cause(api.CauseWeight, fmt.Sprintf("%s has weight 0, and the client's next connection goes to another server, although the table has persistent_clients: stay", template.Server),
			"run on each director: sysctl -w net.ipv4.vs.expire_quiescent_template=0")
		return
	}
	if h.Failing { // fail_open ignores the checks
		f.cause(api.CauseDown, fmt.Sprintf("%s has weight 0 and fails its checks (%s), but persistent_clients: stay keeps the client there", template.Server, h.Cause()), d.endNow(h))
		return
	}
	f.fact("%s takes no new clients, but persistent_clients: stay keeps this one there for %s more, and longer if it returns", template.Server, api.Age(int64(template.Expires)))
	if !h.Deadline.IsZero() {
		f.fact("%s; its persistent clients move in %s", drainedText(h), d.timeUntil(h.Deadline))
	}
}

func (d diagnosis) timeUntil(deadline time.Time) string {
	return api.Age(int64(max(deadline.Sub(d.now), 0) / time.Second))
}

// endNow repeats the server's drain if it can, because a second one would outlast the undrain of the first.
func (d diagnosis) endNow(h api.ServerHealth) string {
	const remedy = "to move its UDP flows now, and break its TCP connections, in all services that this drain covers: ipvs-ha destination drain "
	drain, drained := d.drains.Covering(d.key, h.Address)
	if drained && drain.Only == "" {
		return remedy + drainArguments(drain.Target()) + " --deadline 0"
	}
	arguments := drainArguments(ipvs.Target{Address: h.Address.Addr(), Port: h.Address.Port(), Service: d.key})
	return remedy + arguments + " --deadline 0; before it returns: ipvs-ha destination undrain " + arguments
}

func drainArguments(t ipvs.Target) string {
	server := ipvs.Target{Address: t.Address, Port: t.Port}.String()
	if t.Service == (ipvs.ServiceKey{}) {
		return server
	}
	return t.Service.String() + " " + server
}

func drainedText(h api.ServerHealth) string {
	if h.Deleted {
		return h.Address.String() + " is deleted from the table"
	}
	return h.Address.String() + " is drained"
}
