package agent

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/connsync"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/connsync/staleconns"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/director"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/hooks"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/inherited"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/roleevents"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/why"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/hostneeds"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/recent"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/serverprobe"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/traffic"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/unserved"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/servers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/servers/serverorder"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/vips/anycast"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/vips/anycast/resetguard"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/vips/attach"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/vips/newvips"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/vips/rivals"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/natrules"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/arplimit"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A balancer holds the parts that a director has and a witness lacks.
type balancer struct {
	role        *role.Current
	settings    *notify.Value[configs.Config]
	kernel      hostKernel
	loop        *reconcile.Loop
	order       serverorder.Exchange
	inherited   inherited.Reader
	path        ingress.Path
	newVIPs     *newvips.Gate      // nil: the path does not use this host's interfaces
	announcer   *anycast.Keeper    // nil: the agent does not own this host's network
	strays      *resetguard.Keeper // runs with announcer
	attacher    *attach.Attacher
	rivals      *rivals.Watcher
	tracker     *track.Tracker
	hooks       *hooks.Hooks
	sweeper     *staleconns.Sweeper
	others      *firewall.Watcher
	ports       *firewall.Ports
	comparer    *firewall.Comparer
	tenure      *roleevents.Watcher
	checker     *servers.Checker
	connections *connsync.Sync
	unserved    *unserved.Watcher
	trier       *serverprobe.Trier // nil: the agent does not own this host's network
	recent      *recent.Watcher
	clients     *handshakes.Watcher
	director    *director.Director
	meter       *traffic.Meter
	explainer   *why.Explainer

	linux    hostneeds.Linux
	examiner func() hostneeds.Examiner
	needs    *hostneeds.Watcher

	watchClashes func(context.Context) error
}

