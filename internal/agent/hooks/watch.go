package hooks

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// firstResults is how long a standby doubts what the log says about a new server, unless its own check agrees. The
// log does not say which servers have no result yet, and some checks run only on the active director.
const firstResults = 30 * time.Second

// Servers is what the hooks need to know about real servers.
type Servers interface {
	// Followed returns the table, and the verdicts that this director follows: its own if it is active. ok is false
	// until the table is current.
	Followed() (table ipvs.Table, verdicts ipvs.Verdicts, active, ok bool)
	// Results returns this director's own results for a service, or nil if ctx ends first.
	Results(ctx context.Context, service ipvs.ServiceKey) []judge.Server
}

// An object is a service or a real server, as one rule sees it.
type object struct {
	rule    *configs.HealthHook
	service ipvs.ServiceKey
	server  netip.AddrPort // invalid: the service itself
}

// A change is a state of an object that has not been told.
type change struct {
	object
	up    bool
	cause string
}

// A delivery says what became of a change.
type delivery int

const (
	delivered delivery = iota
	postponed          // try the other changes
	blocked            // try no other change now
)

// scope is the part of a rule by which it is found. Zero values stand for all.
type scope struct {
	service ipvs.ServiceKey
	server  netip.Addr
}

// A watch finds the changes of servers and services. It remembers one state for each object, and each service is in
// its queue at most once, so the table limits its size, however often the states change.
type watch struct {
	servers Servers
	rules   map[bool]map[scope][]*configs.HealthHook // true: those for servers
	forget  func(object)                             // it has left the table

	table    ipvs.Table
	verdicts ipvs.Verdicts
	services map[ipvs.ServiceKey]*watched
	queue    []*watched // those that may have changes, oldest first
}

// watched is the state of one service.
type watched struct {
	key    ipvs.ServiceKey
	source *ipvs.Service   // as of the last visit
	told   map[object]bool // true: up. An object without an entry has the state that its rule assumes
	seen   time.Time       // when it was new, or got a new server
	grown  bool            // it is strict or got a new server, so a server may be down until its first result
	queued bool
	due    time.Time // of the next visit
}

func newWatch(servers Servers, forServers, forServices []configs.HealthHook) *watch {
	w := &watch{servers: servers, services: map[ipvs.ServiceKey]*watched{}, forget: func(object) {}}
	w.setRules(forServers, forServices)
	return w
}

// setRules replaces the rules. What was told for an unchanged rule stays, and a new or changed one begins with what it
// assumes. The result has the successor of each unchanged rule.
func (w *watch) setRules(forServers, forServices []configs.HealthHook) map[*configs.HealthHook]*configs.HealthHook {
	text := func(rule *configs.HealthHook) string {
		return fmt.Sprintf("%v %v %q %q %s %t", rule.Service, rule.Server, rule.Up, rule.Down, rule.Assume, rule.DownAtStop)
	}
	former, successors := w.rules, map[*configs.HealthHook]*configs.HealthHook{}
	w.rules = map[bool]map[scope][]*configs.HealthHook{}
	for kind, list := range map[bool][]configs.HealthHook{true: forServers, false: forServices} {
		waiting := map[string][]*configs.HealthHook{}
		for _, rules := range former[kind] {
			for _, rule := range rules {
				waiting[text(rule)] = append(waiting[text(rule)], rule)
			}
		}
		w.rules[kind] = map[scope][]*configs.HealthHook{}
		for i := range list {
			rule, at := &list[i], scope{list[i].Service, list[i].Server.Addr()}
			w.rules[kind][at] = append(w.rules[kind][at], rule)
			if equal := waiting[text(rule)]; len(equal) > 0 {
				successors[equal[0]], waiting[text(rule)] = rule, equal[1:]
			}
		}
	}
	for _, key := range slices.SortedFunc(maps.Keys(w.services), ipvs.ServiceKey.Compare) {
		s := w.services[key]
		s.told = inherit(s.told, successors)
		w.enqueue(s)
	}
	return successors
}

