// Package clients decides what the clients of a group get, and why.
//
// Judge is the only rule for that. The first lines of status, its rows, the page, the metrics and the record of service
// show its result. The package does no I/O and reads no clock, and nothing here moves a VIP.
//
// The worst Cause gives the state, and all causes decide what the record of service says:
//
//	cause                    state          record
//	Everyone                 not served     an outage
//	Everyone, but Unsure     unknown        an outage with Cause.Outage, otherwise unknown
//	WholeVIP                 partly served  an outage with Cause.Outage, otherwise unknown
//	SomeClients              partly served  service
//
// Real clients decide whether there is an outage, and the diagnoses say why. Judge makes a cause of a port whose
// measured clients fail, and lets fresh replies overrule what it has only inferred. To change when a port counts as
// failing, change package rule, beginning with internal/agent/sensors/handshakes/rule/port_test.go, and add no cause
// here.
//
// The commands and the page have no rule of their own. why, health and "service show" begin with the status, through
// Report.
package clients

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Facts are all that is known of one group.
type Facts struct {
	Group    api.GroupSummary
	Services Services
	// Networks is the number of networks in which the group has VIPs.
	Networks int
	// Directors are those that get the group's traffic, and have sent a report.
	Directors []Director
	// Faults are those of all nodes that count for the group.
	Faults []api.Fault
	// Unheard means that a director may serve the group without this node's knowledge.
	Unheard bool
}

// A Director is the report of a director for one group; see api.NodeStatus.For.
type Director struct {
	api.NodeStatus
	// Checks has the tracked checks that count for the group, apart from optional ones.
	Checks []Check
	// Listens means that a tracked program passes, and is known to listen for the group's VIPs.
	Listens bool
	// Silent names a VIP interface on which nothing is heard, although a gateway used to answer.
	Silent string
	// Unanswered is api.Signs.Unanswered.
	Unanswered bool
	// Ports has the measured ports of the group. The others are as in api.Signs.
	Ports                               []api.Port
	ServesPort, Replies, ProgramReplies bool
	Refuted                             int
}

// A Check is the state of a tracked check.
type Check struct {
	Kind    string
	Primary bool
	// Failure is empty if the check passes.
	Failure string
	// NeverPassed is as in api.Tracked.
	NeverPassed bool
	// PortClosed means that the Failure is only a port on which the program no longer listens. Reconfigured means that it
	// seems to run without that port on purpose.
	PortClosed, Reconfigured bool
	// StaysClosed is as in api.Signs.
	StaysClosed bool
	// Unstarted means that the program could be neither started nor checked. It may run nevertheless.
	Unstarted bool
}

// IsProgram reports whether a tracked check of that kind tells of the program that clients come for. They may not
// need an interface or a gateway, and a file is often only a switch for maintenance.
func IsProgram(kind string) bool { return kind != "interface" && kind != "gateway" && kind != "file" }

// A Verdict says what the clients of a group get.
type Verdict struct {
	// State is one of the values of api.GroupSummary.Clients. It is empty if the group has no clients.
	State string
	// Causes says why they are not all served, the worst first.
	Causes []Cause
	// Lost means that, by their reports, the directors which this node hears serve no client. One that it does not hear may do so.
	Lost bool
	// Elsewhere means that the group is Lost, but that such a director is likely to escape the Causes.
	Elsewhere bool
}

// Why returns the worst cause for people, or "".
func (v Verdict) Why() string {
	if len(v.Causes) == 0 {
		return ""
	}
	return v.Causes[0].Text
}

// A Kind is the kind of a Cause.
type Kind int

// The kinds of cause.
const (
	// NoReport means that no director reports that it serves the group.
	NoReport Kind = iota
	// Ownership means that a VIP has no owner, or two.
	Ownership
	// Blocked means that the owner has a fault with which it cannot serve yet.
	Blocked
	// CutOff means that a director has lost the network on Cause.Fault.Interface.
	CutOff
	// Program means that Director.Checks[Cause.Check] fails.
	Program
	// Starting means that a program that follows the VIPs does not answer yet.
	Starting
	// Servers means that services lack servers that take connections and answer.
	Servers
	// Suspicion means that a note suggests that clients do not reach the director or its program.
	Suspicion
	// Inherited means that only an earlier owner has seen why clients get nothing.
	Inherited
	// Measured means that the connections to Cause.Port fail.
	Measured
)