// openBalancer opens this host's kernel, reads what a previous run recorded, and builds each part from earlier ones.
func openBalancer(ctx context.Context, settings *notify.Value[configs.Config], opts Options, shared *secret.Secret, node *cluster.Node, r *replica.Replica, e *events.Log, prompter *vip.Prompter, arp *arplimit.Budget, primacy director.Primacy) (*balancer, error) {
	cfg := *settings.Get()
	seed, err := clientSeed(cfg, shared)
	if err != nil {
		return nil, err
	}
	k, err := openKernel(ctx, opts)
	if err != nil {
		return nil, err
	}
	b, log := &balancer{settings: settings, kernel: k}, opts.Logger
	current := &role.Current{}
	b.role = current
	counter, _ := k.ipvs.(traffic.Counter)
	b.order = serverorder.Exchange{Node: node, Role: current, Table: r.Merged, Kernel: counter}
	b.inherited = inherited.Reader{Kernel: counter}
	checkRules := notify.NewPing()
	rules := k.rules(natrules.Config{
		DataDir: cfg.DataDir, Sysctls: cfg.Reconcile.Sysctls, Due: checkRules, Logger: log.With("part", "reconcile"),
		Evictable: func() int { return b.connections.Evictable() },
		Share:     func() natrules.Share { return udpShare(node.State()) },
		Settled:   func() []netip.Addr { return b.connections.OwnedFor(natrules.SettleTime) },
		Enlarged:  func(cause string) { e.Add(api.Event{Kind: events.ConntrackEnlarged, Cause: cause}) },
	})
	b.loop, err = reconcile.New(reconcile.Config{
		Kernel:        k.ipvs,
		Sysctls:       k.sysctls(cfg),
		Rules:         rules,
		DataDir:       cfg.DataDir,
		Exclusive:     cfg.Ownership == configs.Exclusive,
		DriftInterval: cfg.Reconcile.Interval,
		ServerOrder:   b.order,
		Logger:        log.With("part", "reconcile"),
	})
	if err == nil {
		b.path, err = openPath(cfg, opts, k, node, prompter, arp)
	}
	if err != nil {
		return nil, errors.Join(err, k.close())
	}
	if network := ingress.NetworkOf(b.path); network != nil {
		b.newVIPs = newvips.New(newvips.Config{Node: node, Role: current, Host: network, Kernel: counter, Scan: b.loop.Now, DataDir: cfg.DataDir, Logger: log.With("part", "vip")})
	}
	names := func() []string { return hooks.PublicNames(settings.Get(), node.State()) }
	b.tracker = track.New(track.Config{
		Objects: trackedObjects(cfg), Probes: proberConfig(cfg, node.ID(), r, names), Logger: log.With("part", "track"),
		DataDir: cfg.DataDir, UsedBefore: e.Former() > 0, MayPrepare: hooks.MayPrepare(settings.Get),
	})
	b.attacher = attach.New(cfg, b.path, current, node.State, log.With("part", "attach"))
	b.sweeper = staleconns.New(staleconns.Config{
		Path: b.path, Role: current, Logger: log.With("part", "vip"),
		Members: func() []cluster.Member { return node.State().Members }, Table: r.Merged,
	})
	b.rivals = rivals.New(rivals.Config{Role: current, Status: b.path.Status, Ask: ingress.NetworkOf(b.path).Contested, Logger: log.With("part", "vip")})
	b.tenure = roleevents.OfDirector(e, current, b.path)
	b.checker = servers.NewChecker(servers.Config{
		Name: cfg.Node, DataDir: cfg.DataDir, Node: node, Replica: r, Role: current, Events: e,
		Probes: proberConfig(cfg, node.ID(), r, nil), Logger: log.With("part", "health"),
	})
	b.hooks = hooks.New(settings, node, e, current, b.checker, log.With("part", "hooks"))
	b.connections = connsync.New(connsync.Config{
		Settings: cfg, Node: node, Replica: r, Role: current, Kernel: k.client, Loop: b.loop, Tracker: b.tracker, NewVIPs: b.newVIPs, Logger: log,
		Flood: checkRules.Send,
	})
	b.others = firewall.New(firewall.Config{
		Table: r.Merged, Restored: func() reconcile.Restored { return b.loop.Status().Restored },
		Foreign: func() []ipvs.ServiceKey { return b.loop.Status().Foreign },
		Members: func() firewall.Members { return knownMembers(node) },
		VIPs:    func() []vip.Address { return cmp.Or(current.Get().VIPs, &ingress.Placement{}).Addresses }, Logger: log.With("part", "firewall"),
	})
	b.clients = handshakes.New(handshakes.Config{
		Settings: settings, Seed: seed, OffHost: !k.onHost(), Node: node, Changed: r.Changed, Events: e.Added, Logger: log.With("part", "clients"),
		Table: func() (ipvs.Table, ipvs.Effective, bool) {
			// The state is read last, so that it is not older than the catching up.
			caughtUp := current.Get().CaughtUp
			state := r.State()
			return state.Table(), state.Effective(), caughtUp
		},
		Draws: func(t ipvs.Table, a netip.Addr) bool { return b.director.Draws(t, a) },
		Admission: func(port netip.AddrPort, failing []netip.Addr) (bool, []netip.Addr) {
			a := b.others.Admission(port, failing)
			return a.Closed, a.Named
		},
		Listening: host.Listening,
	})
	b.ports = b.others.Ports(settings.Get, func() []netip.Addr { return otherMembers(node.State()) }, b.tracker.Listeners, b.clients.ProgramPorts)
	b.comparer = b.others.Comparer(firewall.ComparerConfig{
		Settings: settings.Get, Listeners: b.tracker.Listeners, Measured: b.clients.UsedPorts, Service: k.client.Service,
		Draws: func(t ipvs.Table, a netip.Addr) bool { return b.director.Draws(t, a) },
	})
	b.strays = resetguard.New(resetguard.Config{
		Table:   func() (ipvs.Table, bool) { known := current.Get().CaughtUp; return r.Merged(), known },
		StandIn: func() bool { return b.loop.Status().AnycastStandIn },
		Changed: r.Changed, Logger: log.With("part", "anycast"),
	})
	b.watchClashes = func(ctx context.Context) error {
		return natrules.WatchClashes(ctx, r.Merged, r.Changed, log.With("part", "reconcile"))
	}
	var announcer director.Announcer
	if k.onHost() && !opts.Dev {
		b.announcer = anycast.New(cfg.VIP.Allow, log.With("part", "anycast"))
		announcer = b.announcer
		b.trier = serverprobe.NewTrier(func() []netip.Addr { return otherDirectors(node) })
	}
	isDirector := func(a netip.Addr) bool { return host.IsLocal(a) || slices.Contains(otherMembers(node.State()), a) }
	carries := func(t ipvs.Table, service ipvs.ServiceKey) bool { return b.director.Carries(t, service) }
	services, _ := k.ipvs.(recent.Kernel)
	b.recent = recent.New(recent.Config{
		Kernel: services, Scans: b.loop, Connections: b.connections.Peek, OffHost: !k.onHost(), Carries: carries, IsDirector: isDirector,
		Table: func() ipvs.Effective { return r.State().Effective() },
	})
	b.unserved = unserved.New(unserved.Config{
		Scans: b.loop, Table: func() ipvs.Effective { return b.checker.Effective(r.State()) }, Connections: b.connections.Peek,
		Carries: carries, IsDirector: isDirector, Measured: b.clients.Services, Logger: log.With("part", "health"),
	})
	b.watchNeeds(node, hostneeds.Config{
		Table: func() (ipvs.Table, ipvs.Drains, bool) {
			// The first round may end before the role says that this director has caught up.
			known := current.Get().CaughtUp || !b.loop.Status().LastFull.IsZero()
			effective := r.State().Effective()
			return effective.Merged(), effective.Drains(), known
		},
		Rounds: b.loop.Changed, AskOthers: r.OthersSupply, Logger: log.With("part", "needs"),
	})
	b.director = director.New(director.Config{
		Settings: settings, InMemory: k.inMemory,
		Node: node, Replica: r, Servers: b.checker, Tracker: b.tracker, Primacy: primacy, Attach: b.attacher.Faults,
		Programs: func() []fault.Fault { return b.hooks.Programs(b.tracker.Remarks()) },
		Notices:  slices.Concat(b.hooks.Notices(), []func() *fault.Fault{b.sweeper.Fault, b.strays.Fault, b.rivals.Fault}, b.connections.Notices(), b.others.Notices()),
		Role:     current, Loop: b.loop, Path: b.path, NewVIPs: b.newVIPs, Announcer: announcer, Connections: b.connections, Events: e, Record: b.tenure.Record,
		GroupsChanged: node.GroupsChanged, Unserved: b.unservedClients,
		Lacks:        b.needs.Lacks,
		OnVIP:        b.others.OnVIP,
		OtherClients: func(group string) bool { return b.hasOtherClients(r.State(), group) },
	})
	b.meter = traffic.New(traffic.Config{
		Name: cfg.Node, Node: node, Replica: r, Role: current, Kernel: k.ipvs, Counter: counter, Loop: b.loop, Checker: b.checker,
	})
	b.explainer = why.New(why.Config{
		Name: cfg.Node, Replica: r, Role: current, Path: b.path, Checker: b.checker, Others: b.others,
		Counter: counter, OnHost: k.onHost(), Faults: b.director.Faults, Groups: b.director.Groups, Timeouts: k.ipvs.Timeouts,
		Evictable: b.connections.Evictable, Connections: b.connections.Peek,
	})
	return b, nil
}

