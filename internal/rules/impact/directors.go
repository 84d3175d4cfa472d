package impact

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxExamined limits the size of a Question, and the broadcasts that it causes.
const maxExamined = 1000

// A Question asks a director whether it could take VIPs.
type Question struct {
	Added   []ipvs.VIP `json:"added,omitempty"` // the director also asks its neighbours for these
	Changed []ipvs.VIP `json:"changed,omitempty"`
	Kept    []ipvs.VIP `json:"kept,omitempty"`

	Anycast AnycastQuestion `json:"anycast,omitzero"`
	Owned   OwnedQuestion   `json:"owned,omitzero"`

	listed    bool         // the table lists its VIPs
	omitted   []ipvs.VIP   // added or changed, but beyond maxExamined
	routed    []netip.Addr // those of Changed whose traffic depends on routes or rules so far
	ungrouped []netip.Addr // those of Added that are in an anycast group so far
	before    ipvs.Table
	checked   ipvs.Effective // see Knowing
}

// Ask returns the question about the VIPs that a change adds or alters and, if all is set, about the others too.
func Ask(before, after ipvs.Table, all bool) Question {
	q := Question{listed: after.ListsVIPs(), before: before, Anycast: askAnycast(before, after, all), Owned: askOwned(before, after, all)}
	if !all && before.SameVIPs(after) {
		return q
	}
	had := before.OwnedVIPs()
	for _, v := range after.OwnedVIPs() {
		switch i, found := find(had, v.Prefix.Addr()); {
		case found && (ipvs.VIPs{List: had[i : i+1]}).Equal(ipvs.VIPs{List: []ipvs.VIP{v}}):
			if all {
				q.Kept = append(q.Kept, v)
			}
		case len(q.Added)+len(q.Changed) == maxExamined:
			q.omitted = append(q.omitted, v)
		case found:
			q.Changed = append(q.Changed, v)
			if !had[i].Routes.IsZero() || !had[i].Rules.IsZero() {
				q.routed = append(q.routed, v.Prefix.Addr())
			}
		default:
			q.Added = append(q.Added, v)
			if before.AnycastOf(v.Prefix.Addr()) != nil {
				q.ungrouped = append(q.ungrouped, v.Prefix.Addr())
			}
		}
	}
	q.Kept = q.Kept[:min(len(q.Kept), maxExamined-len(q.Added)-len(q.Changed))]
	return q
}

// Empty reports whether there is nothing to ask.
func (q Question) Empty() bool {
	return len(q.VIPs())+len(q.Anycast.VIPs())+len(q.Anycast.Servers)+len(q.Owned.VIPs) == 0
}

// VIPs returns the VIPs of q that have one owner, the kept ones last.
func (q Question) VIPs() []ipvs.VIP { return slices.Concat(q.Added, q.Changed, q.Kept) }

// An Answer has the findings of one director. It can take the VIPs that are missing.
type Answer map[netip.Addr]Finding

// A Finding is what speaks against a VIP on one director.
type Finding struct {
	Obstacle string     `json:"obstacle,omitempty"` // why the director cannot take it
	Routing  string     `json:"routing,omitempty"`  // why it refuses a route or a rule of the VIP
	Abstains bool       `json:"abstains,omitempty"` // the director is set up to take no VIPs at all
	Present  bool       `json:"present,omitempty"`  // another program has put the address on the director
	Occupied bool       `json:"occupied,omitempty"` // and on a VIP interface, so that a new VIP waits
	Own      bool       `json:"own,omitempty"`      // and the director has no other address in that subnet
	Rival    string     `json:"rival,omitempty"`    // the hardware address of a host outside the cluster that has it
	Proxy    string     `json:"proxy,omitempty"`    // that of a router or a cloud's network which answers for it
	Unasked  string     `json:"unasked,omitempty"`  // why the neighbours could not be asked
	Subnet   string     `json:"subnet,omitempty"`   // why it does not fit the director's subnets
	Diverts  string     `json:"diverts,omitempty"`  // which route or rule would catch the cluster's packets
	Absent   netip.Addr `json:"absent,omitzero"`    // a next hop that does not answer

	Unsuited bool `json:"unsuited,omitempty"` // with Obstacle: anycast would do harm on this director
	Server   bool `json:"server,omitempty"`   // the director has the address, which is among AnycastQuestion.Servers

	// See OwnedQuestion and Settings.
	BackupOnly bool   `json:"backup_only,omitempty"`
	Holds      bool   `json:"holds,omitempty"`
	Source     string `json:"source,omitempty"` // the name under which health checks use the address
}

