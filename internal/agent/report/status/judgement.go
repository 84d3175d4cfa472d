package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// The beginnings of api.Fault.Impact.
const (
	nobodyServes = "NOBODY SERVES"
	twoOwners    = "TWO OWNERS"
	someOutage   = "OUTAGE" // the clients of other addresses or services may be served
	uncertain    = " as far as this node can see"
)

// A review is a judgement in the making: that of the cluster, or of one of view.holdings.
type review struct {
	view
	*findings
	serving *api.Serving
	owner   *api.NodeStatus // of serving; nil: nobody serves, or it sent no report
	// unheard means that a director may serve the holding's addresses without this node's knowledge.
	unheard bool
}

// findings are what the reviews of one judgement share.
type findings struct {
	faults []api.Fault
	// reports has the members' own, which a holding's view narrows to its group.
	reports []api.NodeStatus
	moving  bool // a group has no owner, and nothing says why
	// verdicts has those of the groups that have clients.
	verdicts []clients.Verdict
}

// judge is the only place that decides how the cluster is doing. It sets Serving, Default, Groups, Judgement and Faults,
// most serious first. Each condition needs proof, or else a fault that needs attention, so that a program that reads only
// the faults comes to the same result. It reports whether the members may have answered at different moments of a move.
func (v view) judge(s *api.Status) (mayBeAMove bool) {
	v.nodes = withoutOptional(v.nodes)
	r := review{view: v, findings: &findings{reports: v.nodes}}
	var parts []*review
	for _, holding := range v.holdings() {
		parts = append(parts, r.begin(holding))
	}
	each := func(condition func(*review) string) string {
		result := api.ConditionMet
		for _, p := range parts {
			result = worst(result, condition(p))
		}
		return result
	}
	j := api.Judgement{
		OneOwner:     worst(each((*review).oneOwner), r.waitingVIPs(parts), r.announced()),
		Working:      worst(r.groupsWorking(), each((*review).working)),
		CurrentTable: r.currentTable(),
		Standby:      each((*review).standby),
	}
	r.serving, s.Groups = parts[0].whoServes(), v.summaries()
	s.Default = new(parts[0].describeDefault())
	parts[0].judgeClients(s.Default)
	for i := range s.Groups {
		r.ofAnycast(s.Groups[i]).judgeClients(&s.Groups[i])
	}
	for i, p := range parts[1:] {
		g := p.describe(v.owned[i])
		p.judgeClients(&g)
		s.Groups = append(s.Groups, g)
	}
	slices.SortStableFunc(s.Groups, func(a, b api.GroupSummary) int { return cmp.Compare(a.Name, b.Name) })
	r.faults = append(r.faults, v.advice()...)
	r.wordPractice()
	r.arrange()
	r.conclude(&j)
	s.Serving, s.Faults, s.Judgement = r.serving, r.faults, &j
	for i, f := range s.Faults {
		s.Faults[i].Everywhere = clients.FailsEverywhere(*s, f)
		s.Faults[i].Planned = r.isPlanned(f)
	}
	return r.moving || r.find("", fault.TwoOwners, fault.VIPUnowned) != nil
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
		if slices.Contains(codes, fault.Code(f.Code)) && r.concerns(f) && (node == "" || slices.Contains(f.Nodes, node)) && (found == nil || rank(f) < rank(*found)) {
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
	f := newFault(code, message, nodes...)
	r.own(&f)
	r.faults = append(r.faults, f)
	return &r.faults[len(r.faults)-1]
}

func newFault(code fault.Code, message string, nodes ...string) api.Fault {
	f := reply.Fault(code, message)
	f.Nodes = nodes
	return f
}

// own makes f a fault of this view's group alone, if there are others.
func (v view) own(f *api.Fault) {
	if v.group != "" && len(v.owned) > 0 {
		f.Groups = ipvs.GroupNamesOf(v.group)
	}
	if v.named() {
		f.Group, f.Object = v.group, cmp.Or(f.Object, "group "+v.group)
	}
}

// blameFor makes f an outage of this review's group. If f counts for other groups too, they keep a copy.
func (r *review) blameFor(f *api.Fault, impact, reason string) {
	rest, others := *f, f.Groups.List()
	if f.Groups.IsZero() && len(r.owned) > 0 {
		others = r.inUse()
	}
	others = slices.DeleteFunc(others, func(name string) bool { return name == r.group })
	r.own(f)
	raise(f, impact, reason)
	if rest.Groups = ipvs.GroupNamesOf(others...); len(others) > 0 {
		r.faults = append(r.faults, rest)
	}
}

// raise makes f an outage.
func raise(f *api.Fault, impact, reason string) {
	f.Severity, f.Impact, f.Reason = api.Outage, impact, reason
}

// allVIPs returns the impact of an outage of all addresses of the group.
func (v view) allVIPs() string {
	if !v.named() && len(v.groups)+len(v.owned) > 0 {
		return nobodyServes + " group default"
	}
	return nobodyServes + v.label("")
}

// label returns the words that name the group after a preposition. The default group has none.
func (v view) label(preposition string) string {
	if !v.named() {
		return ""
	}
	return preposition + " group " + v.group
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
		// Without the flag, the command would move another group.
		if !f.Concerns(api.DefaultGroup) && !strings.Contains(f.Remedy, "--group") {
			f.Remedy = strings.ReplaceAll(f.Remedy, "ipvs-ha transfer NODE", "ipvs-ha transfer NODE --group "+f.Groups.List()[0])
		}
		if len(f.Nodes) == 1 {
			f.Remedy = strings.ReplaceAll(f.Remedy, "NODE", f.Nodes[0])
		}
		if f.Severity == api.Outage && f.Impact == "" { // the reason why no director serves
			if f.Impact = r.allVIPs(); f.Code == api.FaultCutOff || f.Code == string(fault.Election) && r.mayMissTheLeader() {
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
	case r.onlyForms():
		j.Title = forming
	case j.Title != "" || urgent == 0 || r.weakened():
	case urgent == 1:
		j.Title = "1 fault needs attention"
	default:
		j.Title = fmt.Sprintf("%d faults need attention", urgent)
	}

	// This note belongs in the title, because the operator probably expects the opposite.
	if f := r.find("", fault.SecondCopy); f != nil && j.State != api.JudgedOutage {
		j.Title = strings.TrimPrefix(j.Title+"; a second copy of "+f.Object+" runs on "+shorten.SomeOf(f.Nodes), "; ")
	}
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