// repeatHook answers peers.RunHook. An operator who runs the hooks again has repaired the program. That also
// holds on the owner, which may lose the group before it sees the program come up.
func (b *balancer) repeatHook(ctx context.Context, q hooks.Repetition) (bool, error) {
	hooked, err := b.hooks.Repeat(ctx, q)
	if hooked && err == nil && q.Hook != "" {
		b.tracker.ForgetFailedStarts(q.Group)
	}
	return hooked, err
}

func otherMembers(state cluster.State) (list []netip.Addr) {
	for _, m := range state.Members {
		if at, err := netip.ParseAddrPort(m.Address); err == nil && !m.Local && m.Waiting == "" {
			list = append(list, at.Addr())
		}
	}
	return list
}

// udpShare ranks this node among all members. Witnesses count too, because a member's role is unknown until it has answered.
func udpShare(state cluster.State) (s natrules.Share) {
	own := slices.IndexFunc(state.Members, func(m cluster.Member) bool { return m.Local })
	for _, m := range state.Members {
		if own < 0 || m.Local || m.Waiting != "" {
			continue
		}
		s.Others++
		if m.ID < state.Members[own].ID {
			s.Rank++
		}
	}
	return s
}

// knownMembers returns what identifies the hosts of the cluster, including those that wait to join it.
func knownMembers(node *cluster.Node) (known firewall.Members) {
	for _, m := range node.State().Members {
		if at, err := netip.ParseAddrPort(m.Address); err == nil {
			known.Addresses = append(known.Addresses, at.Addr())
		}
		known.Addresses = append(known.Addresses, node.FurtherAddresses(m.ID)...)
		known.MACs = append(known.MACs, strings.Fields(m.MACs)...)
	}
	return known
}