// A Member is a node of the cluster with its answer. A witness has neither Answer nor Silent.
type Member struct {
	Name    string
	Address netip.Addr // of its cluster port
	Port    uint16
	Witness bool
	Answer  Answer
	Silent  string // why a director has given no answer
}

// Judge returns the warnings that follow from the answers to q. Only a VIP that the change adds or alters blocks it.
func (q Question) Judge(members []Member) []api.Warning {
	var w warnings
	takenOver := sync.OnceValue(q.takenOver)
	unproven := sync.OnceValue(q.unproven)
	for i, v := range q.VIPs() {
		a, fresh := v.Prefix.Addr(), i < len(q.Added)+len(q.Changed)
		warn := func(code string, blocks bool, format string, args ...any) {
			w.add(a, api.Warning{Code: code, Blocks: blocks, Message: fmt.Sprintf(format, args...)})
		}
		ungrouped := slices.Contains(q.ungrouped, a)
		t := count(a, members)
		if ungrouped {
			t = count(a, withoutGroup(a, members))
		}
		// With auto, a service may well be on an address that something else provides.
		listed := q.listed || slices.Contains(q.Owned.VIPs, a)
		wanted := listed || ungrouped || t.abstaining < len(t.unable)
		switch {
		case fresh && t.owner != "" && (t.able > 0 || listed):
			warn(NodeAddress, true, ownAddress, t.owner)
		case t.able == 0 && len(t.unable) > 0 && len(t.present) == 0 && wanted && (fresh || len(t.silent) == 0):
			warn(NoDirector, fresh, "no director can take the address (%s)", t.unable)
		case !fresh || len(t.unable) == 0:
		case len(t.occupied) > 0 && i < len(q.Added) && !ungrouped:
			warn(InUse, false, "another program has put the address on %s; the VIP waits on all directors until the address is removed there", strings.Join(t.occupied, ", "))
		case len(t.present) > 0 && wanted:
			warn(InUse, false, "another program has put the address on %s; ipvs-ha cannot take it there until it is removed", strings.Join(t.present, ", "))
		case t.able > 0:
			warn(FewDirectors, false, "not every director can take the address (%s)", t.unable)
		case len(t.present) == 0:
			warn(NoVIP, false, "no director takes the address, so another program must provide it (%s)", t.unable)
		}
		switch {
		case t.owner != "":
		case t.rival != "":
			// A director that has the address may answer from a hardware address that the others do not know.
			isSpared := ungrouped || len(t.present) > 0 || takenOver()[a]
			warn(InUse, !isSpared, "another host (%s) already answers for the address; remove it there, or choose a free address", t.rival)
			if service := cmp.Or(unproven()[a], unproven()[netip.Addr{}]); isSpared && service != (ipvs.ServiceKey{}) {
				warn(InUse, true, "taking it over would stop %s, because no server passes its checks here; start ipvs-ha-checker, and see: ipvs-ha health", service)
			}
		case t.proxy != "":
			warn(Unchecked, false, "not checked whether the address is free, because the network (%s) answers for it, as with proxy ARP or in a cloud", t.proxy)
		}
		if t.able > 0 && t.routing == 0 {
			warn(NoRoute, slices.Contains(q.routed, a), "no director can install a route or a rule (%s)", t.unrouted)
		} else if len(t.unrouted) > 0 {
			warn(Routing, false, "a route or a rule cannot be installed (%s)", t.unrouted)
		}
		if fresh && len(t.diverted) > 0 {
			warn(Diverts, true, "the active director could be cut off from the other nodes (%s); narrow the route or the rule", t.diverted)
		}
		if fresh && len(t.absent) > 0 && len(t.absent) == t.routing { // one director may miss an answer
			warn(NoGateway, false, "the next hop %s does not answer; check via", t.absent[0])
		}
		if fresh && len(t.odd) > 0 {
			warn(Subnet, false, "check the address and its prefix length (%s)", t.odd)
		}
		if ungrouped && len(t.away) > 0 {
			warn(InUse, false, "if the agent on %s is stopped, its host still announces and accepts the address, beside the active director; start the agent, or run there: ipvs-ha release --all", strings.Join(t.away, ", "))
		}
		if fresh && len(t.silent) > 0 {
			warn(Unchecked, false, "not checked on every director (%s)", t.silent)
		}
	}
	for _, v := range q.omitted {
		w.add(v.Prefix.Addr(), api.Warning{Code: Unchecked, Message: fmt.Sprintf("not checked, because the limit is %d for one change; see ipvs-ha status", maxExamined)})
	}
	q.Anycast.judge(&w, members)
	return slices.Concat(w.list("VIP"), q.Anycast.judgeServers(members), q.Owned.judge(members))
}