// inherit returns the entries of m whose rules have successors, under those.
func inherit[V any](m map[object]V, successors map[*configs.HealthHook]*configs.HealthHook) map[object]V {
	next := make(map[object]V, len(m))
	for o, v := range m {
		if o.rule = successors[o.rule]; o.rule != nil {
			next[o] = v
		}
	}
	return next
}

// covers reports whether a rule for the address of d is about d. Nothing judges a backup without checks.
func covers(rule *configs.HealthHook, s *ipvs.Service, d ipvs.Destination) bool {
	checked := d.Checks != ipvs.NoChecks && (d.Checks != "" || s.Checks != "" && s.Checks != ipvs.NoChecks)
	return (checked || !d.Backup) && (rule.Server.Port() == 0 || rule.Server.Port() == d.Addr.Port())
}

// objects returns those of s, which may be nil: the servers, and then the service.
func (w *watch) objects(s *ipvs.Service) (list []object) {
	if s == nil {
		return nil
	}
	for _, d := range s.Destinations {
		for _, at := range []scope{{}, {service: s.Key}, {server: d.Addr.Addr()}, {s.Key, d.Addr.Addr()}} {
			for _, rule := range w.rules[true][at] {
				if covers(rule, s, d) {
					list = append(list, object{rule, s.Key, d.Addr})
				}
			}
		}
	}
	for _, rule := range slices.Concat(w.rules[false][scope{}], w.rules[false][scope{service: s.Key}]) {
		list = append(list, object{rule: rule, service: s.Key})
	}
	return list
}

// refresh queues the services whose definition or verdict has changed. It returns false until the table is current.
func (w *watch) refresh() bool {
	table, verdicts, _, ok := w.servers.Followed()
	if !ok {
		return false
	}
	for was, is := range ipvs.Unshared(w.table, table) {
		if is == nil {
			is = was
		}
		if w.services[is.Key] == nil {
			w.services[is.Key] = &watched{key: is.Key, told: map[object]bool{}}
		}
		w.enqueue(w.services[is.Key])
	}
	for _, v := range w.verdicts.Difference(verdicts) {
		if s := w.services[v.Key]; s != nil {
			w.enqueue(s)
		}
	}
	w.table, w.verdicts = table, verdicts
	return true
}

func (w *watch) enqueue(s *watched) {
	if s.due = (time.Time{}); !s.queued {
		s.queued, w.queue = true, append(w.queue, s)
	}
}

// round visits each queued service once, so that one that flaps cannot starve the others.
func (w *watch) round(ctx context.Context, tell func(change) delivery) {
	for n := len(w.queue); n > 0 && ctx.Err() == nil; n-- {
		s, result := w.queue[0], postponed
		if !time.Now().Before(s.due) {
			if result = w.visit(ctx, s, tell); result == blocked {
				return
			}
			s.due = time.Now().Add(time.Second)
		}
		w.queue = w.queue[1:]
		if s.queued = result == postponed; s.queued {
			w.queue = append(w.queue, s)
		} else if s.source == nil {
			delete(w.services, s.key)
		}
	}
}

// visit tells the changes of one service.
func (w *watch) visit(ctx context.Context, s *watched, tell func(change) delivery) (result delivery) {
	source := w.table.Service(s.key)
	objects := w.objects(source)
	if source != s.source {
		if result = w.replace(s, source, objects, tell); result != delivered {
			return result
		}
	}
	var own map[netip.AddrPort]judge.Server
	for _, o := range objects {
		table, verdicts, active, _ := w.servers.Followed() // the last command may have taken long
		if ctx.Err() != nil {
			return blocked
		}
		if table.Service(s.key) == nil {
			return postponed
		}
		c := change{object: o, up: isUp(o, verdicts.Of(s.key))}
		if s.knows(o, c.up) {
			continue
		}
		if own == nil {
			own = map[netip.AddrPort]judge.Server{}
			for _, one := range w.servers.Results(ctx, s.key) {
				own[one.Address] = one
			}
		}
		if !s.certain(c, own, active) {
			result = postponed
			continue
		}
		c.cause = cause(c, own[o.server])
		switch tell(c) {
		case blocked:
			return blocked
		case postponed:
			result = postponed
		default:
			s.told[o] = c.up
		}
	}
	for _, o := range objects {
		if !s.knows(o, isUp(o, w.verdicts.Of(s.key))) { // a newer verdict was read above; if it changes back, refresh sees nothing
			return postponed
		}
	}
	return result
}

