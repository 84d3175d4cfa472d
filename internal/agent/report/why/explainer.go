// Package why explains why the connections of a client fail. An Explainer collects the facts on the owner of the
// address, and diagnosis.go, which does no I/O, draws the conclusions.
package why

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/traffic"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/servers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/natrules"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/forwarding"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// listTime bounds the time that the kernel spends listing its connections.
const listTime = 3 * time.Second

// Config holds what an Explainer needs.
type Config struct {
	Name    string // of this node
	Replica *replica.Replica
	Role    role.Reader
	Path    ingress.Path
	Checker *servers.Checker
	Others  *firewall.Watcher
	Counter traffic.Counter          // this host's kernel; nil = it cannot count
	OnHost  bool                     // the kernel is no fake, and lists its connections
	Faults  func() []api.Fault       // of the director
	Groups  func() []api.GroupStatus // the anycast groups

	Timeouts  func(context.Context) (ipvs.Timeouts, error) // of this host's kernel
	Evictable func() int                                   // conntrack entries that count as room

	// Connections is conns.Table.Peek.
	Connections func(context.Context, func(*conns.Connection) error) error
}

// An Explainer answers the question on a director.
type Explainer struct {
	cfg     Config
	listing chan struct{} // size 1: full while the kernel is listing its connections
}

// New returns an Explainer.
func New(c Config) *Explainer { return &Explainer{cfg: c, listing: make(chan struct{}, 1)} }

// Ask asks the owner of the service's address. It asks all directors if the client may use several, or if this node knows
// no owner of a group.
func Ask(ctx context.Context, node peers.Node, t ipvs.Table, query api.WhyQuery) (why api.Why, err error) {
	if len(t.Groups()) > 0 && (query.Service == nil || t.Spread(*query.Service)) {
		ctx, cancel := context.WithTimeout(ctx, opinionTime)
		defer cancel()
		state := node.State()
		if owner, group := ownerOf(t, state, query.Service); len(owner) > 0 {
			replies := peers.AskAll[Opinion](ctx, node, owner, peers.OwnWhy, query)
			if r := replies[0]; r.Err == nil && slices.Contains(r.Result.Owns, group) {
				return combine(t, query, replies)
			}
		}
		return combine(t, query, peers.AskAll[Opinion](ctx, node, peers.Directors(state), peers.OwnWhy, query))
	}
	err = peers.AskActive(ctx, node, peers.Why, query, &why)
	return why, err
}

// ownerOf returns the director that owns the group of a service, if the group has one owner, and state knows it.
func ownerOf(t ipvs.Table, state cluster.State, key *ipvs.ServiceKey) (owner []cluster.Member, group string) {
	if key == nil || t.GroupOf(key.Addr) == nil {
		return nil, ""
	}
	for _, g := range state.Groups {
		if g.Name == t.GroupOf(key.Addr).Name {
			return slices.DeleteFunc(peers.Directors(state), func(m cluster.Member) bool { return m.ID != g.Owner }), g.Name
		}
	}
	return nil, ""
}

// Explain collects what this director, the active one, knows about a client, and judges it.
func (e *Explainer) Explain(ctx context.Context, query api.WhyQuery) (api.Why, error) {
	if !e.cfg.Role.Get().Active {
		return api.Why{}, peers.ErrNotActive
	}
	o, err := e.Own(ctx, query)
	return o.Why, err
}