// closedPorts returns the notes about this host's firewall. They are not among the director's faults, which an idle
// agent reads too.
func (b *balancer) closedPorts() (list []api.Fault) {
	if b.kernel.onHost() {
		for _, f := range b.ports.Notes() {
			note := reply.Lasting(f, time.Now(), false)
			note.Groups = f.Groups
			list = append(list, note)
		}
	}
	return list
}

// start starts the parts of the director in group. Those that manage the kernel and the VIPs run
// until host ends, which is after the node has handed over leadership.
func (b *balancer) start(ctx, host, recording context.Context, group *errgroup.Group) {
	group.Go(func() error { return b.loop.Run(host) })
	group.Go(func() error { return b.tracker.Run(ctx) })
	group.Go(func() error { return b.recent.Run(ctx) })
	group.Go(func() error { return b.director.Run(host) })
	b.checker.Start(ctx, host, group)
	b.connections.Start(ctx, host, group)
	group.Go(func() error { return b.path.Run(host) })
	if b.newVIPs != nil {
		group.Go(func() error { return b.newVIPs.Run(host) })
	}
	if ingress.NetworkOf(b.path) != nil && !b.settings.Get().VIP.Attach.On() { // in a cloud, ARP does not decide who gets the packets
		group.Go(func() error { return b.rivals.Run(ctx) })
	}
	if b.announcer != nil {
		group.Go(func() error { return b.announcer.Run(host) })
		group.Go(func() error { return b.strays.Run(host) })
	}
	group.Go(func() error { return b.attacher.Run(host) })
	group.Go(func() error { return b.clients.Run(ctx) })
	if b.kernel.onHost() && b.path.TakesVIPs() {
		group.Go(func() error { return b.sweeper.Run(host) })
		group.Go(func() error { return b.sweeper.EndOrphans(ctx, b.connections) })
	}
	if b.kernel.onHost() {
		group.Go(func() error { return b.others.Run(ctx) })
		group.Go(func() error { return b.unserved.Run(ctx) })
		group.Go(func() error { return b.watchClashes(ctx) })
		group.Go(func() error { defer b.linux.Close(); return b.needs.Run(ctx) })
	}
	group.Go(func() error { return b.hooks.Run(ctx, recording, b.director.Standing) })
	group.Go(func() error { return b.hooks.ReportStarts(recording, b.setOwned) })
}