// A Reach says how many of a group's clients a Cause hits.
type Reach int

// The reaches, from least to most.
const (
	SomeClients Reach = iota
	// WholeVIP means all clients of at least one VIP or program.
	WholeVIP
	Everyone
)

// A Cause is one reason why clients get nothing.
type Cause struct {
	Kind  Kind
	Reach Reach
	// Unsure means that these clients may be served nevertheless.
	Unsure bool
	// Presumed means that the cause rests on health checks alone, while the servers still get the connections.
	Presumed bool
	// Outage means that the group has an outage, even if the cause leaves some clients served.
	Outage bool
	// Node is the director that has the cause, or empty.
	Node string
	// Text says what is wrong, without naming Node. Title replaces it in the first line of status, if it is not empty.
	Text, Title string

	// Fault is the one that shows the cause, if any.
	Fault api.Fault
	// Codes has those of the faults that tell of a lack of Servers. It is empty if an operator has taken them out.
	Codes []fault.Code
	// Check is an index of Director.Checks.
	Check int
	// StaysClosed and Reconfigured are those of that check.
	StaysClosed, Reconfigured bool
	// Port is the one that was Measured.
	Port api.Port

	neverPassed bool
	// untried means that the check has only looked for a process.
	untried bool
}

// certain reports whether c leaves no client served.
func (c Cause) certain() bool { return c.Reach == Everyone && !c.Unsure }

func (c Cause) rank() int {
	switch {
	case c.certain():
		return 0
	case c.Reach == Everyone:
		return 1
	case c.Outage:
		return 2
	case !c.Unsure:
		return 3
	}
	return 4
}

// Judge says what the clients of a group get. It judges the group by its own directors, services and programs.
func Judge(f Facts) Verdict {
	if !f.hasClients() {
		return Verdict{}
	}
	if len(f.Directors) == 0 {
		return verdictOf([]Cause{f.withoutDirector()})
	}
	var all Verdict
	for i, d := range f.Directors {
		own := verdictOf(f.causesOn(d))
		if i > 0 {
			own.State = together(all.State, own.State)
		}
		all = Verdict{State: own.State, Causes: append(all.Causes, own.Causes...)}
	}
	slices.SortStableFunc(all.Causes, WorstFirst)
	all.Lost = all.State == api.ClientsNotServed
	all.Elsewhere = all.Lost && f.mayBeServedElsewhere(all.Causes)
	if all.Elsewhere || all.Lost && mayBeMistyped(all.Causes) {
		all.State = api.ClientsUnknown
	}
	return all
}

// together returns the state of a group whose clients reach directors with these states.
func together(a, b string) string {
	serves := func(state string) bool { return state == api.ClientsServed || state == api.ClientsPartly }
	switch {
	case a == b:
		return a
	case serves(a) || serves(b):
		return api.ClientsPartly
	}
	return api.ClientsUnknown
}

// mayBeServedElsewhere reports whether a director that this node does not hear is likely to escape the causes. An owner
// that hears its network, but not its peer, takes that peer to be down.
func (f Facts) mayBeServedElsewhere(causes []Cause) bool {
	cutOff := slices.ContainsFunc(causes, func(c Cause) bool { return c.Kind == CutOff || c.Fault.Code == string(fault.VIPLink) })
	// The health checks of a lone director that is cut off fail even if the servers work.
	ownChecks := len(f.Directors) == 1 && slices.Contains(causes[0].Codes, fault.NoHealthyServer)
	local := causes[0].Node != "" || cutOff && ownChecks
	return f.Unheard && local && (!f.Group.OneOwner || cutOff)
}

