package random

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// A feature is something that a cluster may use. All functions are optional.
type feature struct {
	name     string
	odds     float64
	fits     func(*run) bool
	choose   func(*run)        // before the hosts exist
	prepare  func(*run)        // before they boot; it may add to the table
	director func(*run, *host) // adds to the configuration of a director
	look     func(*run, *view) // does what the network would do, and adds to a view
	check    func(*run, *view) error
	begin    func(*run) // before each episode
	settle   func(*run) // after each step
}

// choices are the effects of features that actions and rules depend on.
type choices struct {
	witnesses      int
	timing         object
	clusterNetwork bool
	needsChecker   bool
	serve          string // of the group; empty: no group
	ties           []*tie
}

// features is the table of all features. Each is drawn on its own, so a new one changes no other in any seed.
var features = []feature{
	{name: "witnesses", odds: 0.4, fits: func(r *run) bool { return !r.pair() }, choose: func(r *run) { r.witnesses = 1 + r.rand.IntN(r.size/3) }},
	// The others have longer timings, which a busy machine can keep.
	{name: "lan", odds: 0.25, fits: func(r *run) bool { return !r.short && !r.ipvs }, choose: func(r *run) { r.timing = object{} }},
	{name: "old-member", prepare: func(r *run) { r.pick(r.hosts).old = true }}, // only on request, because it needs the git history
	{name: "cluster-network", odds: 0.5, choose: func(r *run) { r.clusterNetwork = true }},
	{name: "gatewayless", odds: 0.35, fits: func(r *run) bool { return r.pair() && !r.short && !r.ipvs }},
	{name: "ask-neighbors", odds: 0.7, fits: with("gatewayless"), director: func(_ *run, h *host) { h.section("cluster")["ask_neighbors"] = true }},
	{name: "nft", odds: 0.35, director: func(_ *run, h *host) { h.section("vip")["fence"] = "nft" }},
	{name: "failback", odds: 0.4, director: func(_ *run, h *host) { h.section("cluster")["failback"] = "3s" }, check: failedBack},
	{name: "initial", odds: 0.5, fits: func(r *run) bool { return !r.short }, director: func(_ *run, h *host) { h.section("vip")["initial"] = []string{mainVIP} }},
	{name: "track", odds: 0.7, director: trackProgram},
	{name: "process", odds: 0.3, fits: func(r *run) bool { return r.has("track") && !r.short && !r.ipvs }},
	{name: "unit", odds: 0.55, fits: func(r *run) bool { return r.has("track") && !r.short && !r.ipvs && !r.has("process") }},
	{name: "long-timeout", odds: 0.4, fits: func(r *run) bool { return r.has("track") && !r.short && !programIsService(r) }},
	// The other fence refuses a time namespace.
	{name: "own-clocks", odds: 0.8, fits: func(r *run) bool { return r.has("nft") && !r.short && !r.ipvs }},
	{
		name: "primary", odds: 0.15,
		prepare:  func(r *run) { r.promote(r.hosts[0]) },
		director: func(_ *run, h *host) { h.track(object{"file": h.file("primary"), "primary": true}) },
	},
	{name: "route", odds: 0.5, prepare: addRoute, check: routeFollows},
	{name: "group", odds: 0.5, prepare: addGroup, look: routeGroup, check: groupAnnounced},
	{name: "hooks", odds: 0.35, choose: needChecker, director: addHooks, check: hooksRan},
	{name: "owner-only", odds: 0.7, fits: fitsOwnerOnly, prepare: watchOverlaps, director: followVIP, check: oneCopy, settle: settleCopies},
	{name: "wait-for-standby", odds: 0.7, fits: with("owner-only")},
	{name: "readiness", odds: 1, fits: with("owner-only"), check: standbysReported},
	// Without either, a command checks the follower.
	{name: "follower-unit", odds: 0.6, fits: with("owner-only")},
	{name: "follower-process", odds: 0.5, fits: func(r *run) bool { return r.has("owner-only") && !r.has("follower-unit") }},
	// These four change the units, or how they are tracked.
	{name: "at-once", odds: 0.6, fits: tracksUnit},
	{name: "on-crash", odds: 0.5, fits: tracksUnit},
	{name: "init-script", odds: 0.25, fits: tracksUnit},
	{name: "auto-restart", odds: 0.5, fits: func(r *run) bool { return needsSystemd(r) && !r.has("init-script") }},
	{name: "cloud", odds: 0.25, choose: needChecker, prepare: addCloud, director: attachToCloud, look: routeCloud},
	{name: "owners", odds: 0.6, prepare: addOwners, director: trackForGroup, look: visitOwners, check: groupsOwned},
	{name: "databases", odds: 0.6, fits: func(r *run) bool { return !r.has("primary") }, choose: chooseDatabases},
	{name: "optional", odds: 0.5, choose: chooseReader},
	// What the last two have in common.
	{name: "ties", odds: 1, fits: hasTies, prepare: addTies, director: trackTies, begin: findDrifter, look: visitTies, check: tiesHold},
	{name: "changes-alone", odds: 0.6, fits: (*run).pair, director: allowChangesAlone, check: loansReported, settle: tryChanges},
	{name: "one-sided", odds: 0.2, fits: with("changes-alone")}, // d2 lacks that key
	// These three change the services.
	{name: "snat", odds: 0.6, fits: func(r *run) bool { return r.ipvs }},
	{name: "pool", odds: 0.5, fits: with("snat")},
	{name: "port-list", odds: 0.6, fits: func(r *run) bool { return r.ipvs }},
	{name: "services", odds: 1, fits: func(r *run) bool { return r.ipvs }, prepare: addService, begin: holdConnections, look: visitService, check: connectionsLive},
	{name: "group-services", odds: 1, fits: fitsBackends, prepare: addBackends, look: visitBackends, check: backendsServe},
	{name: "farm", odds: 0.9, fits: with("services"), prepare: addFarm, check: farmServes, settle: renewCalls},
	// These four change the farm.
	{name: "farm-in-group", odds: 0.5, fits: func(r *run) bool { return r.has("farm") && r.has("owners") }},
	{name: "delete-delay", odds: 0.4, fits: with("farm")},
	{name: "unchecked", odds: 0.2, fits: with("farm")},
	{name: "remove-after", odds: 0.4, fits: hasChecks},
}

