package doctor

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/hostneeds"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/needs"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// areaOf has the areas of the needs that are not shown under sysctls.
var areaOf = map[needs.Kind]string{
	needs.Module: "modules", needs.FTPHelper: "modules", needs.Tunnel: "interfaces", needs.Announcement: "interfaces", needs.Mark: "firewall",
}

// lacks returns what this host lacks for the table, by area.
func (e *exam) lacks() map[string]findings {
	if e.table == nil || e.witness() {
		return nil
	}

	// The agent reports the modules of its own table, and without IPVS all of them are missing.
	list := slices.DeleteFunc(needs.Of(*e.table), func(n needs.Need) bool { return n.Kind == needs.Module && (e.Table == nil || !hasIPVS()) })

	var linux hostneeds.Linux
	defer linux.Close()
	results := hostneeds.Examiner{
		Host: &linux, Config: *cmp.Or(e.cfg, &configs.Config{}), Others: e.otherDirectors(), Evictable: conntrack.CountEvictable,
	}.Examine(list)

	areas := map[string]findings{}
	for i, r := range results {
		area := cmp.Or(areaOf[list[i].Kind], "sysctls")
		l := areas[area]
		e.addLack(&l, r)
		areas[area] = l
	}
	return areas
}

func (e *exam) addLack(l *findings, r needs.Result) {
	code, object := r.Code, shorten.AndMore(r.Object, r.More+1)
	if r.Sysctl != "" { // scripts know this finding by the sysctl
		code, object = fault.Sysctl, r.Sysctl
		r.Message = "for " + r.Object + ", " + r.Message
	}

	// One finding for each sysctl is enough, unless it is only a note.
	repeated := func(f api.Fault) bool {
		return f.Object == object && (f.Message == r.Message || r.Sysctl != "" && f.Severity != api.Note)
	}
	switch {
	case r.State == needs.Met, r.State == needs.Noted && e.agentKnowsBetter(r), slices.ContainsFunc(*l, repeated):
	case r.State == needs.Unknown && r.Address.IsValid():
		l.beyond(object, r.Message, e.runOnOwner(r.Address))
	case r.State == needs.Unknown:
		l.beyond(object, r.Message, r.Remedy)
	default:
		f := l.add(code, object, "%s", r.Message)
		f.Remedy = r.Remedy
		f.Service, f.Address, f.Interface = r.Service, r.Address, r.Interface
		if r.State == needs.Noted {
			f.Severity = api.Note
		}
	}
}

// agentKnowsBetter reports whether status has r as a fault of this director. Only the agent knows whether its hook has run,
// and what the other directors have.
func (e *exam) agentKnowsBetter(r needs.Result) bool {
	own := e.own()
	return own != nil && slices.ContainsFunc(e.status.NeedsAttention(), func(f api.Fault) bool {
		return f.Code == string(r.Code) && f.Service == r.Service && f.Address == r.Address && slices.Contains(f.Nodes, own.Name)
	})
}

// otherDirectors returns their addresses. Before the first start, any peer may be one.
func (e *exam) otherDirectors() (list []netip.Addr) {
	for _, p := range e.peers {
		isWitness := func(m api.Member) bool { return m.Address == p.address.String() && m.Role == string(configs.Witness) }
		if !slices.ContainsFunc(e.members, isWitness) {
			list = append(list, p.address.Addr())
		}
	}
	return list
}
