package impact

import (
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxServers limits the real servers in a Question.
const maxServers = 10_000

// An AnycastQuestion asks a director whether it could serve addresses of groups.
type AnycastQuestion struct {
	Added []netip.Addr `json:"added,omitempty"` // new in groups
	Kept  []netip.Addr `json:"kept,omitempty"`
	// Servers are real servers that are new in a service of a group, sorted. None may be the director itself.
	Servers []netip.Addr `json:"servers,omitempty"`

	held    []netip.Addr // those of Added that have one owner so far
	omitted int          // servers beyond maxServers
}

// askAnycast is Ask for the anycast groups. It visits all services only if the groups have changed.
func askAnycast(before, after ipvs.Table, all bool) (q AnycastQuestion) {
	if len(after.Anycast()) == 0 {
		return q
	}
	regrouped := !before.Anycast().Equal(after.Anycast())
	if regrouped || all {
		had := before.OwnedVIPs()
		for _, g := range after.Anycast() {
			for _, a := range g.VIPs {
				if before.AnycastOf(a) == nil {
					q.Added = append(q.Added, a)
				} else if all {
					q.Kept = append(q.Kept, a)
				}
				if _, found := find(had, a); found {
					q.held = append(q.held, a)
				}
			}
		}
	}
	servers := map[netip.Addr]bool{}
	for have, want := range changedAnycast(before, after) {
		known := map[netip.Addr]bool{}
		if have != nil {
			for _, d := range have.Destinations {
				known[d.Addr.Addr()] = true
			}
		}
		for _, d := range want.Destinations {
			if !known[d.Addr.Addr()] {
				servers[d.Addr.Addr()] = true
			}
		}
	}
	q.Servers = slices.SortedFunc(maps.Keys(servers), netip.Addr.Compare)
	if len(q.Servers) > maxServers {
		q.Servers, q.omitted = q.Servers[:maxServers], len(q.Servers)-maxServers
	}
	return q
}

// changedAnycast yields each service of a group in after that may have changed, after its former version. That is nil
// if it was missing, or in no group.
func changedAnycast(before, after ipvs.Table) iter.Seq2[*ipvs.Service, *ipvs.Service] {
	return func(yield func(have, want *ipvs.Service) bool) {
		since := before
		if !before.Anycast().Equal(after.Anycast()) {
			since = ipvs.Table{}
		}
		for _, want := range ipvs.Unshared(since, after) {
			if want == nil || after.AnycastOf(want.Key.Addr) == nil {
				continue
			}
			var have *ipvs.Service
			if before.AnycastOf(want.Key.Addr) != nil {
				have = before.Service(want.Key)
			}
			if !yield(have, want) {
				return
			}
		}
	}
}

// VIPs returns all addresses of groups in q, the kept ones last.
func (q AnycastQuestion) VIPs() []netip.Addr { return slices.Concat(q.Added, q.Kept) }

// judge adds the warnings about the addresses to w.
func (q AnycastQuestion) judge(w *warnings, members []Member) {
	for i, a := range q.VIPs() {
		fresh, t := i < len(q.Added), count(a, members)
		warn := func(code string, blocks bool, format string, args ...any) {
			w.add(a, api.Warning{Code: code, Blocks: blocks, Message: fmt.Sprintf(format, args...)})
		}
		switch {
		case fresh && t.owner != "":
			warn(NodeAddress, true, ownAddress, t.owner)
		case t.able == 0 && len(t.unable) > 0 && (fresh || len(t.silent) == 0):
			warn(NoDirector, fresh, "no director can take the address (%s)", t.unable)
		case !fresh:
		case t.unsuited > 0:
			warn(NoAnycast, true, "anycast cannot work on every director (%s)", t.unable)
		case len(t.unable) > 0:
			warn(FewDirectors, false, "not every director can take the address (%s)", t.unable)
		}
		if fresh && t.owner == "" && len(t.present) > 0 && !slices.Contains(q.held, a) {
			warn(InUse, false, "another program has put the address on %s, so the routing daemon may announce it while the director does not serve; remove it there", strings.Join(t.present, ", "))
		}
		if fresh && len(t.silent) > 0 {
			warn(Unchecked, false, "not checked on every director (%s)", t.silent)
		}
	}
}

// judgeServers returns the warnings about the real servers.
func (q AnycastQuestion) judgeServers(members []Member) []api.Warning {
	var w warnings
	for _, a := range q.Servers {
		var silent reasons
		for _, m := range members {
			director := m.Answer != nil || m.Silent != ""
			if m.Answer[a].Server || director && m.Address == a {
				w.add(a, api.Warning{Code: NoAnycast, Blocks: true, Message: "this is the director " + m.Name +
					", which cannot be a real server of an anycast service, because it would balance the forwarded packets again; use another host"})
			}
			silent.add(m.Name, m.Silent)
		}
		if len(silent) > 0 && len(q.Added) == 0 { // otherwise the addresses have this warning
			w.add(a, api.Warning{Code: Unchecked, Message: fmt.Sprintf("not checked whether it is a director (%s)", silent)})
		}
	}
	list := w.list("server")
	if q.omitted > 0 {
		list = append(list, api.Warning{Code: Unchecked, Message: fmt.Sprintf(
			"%d servers: not checked whether they are directors, because the limit is %d for one change", q.omitted, maxServers)})
	}
	return list
}