// draws reports whether the cluster gets a feature.
func (r *run) draws(f feature) bool {
	lucky := r.rand.Float64() < f.odds
	wanted := (lucky || slices.Contains(r.wishes, f.name)) && !slices.Contains(r.wishes, "no-"+f.name)
	return wanted && (f.fits == nil || f.fits(r))
}

func (r *run) has(name string) bool {
	return slices.ContainsFunc(r.features, func(f feature) bool { return f.name == name })
}

// with returns a test for a feature.
func with(name string) func(*run) bool { return func(r *run) bool { return r.has(name) } }

// hasGateway reports whether the directors have a default route. Without one, a pair cannot tell which half has lost the clients.
func hasGateway(r *run) bool { return !r.has("gatewayless") }

// allUpgraded is false if a member has the previous release, which does not start on a disk that it cannot write.
func allUpgraded(r *run) bool { return !r.has("old-member") }

func needChecker(r *run) { r.needsChecker = true }

func failedBack(r *run, v *view) error {
	owner := v.owner()
	if !r.intact() || owner == nil {
		return nil
	}
	verdict := v.verdicts[owner]
	for _, f := range verdict.Faults {
		if f.Code == "failback" {
			return nil // its pause may be longer than the test
		}
	}
	own, _ := verdict.node(owner)
	for _, h := range r.where(r.able) {
		if n, _ := verdict.node(h); h.drained == no && n.Preference > own.Preference {
			return fmt.Errorf("%s is preferred, but %s serves, and status has no note of it", h, owner)
		}
	}
	return nil
}

func trackProgram(r *run, h *host) {
	switch {
	case r.has("process"):
		h.track(object{"process": r.processName(h, programUnit)})
	case r.has("unit"):
		h.track(r.unitEntry(programUnit))
	case r.has("long-timeout"):
		h.track(object{"tcp": "127.0.0.1:80", "timeout": "5s"})
	default:
		h.track(object{"tcp": "127.0.0.1:80"})
	}
}

func (r *run) promote(h *host) {
	r.note("%s is the primary", h)
	if r.primary != nil {
		r.must(os.Remove(r.primary.file("primary")))
		r.primary.demoted = true
	}
	r.rebind(func() { r.primary = h })
	r.write(h.file("primary"), "")
}

const (
	routedNetwork = "198.51.100.0/24"
	agentProtocol = 164 // of the routes that the agent adds
)

func addRoute(r *run) {
	r.table["vips"].([]object)[0]["routes"] = []object{{"to": routedNetwork, "via": frontAddress(gatewayNumber)}}
}

func routeFollows(r *run, v *view) error {
	if !r.intact() {
		return nil
	}
	for _, h := range r.where((*host).answers) {
		var routes []netlink.Route
		err := lab.Enter(h.ns, func() (err error) {
			routes, err = netlink.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Protocol: agentProtocol}, netlink.RT_FILTER_PROTOCOL)
			return err
		})
		if err != nil || len(routes) > 0 != (h == v.owner()) {
			return fmt.Errorf("%s has the routes %v (%v); owners: %v", h, routes, err, v.owners)
		}
	}
	return nil
}

func addGroup(r *run) {
	r.serve = oneOf(r, "all", "one")
	group := object{"vips": []string{groupVIP}, "everywhere": true, "serve": r.serve, "fallback": oneOf(r, "best", "none")}
	r.table["groups"] = object{"edge": group}
	r.note("group: %v", group)
}

