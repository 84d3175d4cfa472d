package why

import (
	"cmp"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// judgeSource explains what keeps the director from translating the client's address, and the answers from coming back.
func (d diagnosis) judgeSource(f *findings, s *ipvs.Service) {
	if s.SNAT.IsZero() {
		return
	}
	source := shorten.SomeOf(s.SourceAddresses())
	if s.SNAT.IsPool() {
		source = "any of " + source
	}
	f.fact("the servers see the client as %s (snat)", source)
	// A full table keeps a SYN from IPVS. Without a free port, it is dropped after IPVS has made a connection.
	unseen := !d.partial && !slices.ContainsFunc(d.flows, func(one flow) bool { return !one.Template() })
	halfOpen := slices.ContainsFunc(d.flows, func(one flow) bool { return one.states["SYN_RECV"] > 0 })
	for _, one := range d.faults {
		switch code := fault.Code(one.Code); {
		case one.Blocks: // see judgeAddress
		case code == fault.NATRules, code == fault.NoForwarding && !d.sysctls.forwards,
			code == fault.ConntrackFull && d.sysctls.refuses && unseen, code == fault.SNATPorts && halfOpen:
			f.cause(api.CauseDirector, "on "+d.node+", "+one.Cause(), cmp.Or(one.Remedy, seeStatus))
		case code == fault.SNATPorts, code == fault.ConntrackFull:
			f.unexamined("whether the client gets a translation: on %s, %s", d.node, one.Cause())
		}
	}
	if slices.ContainsFunc(d.flows, func(one flow) bool { return !one.Template() && one.Transport() == ipvs.UDP }) {
		f.fact("UDP does not show whether a server can answer to %s; ipvs-ha doctor on %s tries that", source, d.node)
	}
}
