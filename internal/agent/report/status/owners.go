package status

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// takeoverSeconds is how long a new owner may take to add all VIPs.
const takeoverSeconds = 3

// oneOwner looks for proof that each address of the group has exactly one owner.
func (r *review) oneOwner() string {
	if owners := r.owners(); len(owners) > 1 {
		f := reply.Fault(fault.TwoOwners, "each accepts packets for the VIPs")
		f.Nodes = owners
		reason := strings.Join(owners, " and ") + " accept packets for the same VIPs"
		if cause := r.find("", fault.Copied, fault.OtherCluster); cause != nil {
			reason, f.Remedy = reason+" ("+cause.Message+")", cause.Remedy
		}
		r.own(&f)
		raise(&f, twoOwners+r.label(" of"), reason)
		r.faults = slices.Insert(r.faults, 0, f)
		return api.ConditionUnmet
	}
	switch {
	case r.onlyGroups():
		return api.ConditionMet
	case r.serving == nil:
		return api.ConditionUnmet
	case r.owner == nil:
		return r.unknownOwner()
	case r.strangers():
		return api.ConditionUnmet
	case r.owner.Fence == "" && r.vips > 0: // another program moves the addresses
		return api.ConditionExcused
	}
	return worst(r.ownsAll(), r.uncontested())
}

// uncontested looks for a host outside the lease that answers for a VIP. A note may be a takeover in progress.
func (r *review) uncontested() string {
	if f := r.find(r.owner.Name, fault.VIPContested); f != nil {
		return explainedBy(f)
	}
	return api.ConditionMet
}

// whoServes returns the serving director as the status shows it, or nil.
func (r *review) whoServes() *api.Serving {
	f := r.find("", fault.VIPWaits)
	if f == nil || r.owner == nil {
		return r.serving
	}
	s := *r.serving // the owner's report has the original
	s.VIPsWait = r.vips > 0 && r.owner.VIPCount == 0 && f.More+1 >= r.vips
	return &s
}

// owners returns the directors that accept packets for the addresses of the group.
func (v view) owners() (names []string) {
	if v.onlyGroups() {
		return nil
	}
	for _, n := range v.nodes {
		passes := n.Fence == string(vip.FenceOpen) || n.Fence == string(vip.FenceOff)
		if n.State != api.StateUnreachable && (n.Serving != nil || passes && n.VIPCount > 0) {
			names = append(names, n.Name)
		}
	}
	if p := v.state.Pair; p.Alone && p.PeerAlone && len(names) == 1 && names[0] != p.PeerName && !slices.ContainsFunc(v.rivals(), func(o cluster.OtherDirector) bool { return o.ID == p.Peer }) {
		names = append(names, p.PeerName)
	}
	for _, o := range v.rivals() {
		if o.Serves && len(names) > 0 && slices.Contains(names, o.Name) { // a copy, or a replaced host
			names = append(names, o.Address)
		} else if o.Serves && len(names) > 0 {
			names = append(names, o.Name)
		}
	}
	slices.Sort(names)
	return names
}

// unknownOwner makes sure that an owner without a report needs attention, even if it is drained.
func (r *review) unknownOwner() string {
	if f := r.find(r.serving.Node, fault.Unreachable); f != nil {
		f.Severity = api.Attention
		f.Planned = false
	} else if r.find("", fault.OtherCluster) == nil {
		r.faults = append(r.faults, newFault(fault.Unreachable, "serves, but cannot be reached", r.serving.Node))
	}
	return api.ConditionUnmet
}

// strangers reports whether a director may serve without this node's knowledge. A fault says so already.
func (r *review) strangers() bool {
	if r.find("", fault.OtherCluster, fault.Copied) != nil {
		return true
	}
	lone := r.find("", fault.ServesAlone)
	return lone != nil && lone.Severity != api.Note && !r.state.Pair.HearsPeer
}

// ownsAll looks for each VIP on the owner.
func (r *review) ownsAll() string {
	missing, count := r.missing()
	if count == 0 {
		return api.ConditionMet
	}
	if f := r.find("", fault.VIPWaits); f != nil && f.More+1 >= count { // the other program serves them
		return explainedBy(f)
	} else if f != nil {
		missing, count = slices.DeleteFunc(missing, func(a netip.Addr) bool { return a == f.Address }), count-f.More-1
	}
	f := r.causeOfMissing(missing)
	if f != nil && f.Severity == api.Note || f == nil && !r.overdue(missing) {
		return api.ConditionExcused
	}
	if rest := without(missing, r.owner.OccupiedVIPs); f != nil && len(rest) < len(missing) { // their clients reach the owner
		if missing, count = rest, count-len(missing)+len(rest); count <= 0 {
			return api.ConditionUnmet
		} else if other := r.causeOfMissing(rest); other != nil && other.Severity != api.Note {
			f = other
		}
	}
	what := fmt.Sprintf("%d of the VIPs", count)
	if len(missing) > 0 {
		what = shorten.AndMore(missing[0].String(), count)
	} else {
		what += r.label(" of")
	}
	if f == nil {
		f = r.add(fault.VIPUnowned, "serves, but does not have "+what, r.owner.Name)
		if len(missing) > 0 {
			f.Address, f.More = missing[0], count-1
		}
	}
	r.blameFor(f, nobodyServes+" "+what, r.owner.Name+" "+r.lacksBecause(*f))
	return api.ConditionUnmet
}

func (v view) lacksBecause(f api.Fault) string {
	switch {
	case f.Code != string(fault.VIPUnowned):
		return "cannot take the address (" + f.Message + ")"
	case v.named():
		return "is the owner of group " + v.group + ", but lacks the address"
	}
	return "is the active director, but lacks the address"
}

// missing returns the VIPs that the owner lacks, and their number. A very long list of addresses is cut short in
// the report, and then only the number is known.
func (r *review) missing() (list []netip.Addr, count int) {
	if r.owner.VIPCount > len(r.owner.VIPs) {
		return nil, max(r.vips-r.owner.VIPCount, 0)
	}
	list = without(r.table.addresses, r.owner.VIPs)
	return list, len(list)
}

// causeOfMissing returns the owner's fault that keeps it from having these VIPs, or nil.
func (r *review) causeOfMissing(missing []netip.Addr) *api.Fault {
	for i, f := range r.faults {
		if f.Code == string(fault.VIP) && slices.Contains(f.Nodes, r.owner.Name) && slices.Contains(missing, f.Address) {
			return &r.faults[i]
		}
	}
	if f := r.find(r.owner.Name, fault.VIPLink); f != nil {
		return f
	}
	if f := r.find(r.owner.Name, fault.VIP); f != nil && (len(missing) == 0 || !f.Address.IsValid() && f.Interface == "") {
		return f // of all addresses
	}
	return nil
}

// overdue reports whether the owner has had time to add one of the missing VIPs.
func (r *review) overdue(missing []netip.Addr) bool {
	switch {
	case r.serving.Seconds < takeoverSeconds, r.owner.AppliedRevision > r.table.revision: // a newer table may lack them
		return false
	case len(missing) == 0:
		return len(r.table.fresh) == 0
	}
	return len(without(missing, r.table.fresh)) > 0
}

// without returns the addresses of list that are not in others.
func without(list, others []netip.Addr) (rest []netip.Addr) {
	skip := make(map[netip.Addr]bool, len(others))
	for _, a := range others {
		skip[a] = true
	}
	for _, a := range list {
		if !skip[a] {
			rest = append(rest, a)
		}
	}
	return rest
}