// announcing returns the hosts whose routing daemon would announce the group from a device.
func (r *run) announcing(device string) []*host {
	return r.where(func(h *host) bool { return !h.unplugged && !h.frontLost && h.has(device, groupVIP) })
}

// routeGroup plays the router, and sends the client along each of its routes.
func routeGroup(r *run, v *view) {
	hops := r.announcing("ipvs-serve")
	if len(hops) == 0 {
		hops = r.announcing("ipvs-reserve")
	}
	working := 0
	for _, h := range hops {
		r.route(r.client, netlink.RouteReplace, &netlink.Route{Dst: r.prefix(groupVIP + "/32"), Gw: net.ParseIP(frontAddress(h.number))})
		if r.visit(groupVIP) == h.name && r.mayServe(h) { // a replica is of no use to the client
			working++
		}
	}
	// No member can tell a host whose agent is stopped, and whose reserve works, from one that is off.
	unseen := !slices.ContainsFunc(hops, (*host).answers)
	if v.partial = working < len(hops) || unseen; working == 0 {
		v.dark = append(v.dark, groupVIP)
	}
}

func groupAnnounced(r *run, v *view) error {
	serving := r.announcing("ipvs-serve")
	for _, h := range slices.Concat(serving, r.announcing("ipvs-reserve")) {
		if h.standing == retired && !h.running() {
			return fmt.Errorf("%s has left the cluster, and announces the group", h)
		}
	}
	fit := r.where(func(h *host) bool { return r.works(h) && !h.barred && h.drained == no && r.quorate(h) })
	if !r.connected() || len(fit) == 0 {
		return nil
	}
	// The active director serves the group, and a fault of the ordinary VIPs may decide who that is.
	if r.serve == "one" && !slices.ContainsFunc(fit, r.able) {
		return nil
	}
	// A director that cannot write ranks last, and serves only if the group would otherwise be dark.
	missing := slices.ContainsFunc(fit, func(h *host) bool { return !h.readOnly && !slices.Contains(serving, h) })
	unfit := slices.ContainsFunc(serving, func(h *host) bool { return h.drained == yes || !h.programUp })
	if unfit || r.serve == "all" && missing || r.serve == "one" && len(serving) != 1 || slices.Contains(v.dark, groupVIP) {
		return fmt.Errorf("serve: %s; serving: %v, fit: %v, dark: %v", r.serve, serving, fit, v.dark)
	}
	return nil
}

func addHooks(_ *run, h *host) {
	hook := []string{"/bin/sh", "-c", `echo "$IPVS_HA_STATE" >"$0"`, h.file("state")}
	h.config["hooks"] = object{"active": hook, "standby": hook}
}

func hooksRan(r *run, v *view) error {
	for _, h := range r.where(func(h *host) bool { return h.director() && r.present(h) && !h.frontLost && !h.checkerStopped }) {
		state, _ := os.ReadFile(h.file("state"))
		if r.connected() && string(state) == "active\n" != slices.Contains(v.owners, h) {
			return fmt.Errorf("the last hook on %s was %q; owners: %v", h, state, v.owners)
		}
	}
	return nil
}

// The fake cloud is a directory. Each VIP is a file with the name of the host that gets its packets.
func addCloud(r *run) { r.must(os.Mkdir(filepath.Join(r.dir, "cloud"), 0o700)) }

func attachToCloud(r *run, h *host) {
	script := func(text string) []string {
		return []string{"/bin/sh", "-c", text, filepath.Join(r.dir, "cloud"), h.file("denied")}
	}
	h.section("vip")["attach"] = object{
		"run":     script(`[ ! -e "$1" ] && echo "$IPVS_HA_NODE" >"$0/$IPVS_HA_VIP"`),
		"verify":  script(`[ -e "$0/$IPVS_HA_VIP" ] && read -r at <"$0/$IPVS_HA_VIP" && [ "$at" = "$IPVS_HA_NODE" ]`),
		"timeout": "8s",
	}
}

// routeCloud makes the client and the real servers ignore ARP, and follow the cloud.
func routeCloud(r *run, _ *view) {
	for _, vip := range r.watched {
		at, _ := os.ReadFile(filepath.Join(r.dir, "cloud", vip))
		mac := frontMAC(0)
		for _, h := range r.where(func(h *host) bool { return h.name == strings.TrimSpace(string(at)) }) {
			mac = frontMAC(h.number)
		}
		for _, n := range append([]string{r.client}, r.servers...) {
			r.network.Change(n, "eth0", func(link netlink.Link) error {
				return netlink.NeighSet(&netlink.Neigh{LinkIndex: link.Attrs().Index, State: netlink.NUD_PERMANENT, IP: net.ParseIP(vip), HardwareAddr: mac})
			})
		}
	}
}