// mayBeMistyped reports whether only checks that have never passed say that no client is served.
func mayBeMistyped(causes []Cause) bool {
	return !slices.ContainsFunc(causes, func(c Cause) bool { return c.certain() && !c.neverPassed })
}

// WorstFirst orders causes.
func WorstFirst(a, b Cause) int { return cmp.Compare(a.rank(), b.rank()) }

func verdictOf(causes []Cause) Verdict {
	for i, c := range causes {
		causes[i].Outage = c.Outage || c.certain()
	}
	slices.SortStableFunc(causes, WorstFirst)
	switch {
	case len(causes) == 0:
		return Verdict{State: api.ClientsServed}
	case causes[0].Reach != Everyone:
		return Verdict{State: api.ClientsPartly, Causes: causes}
	case causes[0].Unsure:
		return Verdict{State: api.ClientsUnknown, Causes: causes}
	}
	return Verdict{State: api.ClientsNotServed, Causes: causes, Lost: true}
}

// hasClients reports whether the group has a VIP, or a service whose address another program manages.
func (f Facts) hasClients() bool { return f.Group.VIPCount > 0 || f.Services.Total > 0 }

// withoutDirector returns the cause of a group for which no director has sent a report.
func (f Facts) withoutDirector() Cause {
	c := Cause{Kind: NoReport, Reach: Everyone, Unsure: true, Text: "no director reports that it serves the group"}
	switch i := slices.IndexFunc(f.Faults, func(o api.Fault) bool { return o.Severity == api.Outage }); {
	case f.Group.Owner != nil:
		c.Text = f.Group.Owner.Node + " may serve the group, but sends no report"
	case i >= 0:
		c.Fault, c.Outage = f.Faults[i], true
		c.Text = cmp.Or(c.Fault.Reason, c.Fault.Cause())
		c.Unsure = f.Unheard || c.Fault.Code == api.FaultCutOff
	}
	return c
}

// causesOn returns why the clients that reach d get nothing.
func (f Facts) causesOn(d Director) []Cause {
	servers, working := f.servers(d)
	inferred := slices.Concat(f.ownership(d), f.network(d), f.programs(d, working), servers, f.inherited(d, working), f.suspicions(d))
	measured := f.measured(d, working)

	// The clients have confirmed what the health checks suggested.
	if slices.ContainsFunc(measured, Cause.certain) {
		for i := range inferred {
			inferred[i].Presumed = false
		}
	}
	causes := slices.Concat(d.overrule(inferred), f.kernel(d), measured)

	// Without a reply or any other sign, a suspicion may be true of all clients.
	onlySuspected := !slices.ContainsFunc(causes, func(c Cause) bool { return c.Kind != Suspicion })
	for i, c := range causes {
		if onlySuspected && !d.Replies && c.Fault.Code != string(fault.VIPContested) {
			causes[i].Reach, causes[i].Title = Everyone, "clients may get nothing"
		}
	}
	return causes
}

// kernel returns why d balances no traffic for some services, although it serves the other clients of its VIPs.
func (f Facts) kernel(d Director) []Cause {
	for _, o := range f.faultsOn(d, fault.NoIPVS) {
		if !o.Blocks && o.Severity != api.Note && f.Services.Total > 0 {
			return []Cause{{Kind: Blocked, Node: d.Name, Fault: o, Text: Explanation(o), Title: "on " + d.Name + ", " + Explanation(o)}}
		}
	}
	return nil
}

// faultsOn returns the faults with these codes that d or the whole cluster has.
func (f Facts) faultsOn(d Director, codes ...fault.Code) []api.Fault {
	return slices.DeleteFunc(slices.Clone(f.Faults), func(o api.Fault) bool {
		return !slices.Contains(codes, fault.Code(o.Code)) || len(o.Nodes) > 0 && !slices.Contains(o.Nodes, d.Name)
	})
}

