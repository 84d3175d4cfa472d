package impact

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Count is the number of open connections of a destination.
type Count struct {
	Open uint64
	// Established means that one of them is no UDP flow.
	Established bool
	// Expected means that such a connection may begin at any moment: one has ended lately, and the server still gets new ones.
	Expected bool
	// Unknown says why there may be more, or is empty.
	Unknown string
}

const (
	drainServer  = "to spare them, drain the server first (ipvs-ha destination drain --wait)"
	drainServers = "to spare them, drain the servers first (ipvs-ha destination drain --wait)"
)

// wordings describe each harm. effect has a place for the connections.
var wordings = [...]struct {
	effect, remedy string
	// perServer names the servers, and not only their services.
	perServer bool
	// orphans means that the service stays, so that a flow can get another server.
	orphans bool
	// partial means that the kernel's counters include connections that survive.
	partial bool
}{
	serviceDeleted:   {effect: "deleting a service breaks %s", remedy: drainServers},
	vipRemoved:       {effect: "removing a VIP breaks %s, unless another program takes them over", remedy: drainServers},
	serverDeleted:    {effect: "deleting a server breaks %s", remedy: drainServer + ", or give the service a delete_delay", perServer: true, orphans: true},
	delayCut:         {effect: "removing a deleted server before its delete_delay has ended breaks %s", remedy: "to spare them, wait until they have ended (ipvs-ha destination drain --wait)", perServer: true, orphans: true},
	drainEnded:       {effect: "the deadline of a drain breaks %s", remedy: "to spare them, drain with a later deadline, or with none", perServer: true, orphans: true},
	serverDropped:    {effect: "removing a failed server or an unneeded backup from the kernels breaks %s", remedy: "to spare them, set health.when_down to drain", perServer: true, orphans: true},
	droppedForStay:   {effect: "with persistent_clients: stay, a failed or unneeded server leaves the kernels, which breaks %s", remedy: "to spare them, wait until they have ended, or use persistent_clients: move", perServer: true, orphans: true},
	sourceChanged:    {effect: "changing snat may break %s", remedy: drainServers},
	poolShrunk:       {effect: "taking an address from snat may break %s", remedy: drainServers, partial: true},
	portsTaken:       {effect: "taking ports from a list may break %s at a later failover", remedy: drainServers, partial: true},
	tunnelChanged:    {effect: "changing a tunnel breaks %s, unless the server already accepts the new kind", remedy: drainServer, perServer: true},
	forwardChanged:   {effect: "changing forward may break %s at a later failover", remedy: drainServer + ", or restart no director until they have ended", perServer: true},
	markedVIPRemoved: {effect: "removing a VIP breaks %s, if the firewall mark covers that address", remedy: drainServers, partial: true},
	syncDisabled:     {effect: "disabling sync may break %s at a later failover", remedy: "to spare them, leave sync enabled"},
	programsCutOff:   {effect: "removing a VIP breaks %s", remedy: "to spare them, move the clients to another address first"},
}

// traffic is what the counters of a service count.
type traffic int

const (
	connections traffic = iota
	flows
	// mixed includes closed connections, which the kernel counts together with flows.
	mixed
)

// nouns has the singular and the plural.
var nouns = [...][2]string{
	connections: {"open connection", "open connections"},
	flows:       {"UDP flow", "UDP flows"},
	mixed:       {"open connection or UDP flow", "open connections or UDP flows"},
}

func trafficOf(k ipvs.ServiceKey) traffic {
	switch k.Protocol {
	case ipvs.TCP, ipvs.SCTP:
		return connections
	case ipvs.UDP:
		return flows
	}
	return mixed
}

// A topic is what the destinations in one warning have in common.
type topic struct {
	harm    harm
	traffic traffic
	unknown string
	denied  string // why a deleted server gets no default delay
}

func (t topic) compare(o topic) int {
	return cmp.Or(cmp.Compare(t.harm, o.harm), cmp.Compare(t.traffic, o.traffic), cmp.Compare(t.unknown, o.unknown), cmp.Compare(t.denied, o.denied))
}

// A victim is a destination or, without an address, a whole service.
type victim struct {
	target ipvs.Target
	open   uint64
}