func isUp(o object, v ipvs.Verdict) bool {
	if o.server.IsValid() {
		return v.Share(o.server) > 0
	}
	return !v.Down
}

// replace gives s its new definition, which has the given objects, after it has told about those that are gone.
func (w *watch) replace(s *watched, source *ipvs.Service, objects []object, tell func(change) delivery) delivery {
	stays := map[object]bool{}
	for _, o := range objects {
		stays[o] = true
	}
	former := w.objects(s.source)
	for _, o := range former {
		if !stays[o] && s.owesDown(o) {
			if result := tell(change{object: o, cause: "it was deleted from the table"}); result != delivered {
				return result
			}
			s.told[o] = false
		}
	}
	for _, o := range former {
		if !stays[o] {
			w.forget(o)
		}
	}
	maps.DeleteFunc(s.told, func(o object, _ bool) bool { return !stays[o] })
	isNew := func(d ipvs.Destination) bool { _, known := s.source.Destination(d.Addr); return !known }
	if source != nil && (s.source == nil || slices.ContainsFunc(source.Destinations, isNew)) {
		s.seen = time.Now()
		s.grown = s.source != nil || source.Health.Strict()
	}
	s.source = source
	return delivered
}

// knows reports whether the receiver takes o to be in that state.
func (s *watched) knows(o object, up bool) bool {
	if told, ok := s.told[o]; ok {
		return told == up
	}
	return o.rule.Assume == configs.AssumeUp && up || o.rule.Assume == configs.AssumeDown && !up
}

func (s *watched) owesDown(o object) bool { return o.rule.DownAtStop && s.knows(o, true) }

// certain reports whether c comes from results of checks. Before its first result, a server has a verdict too.
func (s *watched) certain(c change, own map[netip.AddrPort]judge.Server, active bool) bool {
	if _, told := s.told[c.object]; told {
		return true
	}
	judged := func(server netip.AddrPort) bool {
		result, found := own[server]
		if !active && (time.Since(s.seen) >= firstResults || !c.up && !s.grown) {
			return true
		}
		return found && !result.New && (result.Share > 0) == c.up
	}
	if c.server.IsValid() {
		return judged(c.server)
	}

	var weight, others int64 // of the servers that are certainly in the state of c, and of the rest
	all, waits := true, false
	for _, d := range s.source.Destinations {
		switch {
		case d.Backup:
		case judged(d.Addr):
			weight += int64(d.Weight)
		default:
			others += int64(d.Weight)
		}
		all = all && judged(d.Addr)
		waits = waits || own[d.Addr].New
	}

	// A strict service is down before its first results. Later, drains may be the cause.
	if !c.up && s.source.Health.Strict() {
		return !s.source.Health.IsUp(false, others) || !waits && time.Since(s.seen) >= firstResults
	}
	return !c.up || all || s.source.Health.IsUp(false, weight)
}

func cause(c change, own judge.Server) string {
	switch {
	case !c.server.IsValid() && c.up:
		return "enough servers are up"
	case !c.server.IsValid():
		return "too few servers are up"
	case c.up && own.Check == "":
		return "it has no checks"
	case c.up:
		return "it passes its checks"
	case own.Share == 0 && own.Reason != "":
		return "check " + own.Check + ": " + own.Reason
	}
	return "it fails its checks on the active director"
}

// last returns the changes that are due when the agent stops.
func (w *watch) last() (list []change) {
	for _, key := range slices.SortedFunc(maps.Keys(w.services), ipvs.ServiceKey.Compare) {
		s := w.services[key]
		for _, o := range w.objects(s.source) {
			if s.owesDown(o) || o.rule.DownAtStop && !o.server.IsValid() { // keepalived repeats it for a service
				list = append(list, change{object: o, cause: "the agent stops"})
			}
		}
	}
	return list
}
