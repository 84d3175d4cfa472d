package director

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A condition is the input for the faults that status lists for a director. That of the default group also has what
// concerns the whole host, and the conditions of the other groups.
type condition struct {
	eligibility
	leads     bool          // this node acts as the slot's owner; eligibility.active: and it has the lease
	follows   bool          // the cluster has a leader
	inMemory  bool          // the table is in memory only, for development
	services  int           // in the table
	wanted    int           // virtual addresses of the slot
	keeps     bool          // this node takes VIPs
	elsewhere bool          // this host has a VIP that ipvs-ha did not add
	servers   []fault.Fault // of real servers and their health checks
	master    *fault.Fault  // of another cluster with the same sync id; nil: none is known
	notices   []fault.Fault // see Config.Notices
	unproven  *fault.Fault  // of a standby that may lack connections; nil: none
	groups    []condition   // with one owner

	// otherClients is Config.OtherClients.
	otherClients func(group string) bool
	// onVIP is the result of Config.OnVIP; nil: no foreign service is.
	onVIP func(ipvs.ServiceKey) bool
}

// faults lists the faults of a director for status. If the director is not serving, the first blocking
// fault says why.
func (c condition) faults() []api.Fault {
	list := []api.Fault{}
	add := func(f fault.Fault, blocks bool) { list = append(list, c.listed(f, blocks)) }

	all := c.eligibility.faults()
	if c.caughtUp {
		list = append(list, c.kernelFaults(all)...)
	} else if c.follows {
		add(only(all, fault.CatchingUp)[0], true)
	}
	list = append(list, c.ofEach(condition.vipFaults)...)
	list = append(list, c.lacks()...)
	for _, f := range c.attach {
		add(f, f.Code == fault.Attaching)
	}
	for _, f := range c.tracked {
		if f.Code == fault.NotPrimary || f.Harmless() {
			continue // a replica is no fault
		}
		if reply.HasFault(list, fault.VIPLink) && slices.Contains(c.vips.Down, f.Interface) {
			continue // already listed, with what it means for the VIPs
		}
		f.Object = ""                                            // the message names it
		barred := !f.Code.Rule().Bars && f.Bars(c.now, c.active) // status has one fault for all that are not the primary
		if barred {
			f.Message = sentence(f)
		}
		add(f, barred)
	}
	if c.leads && !c.active && c.bar() == nil {
		add(fault.Fault{Code: fault.NoLease, Message: "this director leads, but a majority of the nodes does not grant the lease"}, true)
	}
	for _, f := range only(all, fault.Drained) {
		add(f, false)
	}
	cold := c.ofEach(condition.cold)
	if list = append(list, cold...); len(cold) == 0 && c.unproven != nil {
		add(*c.unproven, false)
	}
	for _, f := range c.foreignFaults() {
		add(f, false)
	}
	if c.master != nil {
		add(*c.master, false)
	}
	for _, f := range slices.Concat(c.waiting(), c.notices, c.servers, c.kernel.Warnings, c.vips.Warnings) {
		add(f, false)
	}
	return list
}

// lacks lists the needs of the table that this host does not meet.
func (c condition) lacks() (list []api.Fault) {
	for _, f := range c.unmet {
		list = append(list, c.listed(f, false))
	}
	for _, f := range c.noted {
		note := c.listed(f, false)
		note.Severity = api.Note
		list = append(list, note)
	}
	return list
}

// waiting returns one fault for each group with VIPs that wait for another program. A fault counts only for the group
// of its address.
func (c condition) waiting() []fault.Fault {
	if c.placed == nil {
		return nil
	}
	return grouped(c.placed.Waiting, func(f fault.Fault) string { return c.slots.Name(c.slots.Home(f.Address)) })
}

// cold returns the fault of a director that lacks only the slot's connections. Otherwise it has other reasons not to
// take over.
func (c condition) cold() []api.Fault {
	if c.fitness().Class != int(fault.ClassNotSynced) {
		return nil
	}
	return []api.Fault{c.listed(only(c.activeFaults(), fault.NotSynced)[0], false)}
}

// ofEach returns the faults that find returns for the default group and for the others, each once.
func (c condition) ofEach(find func(condition) []api.Fault) (list []api.Fault) {
	if len(c.groups) == 0 {
		return find(c)
	}
	for _, g := range append([]condition{c}, c.groups...) {
		g.groups = nil
		list = reply.AddFor(list, g.group(), find(g)...)
	}
	for i, f := range list {
		if len(f.Groups.List()) > len(c.groups) {
			list[i].Groups = ipvs.GroupNames{}
		}
	}
	return list
}

// groupsOf returns the only groups for which f counts. It is empty if f counts for all, or if no group has one owner.
func (c condition) groupsOf(f fault.Fault) ipvs.GroupNames {
	namesItsGroups := f.Service != ipvs.ServiceKey{} && !f.Groups.IsZero() // of all services for which it stands
	if len(c.groups) == 0 || namesItsGroups {
		return f.Groups
	}
	if f.Code == fault.NoLease { // the other groups have leases of their own
		return ipvs.GroupNamesOf(c.group())
	}
	var names []string
	if c.concerns(f) {
		names = append(names, c.group())
	}
	for i := range c.groups {
		if g := &c.groups[i]; g.concerns(f) {
			names = append(names, g.group())
		}
	}
	if len(names) > len(c.groups) {
		return ipvs.GroupNames{}
	}
	for g := range c.layout.Grouped(f) {
		names = append(names, g.Name)
	}
	return cmp.Or(ipvs.GroupNamesOf(names...), f.Groups)
}

// own returns those of faults that concern the slot.
func (c condition) own(faults []fault.Fault) []fault.Fault {
	return slices.DeleteFunc(slices.Clone(faults), func(f fault.Fault) bool { return !c.concerns(f) })
}