// Own serves peers.OwnWhy.
func (e *Explainer) Own(ctx context.Context, query api.WhyQuery) (Opinion, error) {
	o := Opinion{Why: api.Why{Node: e.cfg.Name, Client: query.Client}, Active: e.cfg.Role.Get().Active, Groups: e.cfg.Groups()}
	why := &o.Why
	state := e.cfg.Replica.State()
	slots, owned := e.cfg.Role.Get().Slots, role.Owned(e.cfg.Role, boottime.Now()).With(slot.Default, o.Active)
	for id := range owned.Groups().All() {
		o.Owns = append(o.Owns, slots.Name(id))
	}
	if query.Service == nil && state.Table().Len() == 0 && owned != 0 {
		held := slices.DeleteFunc(slices.Clone(e.cfg.Path.Status().Held), func(a netip.Addr) bool { return !owned.Has(slots.Of(a)) })
		why.Facts = overview(e.cfg.Name, held, readListeners(ipvs.TCP))
	}
	known, err := e.flowsOf(ctx, state.Effective().Merged(), query.Client)
	if err != nil && state.Table().Len() > 0 { // without services, the host needs no IPVS
		why.Missing = err.Error()
	}
	keys := slices.SortedFunc(maps.Keys(known), ipvs.ServiceKey.Compare)
	others := keys
	if query.Service != nil {
		keys = []ipvs.ServiceKey{serviceOf(state.Table(), *query.Service)}
	}
	why.Services = make([]api.WhyService, min(len(keys), api.MaxWhyServices))
	group, ctx := errgroup.WithContext(ctx)
	for n := range why.Services {
		d := diagnosis{
			now: time.Now(), node: e.cfg.Name, client: query.Client, key: keys[n], asked: *cmp.Or(query.Service, &keys[n]),
			table: state.Effective().Merged(), drains: state.Effective().Drains(), history: state.History(),
			flows: known[keys[n]], partial: err != nil, others: others, sysctls: readSysctls(query.Client, e.cfg.Evictable()),
		}
		o.Flows = append(o.Flows, len(d.flows))
		group.Go(func() error {
			err := e.examine(ctx, &d, owned.Has(slots.Home(d.key.Addr)))
			why.Services[n] = d.judge()
			return err
		})
	}
	err = group.Wait()
	return o, err
}

// serviceOf returns the list of t that has the port k, or else k.
func serviceOf(t ipvs.Table, k ipvs.ServiceKey) ipvs.ServiceKey {
	if s := t.ServiceFor(k.Protocol, netip.AddrPortFrom(k.Addr, k.Port)); s != nil && s.Key.IsList() {
		return s.Key
	}
	return k
}

// examine adds to d the state of a service on this host. owner means that the host has the group of its address.
func (e *Explainer) examine(ctx context.Context, to *diagnosis, owner bool) error {
	if e.cfg.OnHost {
		to.firewall, to.kubeProxy = e.cfg.Others.Examine(to.client, to.key, to.asked), e.cfg.Others.KubeProxy()
		to.dnat = e.cfg.Others.Translations(to.client, to.asked)
	}
	to.director = host.IsLocal(to.client) || e.cfg.Replica.DirectorTest(to.table)(to.client)
	balanced := to.table.Service(to.key) != nil
	if !balanced && to.key.IsList() { // no program has a list
		return nil
	}
	if !balanced && !impact.IsVIP(to.table, to.key.Addr) {
		return nil
	}
	group := api.DefaultGroup
	if g := to.table.GroupOf(to.key.Addr); g != nil {
		group = g.Name
	}
	to.faults = slices.DeleteFunc(e.cfg.Faults(), func(f api.Fault) bool { return !f.Concerns(group) })
	if owner && to.table.AnycastOf(to.key.Addr) == nil { // an anycast group has no lease, fence or ARP
		if i := slices.IndexFunc(to.faults, func(f api.Fault) bool { return f.Blocks }); i >= 0 {
			to.blocked = to.faults[i].Message
		}
		e.examineAddress(ctx, to)
	}
	if e.cfg.OnHost {
		to.way = readWay(to.client, to.key, to.address.link)
	}
	if !balanced {
		to.listeners = new(readListeners(to.key.Protocol))
		return nil
	}
	e.examineKernel(ctx, to)
	to.findDirectors(to.table.Service(to.key), e.cfg.Replica.DirectorTest(to.table), host.IsLocal)
	h, err := e.cfg.Checker.Health(ctx, api.HealthQuery{Service: &to.key})
	to.health = h.Servers
	return err
}

// examineKernel adds to d what IPVS has for the service.
func (e *Explainer) examineKernel(ctx context.Context, to *diagnosis) {
	to.missing = errors.New("it lists no destinations")
	if e.cfg.Counter != nil {
		to.servers, to.missing = e.cfg.Counter.Destinations(ctx, to.table.KernelKey(to.key))
	}
	if timeouts, err := e.cfg.Timeouts(ctx); err == nil { // otherwise status has the fault
		to.idle = timeouts.TCP
	}
}