const ownAddress = "this is the own address of %s, which would be cut off; choose a free address"

// withoutGroup returns the findings about a for the time when the directors have removed it from the interfaces of its
// group. Until then it looks like the address of another program.
func withoutGroup(a netip.Addr, members []Member) []Member {
	members = slices.Clone(members)
	for i, m := range members {
		if f := m.Answer[a]; f.Present {
			if f.Present = false; !f.Abstains {
				f.Obstacle = ""
			}
			members[i].Answer = Answer{a: f}
		}
	}
	return members
}

// A tally combines the findings of all members about one VIP.
type tally struct {
	able, abstaining, unsuited int
	routing                    int // those of able that accept its routes and rules
	unable, silent, unrouted   reasons
	diverted, odd              reasons
	absent                     []netip.Addr
	present, occupied, away    []string
	owner, rival, proxy        string
}

func count(a netip.Addr, members []Member) (t tally) {
	for _, m := range members {
		f := m.Answer[a]
		if m.Address == a || f.Own {
			t.owner = m.Name
		}
		if f.Present {
			t.present = append(t.present, m.Name)
		}
		if f.Occupied {
			t.occupied = append(t.occupied, m.Name)
		}
		if m.Silent != "" {
			t.away = append(t.away, m.Name)
		}
		t.unrouted.add(m.Name, f.Routing)
		t.diverted.add(m.Name, f.Diverts)
		t.odd.add(m.Name, f.Subnet)
		t.silent.add(m.Name, cmp.Or(m.Silent, f.Unasked))
		t.unable.add(m.Name, f.Obstacle)
		if f.Absent.IsValid() {
			t.absent = append(t.absent, f.Absent)
		}
		if f.Abstains {
			t.abstaining++
		}
		if f.Unsuited {
			t.unsuited++
		}
		if f.Obstacle == "" && m.Answer != nil {
			t.able++
			if f.Routing == "" {
				t.routing++
			}
		}
		t.proxy = cmp.Or(t.proxy, f.Proxy)
	}

	// One director may take a proxy for a host, for example because it has missed an answer.
	for _, m := range members {
		rival := m.Answer[a].Rival
		if !slices.ContainsFunc(members, func(o Member) bool { return o.Answer[a].Proxy == rival }) {
			t.rival = cmp.Or(t.rival, rival)
		}
	}
	return t
}

type (
	reason  struct{ node, text string }
	reasons []reason
)

func (list *reasons) add(node, text string) {
	if text != "" {
		*list = append(*list, reason{node, text})
	}
}

// String gives each reason once, after its nodes.
func (list reasons) String() string {
	nodes := map[string][]string{}
	for _, r := range list {
		nodes[r.text] = append(nodes[r.text], r.node)
	}
	var parts []string
	for text, names := range nodes {
		slices.Sort(names)
		parts = append(parts, strings.Join(names, ", ")+": "+text)
	}
	slices.Sort(parts)
	return strings.Join(parts, "; ")
}
