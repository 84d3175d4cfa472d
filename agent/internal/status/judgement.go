package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/reply"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/shorten"
)

// The beginnings of api.Fault.Impact.
const (
	nobodyServes = "NOBODY SERVES"
	twoOwners    = "TWO OWNERS"
	someOutage   = "OUTAGE" // the clients of other addresses or services may be served
	uncertain    = " as far as this node can see"
)

// A review is a judgement in the making.
type review struct {
	view
	serving *api.Serving
	owner   *api.NodeStatus // of serving; nil: nobody serves, or it sent no report
	faults  []api.Fault

	lostVIPs     bool // no client of an address outside groups gets an answer
	lostGroups   int  // groups whose clients get nothing
	lostServices bool // no client of any service gets an answer
}

// judge is the only place that decides how the cluster is doing. It sets Serving, Groups, Judgement and Faults, most
// serious first. Each condition needs proof, or else a fault that needs attention, so that a program that reads only
// the faults comes to the same result.
func (v view) judge(s *api.Status) {
	r := review{view: v}
	r.serving, r.faults = v.reported()
	if r.serving != nil {
		if i := slices.IndexFunc(v.nodes, func(n api.NodeStatus) bool { return n.Name == r.serving.Node && n.State != api.StateUnreachable }); i >= 0 {
			r.owner = &v.nodes[i]
		}
	}
	j := api.Judgement{OneOwner: worst(r.oneOwner(), r.announced()), Working: r.working(), CurrentTable: r.currentTable(), Standby: r.standby()}
	r.judgeServices()
	r.faults = append(r.faults, v.advice()...)
	r.arrange()
	r.conclude(&j)
	s.Serving, s.Faults, s.Groups, s.Judgement = r.serving, r.faults, v.summaries(), &j
}

// worst returns the worst result of a condition's parts.
func worst(results ...string) string {
	for _, result := range []string{api.ConditionUnmet, api.ConditionExcused} {
		if slices.Contains(results, result) {
			return result
		}
	}
	return api.ConditionMet
}

// find returns the most serious fault with one of the codes, or nil. If node is not "", it must have the fault.
func (r *review) find(node string, codes ...fault.Code) (found *api.Fault) {
	for i, f := range r.faults {
		if slices.Contains(codes, fault.Code(f.Code)) && (node == "" || slices.Contains(f.Nodes, node)) && (found == nil || rank(f) < rank(*found)) {
			found = &r.faults[i]
		}
	}
	return found
}

// explainedBy returns the result of a condition that is not met because of f. A note is planned work, or a fault in
// its period of grace.
func explainedBy(f *api.Fault) string {
	if f.Severity == api.Note {
		return api.ConditionExcused
	}
	return api.ConditionUnmet
}

// add lists a new fault of these nodes. The result is valid until the next call.
func (r *review) add(code fault.Code, message string, nodes ...string) *api.Fault {
	f := reply.Fault(code, message)
	f.Nodes = nodes
	r.faults = append(r.faults, f)
	return &r.faults[len(r.faults)-1]
}

// raise makes f an outage.
func raise(f *api.Fault, impact, reason string) {
	f.Severity, f.Impact, f.Reason = api.Outage, impact, reason
}

// allVIPs returns the impact of an outage of all addresses outside groups.
func (v view) allVIPs() string {
	if len(v.groups) > 0 {
		return nobodyServes + " the VIPs outside groups"
	}
	return nobodyServes
}

func rank(f api.Fault) int {
	return slices.Index([]api.Severity{api.Outage, api.Attention, api.Note}, f.Severity)
}

// arrange puts the most serious fault first, and completes each.
func (r *review) arrange() {
	slices.SortStableFunc(r.faults, func(a, b api.Fault) int { return cmp.Compare(rank(a), rank(b)) })
	for i := range r.faults {
		f := &r.faults[i]
		if f.Nodes = slices.Clip(f.Nodes); f.Nodes == nil {
			f.Nodes = []string{}
		}
		if len(f.Nodes) == 1 {
			f.Remedy = strings.ReplaceAll(f.Remedy, "NODE", f.Nodes[0])
		}
		if f.Severity == api.Outage && f.Impact == "" { // the reason why no director serves
			if f.Impact = r.allVIPs(); f.Code == api.FaultCutOff {
				f.Impact += uncertain
			}
			f.Reason = cmp.Or(f.Reason, sentence(*f))
		}
	}
}

// sentence returns the cause of f without a colon after its nodes, or "" if that reads no better.
func sentence(f api.Fault) string {
	nodes := strings.Join(f.Nodes, ", ")
	switch code := fault.Code(f.Code); {
	case nodes != "" && (code == fault.CutOff || code == fault.NoMajority || code == fault.Unreachable || code == fault.NotJoined):
		return nodes + " " + f.Message
	case len(f.Nodes) == 1:
		f.Nodes = nil
		return "on " + nodes + ", " + f.Cause()
	}
	return ""
}

// conclude derives the state and the title from the arranged faults.
func (r *review) conclude(j *api.Judgement) {
	urgent := len(api.Status{Faults: r.faults}.NeedsAttention())
	j.State = api.JudgedOK
	if urgent > 0 {
		j.State = api.JudgedAttention
	}
	j.Service, j.Title = r.service()
	switch {
	case urgent > 0 && r.faults[0].Severity == api.Outage:
		f := r.faults[0]
		j.State, j.Title, j.Cause = api.JudgedOutage, sentenceCase(f.Impact), cmp.Or(f.Reason, f.Cause())
		if j.Service != api.ServiceNone {
			j.Service = api.ServicePartial
		}
	case j.Title != "" || urgent == 0 || r.weakened():
	case urgent == 1:
		j.Title = "1 fault needs attention"
	default:
		j.Title = fmt.Sprintf("%d faults need attention", urgent)
	}
}

// service returns what clients get, and a title if some get nothing.
func (r *review) service() (service, title string) {
	t, unserved := r.table, api.ServicePartial
	if t.closed.count+t.empty.count == t.services && len(t.bare) == 0 {
		unserved = api.ServiceNone
	}
	switch sick, waits := r.find("", fault.NoHealthyServer), r.find("", fault.VIPWaits); {
	case r.lostServices, (r.lostVIPs || r.vips == 0) && r.lostGroups == len(r.groups) && (r.lostVIPs || r.lostGroups > 0):
		return api.ServiceNone, ""
	case r.vips+len(r.groups)+t.services == 0:
		return api.ServiceIdle, ""
	case sick != nil:
		return api.ServicePartial, "no healthy server in " + sick.Object
	case t.closed.count > 0:
		return unserved, "no server takes new connections in " + t.closed.String()
	case t.empty.count > 0:
		return unserved, "no server in " + t.empty.String()
	case waits != nil:
		return api.ServicePartial, "another program has " + shorten.AndMore(waits.Address.String(), waits.More+1)
	case r.weakened(), r.find("", fault.FewHealthyServers, fault.ServersDown, fault.GroupPartial) != nil:
		return api.ServiceDegraded, ""
	}
	return api.ServiceFull, ""
}

// weakened reports whether the words for who serves are bad news themselves.
func (r *review) weakened() bool {
	return r.serving != nil && r.serving.Alone || r.find("", fault.GroupInReserve) != nil
}

// sentenceCase returns an impact with only its first letter in upper case.
func sentenceCase(impact string) string {
	for _, lead := range []string{nobodyServes, twoOwners, someOutage} {
		if rest, ok := strings.CutPrefix(impact, lead); ok {
			return lead[:1] + strings.ToLower(lead[1:]) + rest
		}
	}
	return impact
}
