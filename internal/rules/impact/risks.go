package impact

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxRisks is the number of destinations whose connections are counted for one change.
const maxRisks = 2000

// A harm is a way in which a change breaks connections. If several apply, the first is named.
type harm int

const (
	harmless harm = iota
	serviceDeleted
	vipRemoved
	serverDeleted
	delayCut
	drainEnded
	serverDropped
	droppedForStay
	sourceChanged
	poolShrunk
	portsTaken
	tunnelChanged
	forwardChanged
	markedVIPRemoved
	syncDisabled
	programsCutOff
)

// worse returns the harm to name if both apply.
func worse(a, b harm) harm { return cmp.Or(min(a, b), max(a, b)) }

type risk struct {
	target ipvs.Target
	harm   harm
}

// Risks are the destinations whose connections a change breaks, if they have any.
type Risks struct {
	list []risk
	// beyond counts those that did not fit into list.
	beyond int
}

// AtRisk compares what the kernels have before and after a change, in the granted services. vips is the result of VIPs.
// It visits only the changed services, unless a VIP or the sync goes.
func AtRisk(before, after State, vips *api.VIPChange, granted ipvs.Scope) Risks {
	c := stepOf(before, after, vips)
	var r Risks
	for have := range c.suspects() {
		if have.Key.IsInternal() || !granted.Has(have.Key) {
			continue
		}
		want := c.next.Service(cmp.Or(c.heirs[have.Key], have.Key))
		common := c.harmToService(have, want)
		for _, d := range have.Destinations {
			r.add(have.Key, d.Addr, worse(common, c.harmToServer(have.Key, d, want)))
		}
	}
	for _, a := range c.unlisted {
		if all := ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(a, 0)); granted.Has(all) {
			r.add(all, netip.AddrPort{}, programsCutOff)
		}
	}
	return r
}

// OwnPrograms reports whether t stands for no server, but for the directors' own programs at the address of its service.
func OwnPrograms(t ipvs.Target) bool { return !t.Address.IsValid() }

func (r *Risks) add(service ipvs.ServiceKey, server netip.AddrPort, h harm) {
	switch {
	case h == harmless:
	case len(r.list) == maxRisks:
		r.beyond++
	default:
		r.list = append(r.list, risk{ipvs.Target{Address: server.Addr(), Port: server.Port(), Service: service}, h})
	}
}

// Targets returns what must be counted. The targets of a service follow each other, and OwnPrograms come last.
func (r Risks) Targets() []ipvs.Target {
	targets := make([]ipvs.Target, len(r.list))
	for i, one := range r.list {
		targets[i] = one.target
	}
	return targets
}

// A step is a change, with what holds for all its services.
type step struct {
	before, after State
	// old and next are the effective tables.
	old, next ipvs.Table
	heirs     map[ipvs.ServiceKey]ipvs.ServiceKey
	removed   []netip.Addr
	// unlisted are the removed VIPs that no service had brought. They may be for a firewall mark, or for a program.
	unlisted []netip.Addr
	unsynced bool
}

func stepOf(before, after State, vips *api.VIPChange) step {
	old, next := before.Table(), after.Table()
	c := step{
		before: before, after: after, old: before.Effective().Table(), next: after.Effective().Table(),
		heirs: next.EditedLists(old), unsynced: next.Sync().Disabled && !old.Sync().Disabled,
	}
	if vips == nil {
		return c
	}
	c.removed = vips.Removed
	c.unlisted = slices.DeleteFunc(slices.Clone(c.removed), func(a netip.Addr) bool { return !old.ListsVIPs() && old.GroupOf(a) == nil })
	return c
}

// suspects yields at least the services of c.old that suffer.
func (c *step) suspects() iter.Seq[*ipvs.Service] {
	return func(yield func(*ipvs.Service) bool) {
		seen := map[*ipvs.Service]bool{}
		for have := range ipvs.Unshared(c.old, c.next) {
			if have != nil && !yield(have) {
				return
			}
			seen[have] = true
		}
		if len(c.removed) == 0 && !c.unsynced {
			return
		}
		for s := range c.old.Services() {
			if c.harmOfSettings(s.Key) != harmless && !seen[s] && !yield(s) {
				return
			}
		}
	}
}

func (c *step) removes(a netip.Addr) bool {
	_, found := slices.BinarySearchFunc(c.removed, a, netip.Addr.Compare)
	return found
}

// harmOfSettings returns what a service suffers even if it stays the same.
func (c *step) harmOfSettings(k ipvs.ServiceKey) harm {
	switch {
	case c.removes(k.Addr):
		return vipRemoved
	case k.FWMark != 0 && slices.ContainsFunc(c.unlisted, func(a netip.Addr) bool { return ipvs.FamilyOf(a) == k.Family }):
		return markedVIPRemoved
	case c.unsynced:
		return syncDisabled
	}
	return harmless
}

// harmToService returns what all servers of have suffer. want may be nil.
func (c *step) harmToService(have, want *ipvs.Service) harm {
	if want == nil {
		return serviceDeleted
	}
	return worse(c.harmOfSettings(have.Key), worse(harmOfSources(have, want), harmOfPorts(have.Key, want.Key)))
}

func harmOfSources(have, want *ipvs.Service) harm {
	if have.SNAT == want.SNAT {
		return harmless
	}
	was, is := have.SourceAddresses(), want.SourceAddresses()
	// Open connections keep the service's own address for as long as it is a VIP.
	stays := func(a netip.Addr) bool { return slices.Contains(is, a) || a == want.Key.Addr && !bool(want.NoVIP) }
	switch {
	case len(is) == 0 || !slices.ContainsFunc(was, stays):
		return sourceChanged
	case len(slices.DeleteFunc(was, stays)) > 0:
		return poolShrunk
	}
	return harmless
}

func harmOfPorts(had, has ipvs.ServiceKey) harm {
	if had == has {
		return harmless
	}
	if slices.ContainsFunc(had.Protocols(), func(p ipvs.Protocol) bool { return !has.Has(p) }) {
		return portsTaken
	}
	kept := has.PortRanges()
	for _, r := range had.PortRanges() {
		lacking := int(r.Last-r.First) + 1
		for _, o := range kept {
			lacking -= max(0, int(min(r.Last, o.Last))-int(max(r.First, o.First))+1)
		}
		if lacking > 0 {
			return portsTaken
		}
	}
	return harmless
}

// harmToServer returns what only d suffers when the service k becomes want, which may be nil.
func (c *step) harmToServer(k ipvs.ServiceKey, d ipvs.Destination, want *ipvs.Service) harm {
	if want == nil {
		return harmless
	}
	switch now, stays := want.Destination(d.Addr); {
	case !stays:
		return c.whyGone(k, want.Key, d.Addr)
	case now.Forward != d.Forward:
		return forwardChanged
	case now.Tunnel != d.Tunnel:
		return tunnelChanged
	}
	return harmless
}

// whyGone tells why the kernels lose a server of a service, whose key changes from had to has.
func (c *step) whyGone(had, has ipvs.ServiceKey, server netip.AddrPort) harm {
	_, was := c.before.Table().Service(had).Destination(server)
	_, is := c.after.Effective().Merged().Service(has).Destination(server)
	drain, _ := c.after.Effective().Drains().Covering(has, server)
	switch {
	case drain.Ended:
		return drainEnded
	case is && c.next.PersistentClients().StayIn(c.next.Service(has)):
		return droppedForStay
	case is:
		return serverDropped
	case !was || c.after.Table().Service(has).DeleteDelay.Duration() != 0:
		return delayCut
	}
	return serverDeleted
}