// subjects returns how many of the group's VIPs have a fault.
func (f Facts) subjects(o api.Fault) int {
	// This is exact for a fault of one group. Otherwise each of the other groups has at least one subject.
	others := max(len(o.Groups.List())-1, 0)
	return max(1, o.More+1-others)
}

// reachOf returns the reach of a cause that hits that many VIPs.
func (f Facts) reachOf(vips int) Reach {
	if vips >= f.Group.VIPCount {
		return Everyone
	}
	return WholeVIP
}

// ownership returns why d, or d alone, does not take the packets for all VIPs.
func (f Facts) ownership(d Director) (list []Cause) {
	for _, o := range f.Faults {
		switch fault.Code(o.Code) {
		case fault.TwoOwners:
			list = append(list, Cause{Kind: Ownership, Outage: true, Fault: o, Text: cmp.Or(o.Reason, o.Cause())})
		case fault.GroupPartial:
			list = append(list, Cause{Kind: Ownership, Unsure: o.Severity != api.Outage, Fault: o, Text: o.Message})
		}
	}
	if !f.Group.OneOwner {
		return list
	}
	waiting := len(f.Group.Waiting)
	if waiting > 0 {
		text := "a change of groups is under way for " + shorten.SomeOf(f.Group.Waiting)
		list = append(list, Cause{Kind: Ownership, Reach: f.reachOf(waiting), Text: text, Title: text})
	}
	for _, o := range f.faultsOn(d, fault.VIPWaits) {
		count := f.subjects(o)
		waiting += count
		text := "another program has " + shorten.AndMore(o.Address.String(), count)
		list = append(list, Cause{Kind: Ownership, Reach: f.reachOf(count), Unsure: true, Fault: o, Text: text})
	}
	held := d.VIPCount + len(d.OccupiedVIPs)
	for _, o := range f.faultsOn(d, fault.VIP, fault.VIPLink, fault.VIPUnowned) {
		if missing := f.Group.VIPCount - waiting - held; missing > 0 && o.Severity != api.Note && d.Serving != nil {
			text := fmt.Sprintf("%d of the VIPs cannot be served: %s", missing, o.Message)
			list = append(list, Cause{Kind: Ownership, Reach: f.reachOf(missing), Node: d.Name, Fault: o, Text: cmp.Or(o.Reason, text)})
			break
		}
	}
	for _, o := range d.Faults {
		// The other notes are steps of a move, or of a new VIP. Without its lease, a director is no owner.
		blocks := o.Blocks && o.Severity != api.Note && o.Code != string(fault.NoLease) || o.Code == string(fault.Attaching)
		if blocks && d.Serving == nil {
			list = append(list, Cause{Kind: Blocked, Reach: Everyone, Node: d.Name, Fault: o, Text: o.Cause()})
		}
	}
	return list
}

// network returns why the clients' packets do not reach d.
func (f Facts) network(d Director) []Cause {
	c := Cause{Kind: CutOff, Reach: Everyone, Unsure: true, Outage: true, Node: d.Name}
	if f.Networks > 1 {
		c.Reach = WholeVIP
	}
	lostLink := slices.IndexFunc(d.Faults, func(o api.Fault) bool {
		return o.Code == string(fault.VIPLink) || o.Code == string(fault.VIPIsolated)
	})
	// A director that is still eligible cannot tell whether it or another member is cut off. Without its gateway, it has
	// lost the clients behind that in either case, but perhaps not those on its own subnet.
	switch isolated := f.faultsOn(d, fault.VIPIsolated); {
	case len(isolated) > 0 && (!d.Eligible || d.GatewayLost):
		c.Fault = isolated[0]
		c.Text, c.Unsure = c.Fault.Message, d.Eligible
	case lostLink >= 0 && !f.Group.OneOwner && !d.Eligible:
		// The reserve of an anycast group stays, and routers may reach it through another interface.
		c.Fault = d.Faults[lostLink]
		c.Text, c.Outage = c.Fault.Message, false
	case d.Silent != "":
		c.Fault.Interface = d.Silent
		c.Text = "neither another member nor the gateway is heard on " + d.Silent
	default:
		return nil
	}
	c.Title = "on " + d.Name + ", " + c.Text
	return []Cause{c}
}