// listed returns f as status lists it. A blocking fault keeps the director from serving the groups for which it counts.
func (c condition) listed(f fault.Fault, blocks bool) api.Fault {
	one := reply.Lasting(f, c.now, c.active)
	one.Blocks, one.Groups = blocks, c.groupsOf(f)
	return one
}

// only returns the faults with the given code.
func only(list []fault.Fault, code fault.Code) []fault.Fault {
	return slices.DeleteFunc(slices.Clone(list), func(f fault.Fault) bool { return f.Code != code })
}

// grouped returns the first of the faults that status lists under the same code and that cause describes alike, and
// counts the others in More.
func grouped(list []fault.Fault, cause func(fault.Fault) string) (groups []fault.Fault) {
	type key struct {
		code  fault.Code
		cause string
	}
	index := map[key]int{}
	for _, f := range list {
		k := key{f.Code.Rule().Group, cause(f)}
		if i, there := index[k]; there {
			groups[i].More++
		} else {
			index[k], groups = len(groups), append(groups, f)
		}
	}
	return groups
}

// stopsServices lists a fault with which no service works. It blocks only the groups that have no other clients.
func (c condition) stopsServices(f fault.Fault) []api.Fault {
	var blocked, spared []string
	for _, g := range append([]condition{c}, c.groups...) {
		switch name := g.group(); {
		case !c.listed(f, true).Concerns(name):
		case c.otherClients != nil && c.otherClients(name):
			spared = append(spared, name)
		default:
			blocked = append(blocked, name)
		}
	}
	if len(spared) == 0 || len(blocked) == 0 {
		return []api.Fault{c.listed(f, len(spared) == 0)}
	}

	blocks, spares := c.listed(f, true), c.listed(f, false)
	blocks.Groups = ipvs.GroupNamesOf(blocked...)
	spares.Groups = ipvs.GroupNamesOf(spared...)
	return []api.Fault{blocks, spares}
}

// kernelFaults lists the faults of the kernel's IPVS, most serious first.
func (c condition) kernelFaults(all []fault.Fault) (list []api.Fault) {
	if c.inMemory {
		f := reply.Fault(fault.NoIPVS, "this is a practice agent, which keeps its table in memory and serves no traffic")
		f.Blocks, f.Remedy = true, ""
		return []api.Fault{f}
	}
	if list := only(all, fault.NoIPVS); len(list) > 0 { // the cause of all other faults
		f := list[0]
		f.Object, f.Message = "", "the kernel has no IPVS, and balances no traffic"
		return c.stopsServices(f)
	}
	groups := grouped(slices.Concat(c.kernel.Errors, c.kernel.StandIns), func(f fault.Fault) string {
		switch of := strings.Join(c.groupsOf(f).List(), " "); f.Code {
		case fault.Refused:
			return of // one entry for all
		default:
			return of + f.Message
		}
	})
	slices.SortStableFunc(groups, func(a, b fault.Fault) int { return cmp.Compare(b.Code.Rule().Class, a.Code.Rule().Class) })
	unread := only(all, fault.NotProgrammed)
	absent := c.services > 0 && c.kernel.Absent >= c.services // the kernel has none of the table's services
	for _, f := range groups {
		blocks := absent
		switch f.Code {
		case fault.NoScheduler:
			blocks = false
		case fault.Refused:
			f.Message = "refused by the kernel: " + f.Message
		default:
			f.Object, f.Message, blocks = "", sentence(f), f.Code == fault.Kernel && (len(unread) > 0 || absent)
		}
		if blocks && f.Code == fault.Refused {
			list = append(list, c.stopsServices(f)...)
		} else {
			list = append(list, c.listed(f, blocks))
		}
	}
	if len(unread) > 0 && len(list) == 0 {
		list = append(list, c.listed(unread[0], true))
	}
	return list
}

// vipFaults lists the faults that keep the director from holding the virtual addresses of the slot.
func (c condition) vipFaults() (list []api.Fault) {
	if c.wanted == 0 || c.inMemory || !c.keeps && c.elsewhere {
		return nil
	}
	if !c.keeps {
		return []api.Fault{c.listed(fault.Fault{Code: fault.NoVIPInterface, Message: "takes no virtual addresses: the configuration has no vip.interface"}, true)}
	}
	faults, held := c.own(c.eligibility.vipFaults()), c.vips.Slot(c.slot)
	cutOff := len(only(faults, fault.VIPWithoutLink))
	lost := cutOff + len(only(faults, fault.VIP))
	wanted := min(c.wanted, vip.MaxListed) // limits the length of the fault lists
	idle := c.leads && c.active && !c.elsewhere && (!held.MayServe() || held.HeldCount == 0)
	for _, f := range only(c.activeFaults(), fault.VIPLink) {
		list = append(list, c.listed(f, idle || cutOff >= wanted))
	}
	faults = slices.DeleteFunc(faults, func(f fault.Fault) bool { return f.Code == fault.VIPWithoutLink })
	for _, g := range grouped(faults, func(f fault.Fault) string { return f.Message }) {
		blocks := !slices.Contains([]fault.Code{fault.VIPAnnouncements, fault.VIPAnswers, fault.VIPCopied, fault.VIPReclaimed, fault.VIPServer, fault.VIPRouting}, g.Code) // the host may have the VIPs anyway
		list = append(list, c.listed(g, blocks && (idle || !c.active && lost >= wanted)))
	}
	if idle && len(list) == 0 {
		list = append(list, c.listed(fault.Fault{Code: fault.Takeover, Message: "this director is taking over the virtual addresses"}, true))
	}
	return list
}
