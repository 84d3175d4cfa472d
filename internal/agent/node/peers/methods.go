package peers

import "time"

// Requests between agents, over the cluster port: parameters -> result.
const (
	Applied     = "applied"     // replica.appliedRequest -> "", or why the kernel lacks the write
	Status      = "status"      // nothing -> api.NodeStatus
	Events      = "events"      // events.Request -> []api.Event
	Spans       = "spans"       // history.Request -> history.Answer
	Reconcile   = "reconcile"   // nothing -> nothing
	Health      = "health"      // api.HealthQuery -> api.HealthReport: the results of the director's checks
	Reach       = "reach"       // []health.Target -> []bool: does the director reach them now?
	Pinged      = "pinged"      // servers.PingedQuestion -> []pinged.State
	Services    = "services"    // api.ServicesQuery -> api.ServicesReport: the services as the director sees them
	Connections = "connections" // ipvs.Target -> api.Connections; to the active director
	Why         = "why"         // api.WhyQuery -> api.Why; to the active director
	Drainer     = "drainer"     // origin.Origin -> nothing; to the active director, before it is drained
	Examine     = "examine"     // impact.Question -> impact.Answer: could the director take these VIPs?
	Needs       = "needs"       // []needs.Need -> []needs.Result, one for each: does the director meet them?
	TryServers  = "try-servers" // []impact.Trial -> []impact.Outcome, one for each: do these new real servers work?
	NewVIPs     = "new-vips"    // newvips.Question -> newvips.Answer: have these VIPs started, or does another program have them?
	Placed      = "placed"      // replica.PlacedRequest -> nothing, once the director has let go of the addresses that change groups
	Prove       = "prove"       // slot.Set -> connsync.Proof; from the owner of these slots, before a planned move
	StreamCost  = "stream-cost" // the name of a stream -> time.Duration: the CPU time that the director has last spent on it
	TakeOver    = "take-over"   // connections -> nothing; to the node that gets the lease next
	Receive     = "receive"     // []vip.Uplink of the owner of the VIPs -> []vip.Uplink; to the node that gets the lease next

	// With groups, traffic passes all directors, and each answers for itself.
	OwnTraffic     = "own-traffic"     // traffic.Question -> traffic.Share
	OwnConnections = "own-connections" // ipvs.Target -> census.Counts
	Census         = "census"          // []ipvs.Target, each with a service -> []census.Counts
	Sockets        = "sockets"         // the same for the director's own programs; see impact.OwnPrograms
	Clients        = "clients"         // []impact.Cutoff -> census.Clients
	OwnWhy         = "own-why"         // api.WhyQuery -> why.Opinion
	Shortfall      = "shortfall"       // nothing -> servers.Shortfall

	Undone  = "undone"   // a group -> bool: has the director's hook standby ended? From the group's new owner
	Left    = "left"     // nothing -> nothing; from a director that has run all its hooks standby, and stops
	RunHook = "run-hook" // hooks.Repetition -> bool: has the group hooks? The answer comes when the hook has ended

	Ports  = "ports"  // handshakes.Copy -> nothing
	Forget = "forget" // api.ForgetRequest -> bool: did the director know the port?

	Closures = "closures" // nothing -> []firewall.Closure
	Uses     = "uses"     // []ipvs.ServiceKey, the ports of other directors' closures -> []firewall.Use

	InUse   = "in-use"  // []ipvs.ServiceKey -> []inherited.Service; before the table takes these services
	Inherit = "inherit" // []inherited.Service -> nothing: what all directors have answered

	Primaries = "primaries" // primacy.Word -> primacy.Word; also to a witness
	Trust     = "trust"     // primacy.Trust -> bool: has that lifted a bar?

	SyncAddresses = "sync-addresses" // nothing -> []netip.Addr: of the director's sync interface
	ServerOrder   = "server-order"   // []ipvs.ServiceKey -> []serverorder.Order
)

// CatchUpTimeout is how long a director may take to answer Prove.
const CatchUpTimeout = 4 * time.Second

// ConnectionStream is the stream between agents that carries all connections of the active director. See
// conns.Write.
const ConnectionStream = "connections"

// GroupStream is like ConnectionStream, but carries the connections of groups, which that one leaves out. Any director
// answers it.
const GroupStream = "group-connections"

// TranslationStream carries the translations of source NAT that belong to ConnectionStream, and GroupTranslationStream
// those of the groups that the director owns. See natsync.Keeper.Write.
const (
	TranslationStream      = "translations"
	GroupTranslationStream = "group-translations"
)