// programs returns why the tracked programs of d do not answer. IPVS goes on without them while a service works.
func (f Facts) programs(d Director, serviceWorks bool) (list []Cause) {
	c := Cause{Kind: Program, Reach: Everyone, Outage: true, Node: d.Name}
	if serviceWorks {
		c.Reach = WholeVIP
	}
	for i, check := range d.Checks {
		// Services have replaced a program that has given up its port, if each VIP has one.
		replaced := check.Reconfigured && len(f.Services.Bare) == 0
		if check.Failure == "" || !IsProgram(check.Kind) && !check.Primary || replaced {
			continue
		}
		own := c
		own.Check, own.Text, own.neverPassed = i, check.Failure, check.NeverPassed
		own.Title = "on " + d.Name + ", " + check.Failure
		own.Unsure = check.Unstarted
		own.StaysClosed = check.StaysClosed
		own.Reconfigured = check.Reconfigured
		own.untried = (check.Kind == "process" || check.Kind == "unit") && !check.Primary
		if check.PortClosed && d.Listens {
			own.Reach = WholeVIP
		}
		if check.Reconfigured && d.Listens {
			// A program on another port may have replaced this one, or may have other clients.
			own.Unsure, own.Outage = true, false
		}
		if check.Reconfigured {
			own.Title += "; if that is on purpose, restart the agent there"
		}
		list = append(list, own)
	}
	for _, o := range f.faultsOn(d, fault.HookWaits, fault.Starting) {
		c.Kind, c.Fault = Starting, o
		c.Text, c.Title = o.Message, "clients wait for the program to start on "+d.Name
		list = append(list, c)
	}
	return list
}

// inherited continues an outage that d can only find again by the traffic of its own clients.
func (f Facts) inherited(d Director, serviceWorks bool) []Cause {
	if !d.Unanswered || !serviceWorks {
		return nil
	}
	c := Cause{Kind: Inherited, Reach: Everyone, Unsure: true, Outage: true}
	c.Text = "no client has got through since the real servers were found broken or full"
	c.Title = c.Text
	if f.hasOtherClients(d) {
		c.Reach = WholeVIP
	}
	return []Cause{c}
}

// suspicions returns the faults because of which the clients that should reach d may get nothing. Only the measurement
// tells how many they are, and a port that it has just seen served refutes a note.
func (f Facts) suspicions(d Director) (list []Cause) {
	for _, o := range f.faultsOn(d, fault.VIPNoListener, fault.VIPPortsClosed, fault.Firewall, fault.VIPContested) {
		ofService := o.Service != ipvs.ServiceKey{}
		onlyDelaysClosing := o.Code == string(fault.Firewall) && !ofService
		subject := o
		if !ofService { // a tracked program's ports may not be meant for clients, so any port of the VIP will do
			subject.Ports = ipvs.ServiceKey{}
		}
		refutes := func(p api.Port) bool { return p.State == api.ClientsServed && concerns(subject, p, d.Name) }
		refutable := o.Severity == api.Note && o.More == 0 && o.Code != string(fault.VIPContested)
		if onlyDelaysClosing || refutable && d.Replies && slices.ContainsFunc(d.Ports, refutes) {
			continue
		}

		c := Cause{Kind: Suspicion, Unsure: true, Node: d.Name, Fault: o, Text: o.Message, Title: "some clients may get nothing"}
		if ofService && o.More > 0 {
			// Its message may name a service of another group.
			c.Text = "the host's firewall keeps clients from the services"
		}
		list = append(list, c)
	}
	return list
}

// hasOtherClients reports whether d may have clients that need no service. A VIP without a service may be that of a
// program which nobody tracks, unless it is the servers' gateway.
func (f Facts) hasOtherClients(d Director) bool {
	return d.Listens || d.ProgramReplies || len(f.Services.Bare) > len(f.Services.Gateways)
}