func (v victim) name(h harm) string {
	switch {
	case h == programsCutOff:
		return "a director's own programs at " + v.target.Service.Addr.String()
	case wordings[h].perServer:
		return v.target.String()
	}
	return v.target.Service.String()
}

// Warnings names the connections that break. counts has an element for each of r.Targets. denied says why deleted servers
// get no default delay.
func (r Risks) Warnings(counts []Count, denied map[ipvs.Target]string) (list []api.Warning) {
	topics := map[topic][]victim{}
	for i, one := range r.list {
		if counts[i] == (Count{}) {
			continue
		}
		t := topic{one.harm, trafficOf(one.target.Service), counts[i].Unknown, denied[one.target]}
		target := one.target
		if !wordings[t.harm].perServer {
			target = ipvs.Target{Service: target.Service}
		}
		if known := topics[t]; len(known) == 0 || known[len(known)-1].target != target {
			topics[t] = append(known, victim{target: target})
		}
		topics[t][len(topics[t])-1].open += counts[i].Open
	}
	for _, t := range slices.SortedFunc(maps.Keys(topics), topic.compare) {
		list = append(list, api.Warning{Code: BreaksConnections, Message: t.describe(topics[t])})
	}
	if r.beyond > 0 {
		list = append(list, api.Warning{Code: BreaksConnections, Message: fmt.Sprintf(
			"the change may break the connections of %d destinations, of which only %d were examined; to see all, change fewer at once", maxRisks+r.beyond, maxRisks)})
	}
	return list
}

// Uncounted names the connections that a new table breaks, for a caller who cannot count them for that reason.
func Uncounted(old, next ipvs.Table, reason string) []api.Warning {
	before := assumed{old, ipvs.Effective{}.WithTable(old)}
	r := AtRisk(before, assumed{next, before.effective.WithTable(next)}, VIPs(old, next), nil)

	denied := map[ipvs.Target]string{}
	for _, one := range r.list {
		if one.harm == serverDeleted && trafficOf(one.target.Service) != flows {
			denied[one.target] = "it fails its checks, or only newer servers remain, which was not checked"
		}
	}
	return r.Warnings(slices.Repeat([]Count{{Unknown: reason}}, len(r.list)), denied)
}

// assumed is a State in which all servers are healthy, and none is drained.
type assumed struct {
	table     ipvs.Table
	effective ipvs.Effective
}

func (s assumed) Table() ipvs.Table         { return s.table }
func (s assumed) Effective() ipvs.Effective { return s.effective }

// describe returns the text of a warning. It names the busiest victims.
func (t topic) describe(victims []victim) string {
	var total uint64
	for _, v := range victims {
		total += v.open
	}
	busiest := slices.SortedStableFunc(slices.Values(victims), func(a, b victim) int { return cmp.Compare(b.open, a.open) })
	names := shorten.Sentence(busiest, maxNamed, func(v victim) string {
		if len(victims) == 1 || v.open == 0 {
			return v.name(t.harm)
		}
		return fmt.Sprintf("%s (%d)", v.name(t.harm), v.open)
	})
	w := wordings[t.harm]
	text := fmt.Sprintf(w.effect, t.amount(total)+" to "+names)
	switch {
	case t.unknown == "":
	case total == 0:
		text += "; their number is unknown (" + t.unknown + ")"
	default:
		text += "; there may be more (" + t.unknown + ")"
	}
	if t.traffic != connections && w.orphans {
		text += "; a flow moves to another server, if one is left, and may lose the packets that are on their way"
	}
	if t.denied != "" {
		text += "; a deleted server gets no delay if " + t.denied
	}

	text += "; " + w.remedy
	if t.harm == drainEnded && t.traffic != connections {
		text += ", but a flow that keeps sending outlasts any deadline"
	}
	return text
}

// amount returns a text such as "4 open connections".
func (t topic) amount(n uint64) string {
	noun := nouns[t.traffic][1]
	if n == 1 {
		noun = nouns[t.traffic][0]
	}
	tooHigh := t.traffic == mixed || wordings[t.harm].partial
	switch {
	case n == 0:
		return "any " + noun
	case tooHigh && t.unknown == "":
		return fmt.Sprintf("up to %d %s", n, noun)
	}
	return fmt.Sprintf("%d %s", n, noun)
}