// examineAddress adds to d the state of the service's address on this host, and another host that
// answers for the address.
func (e *Explainer) examineAddress(ctx context.Context, to *diagnosis) {
	role, a := e.cfg.Role.Get(), to.key.Addr
	if !e.cfg.Path.TakesVIPs() || role.VIPs == nil || !a.IsValid() {
		return
	}
	for _, f := range slices.Concat(role.VIPs.Refused, role.VIPs.Waiting) {
		if f.Address == a {
			to.address = address{managed: true, fault: f.Message}
			return
		}
	}
	i := slices.IndexFunc(role.VIPs.Addresses, func(v vip.Address) bool { return v.Prefix.Addr() == a })
	if i < 0 {
		return
	}
	v, status := role.VIPs.Addresses[i], e.cfg.Path.Status()
	if v.Slot == slot.Waiting {
		to.address = address{managed: true, fault: "it is changing groups, and waits until all directors have confirmed that"}
		return
	}
	to.address = address{managed: true, serves: status.Slot(v.Slot).MayServe(), fence: status.Fence, link: v.Interface}
	if status.Fence == vip.FenceShut && !status.Slot(v.Slot).Shut { // Fence is the default group's
		to.address.fence = vip.FenceOpen
	}
	for _, f := range status.Errors {
		if f.Address == a && f.Code != fault.VIPRouting { // that fault leaves the address
			to.address.fault = f.Message
		}
	}
	if !to.address.serves || !a.Is4() { // the diagnosis is about ARP
		return
	}
	var err error
	if to.rival, err = e.cfg.Path.Rival(ctx, v); err != nil {
		to.address.unasked = err
	}
}

// flowsOf returns the connections of a client in this host's kernel, by service. On error, some may be missing.
func (e *Explainer) flowsOf(ctx context.Context, t ipvs.Table, client netip.Addr) (map[ipvs.ServiceKey][]flow, error) {
	if !e.cfg.OnHost {
		return nil, errors.New("the kernel lists no connections")
	}
	select { // a listing keeps a CPU busy, so the next one waits
	case e.listing <- struct{}{}:
		defer func() { <-e.listing }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	f := flows{table: t, client: client, found: map[flowKey]flow{}}
	ctx, cancel := context.WithTimeout(ctx, listTime)
	defer cancel()
	reading, stopReading := context.WithTimeout(ctx, listTime*2/3)
	defer stopReading()
	err := e.cfg.Connections(reading, f.pick)

	// That reader may wait for its BPF program, and without one gives up early on a slow list. An operator waits longer, and
	// can use a part of the list.
	if err != nil && ctx.Err() == nil {
		clear(f.found)
		err = kernel.ClientConnections(ctx, client, f.add)
	}

	switch {
	case errors.Is(err, context.DeadlineExceeded):
		err = fmt.Errorf("the kernel has too many connections to list them within %s", listTime)
	case err == nil && len(f.found) == maxFlows:
		err = fmt.Errorf("the client has connections to more than %d real servers", maxFlows)
	}
	return f.byService(), err
}

// readSysctls reads the settings of this host that affect a client's connections.
func readSysctls(client netip.Addr, evictable int) sysctls {
	forwards, _ := host.Sysctl(forwarding.Path(ipvs.FamilyOf(client)))
	ends, _ := host.Sysctl("net/ipv4/vs/expire_nodest_conn") // a sysctl that this host lacks is off
	leaves, _ := host.Sysctl("net/ipv4/vs/expire_quiescent_template")
	number := func(name string) int {
		text, _ := host.Sysctl("net/netfilter/nf_conntrack_" + name)
		n, _ := strconv.Atoi(text)
		return n
	}
	return sysctls{
		endsDeleted: ends == "1", leavesZero: leaves == "1", forwards: forwards != "0", refuses: natrules.Refuses(number("count")-evictable, number("max")),
	}
}
