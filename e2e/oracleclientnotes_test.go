package e2e_test

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// The keys that the notes of the import offer, because they have a price. The import writes keyStay if it has none.
const (
	keyStay    = "persistent_clients: stay"
	keySysctls = "reconcile: {sysctls: false}"
)

// The subjects of a sighting.
const (
	newClients       = "new clients"
	hashedClient     = "a new client's hash"
	openSession      = "a session"
	persistentClient = "a persistent client"
	returnTime       = "the time of a return"
)

// A sighting is a difference between keepalived (theirs) and the agent (ours).
type sighting struct {
	*comparedService
	site         *drawnSite
	step         siteStep // the last
	subject      string
	server       int // that the client had
	theirs, ours answer
	answers      [2][]answer // of newClients
	percent      int         // of hashedClient: how many differ
}

func (d sighting) theyStay() bool { return d.theirs == answer(d.server) }
func (d sighting) weStay() bool   { return d.ours == answer(d.server) }
func (d sighting) failing() bool {
	return d.server != noServer && d.site.fails(d.drawnService, d.server)
}
func (d sighting) weightless() bool { return d.world().weightless }
func (d sighting) deleted() bool    { return d.world().deleted }
func (d sighting) hasServer() bool  { return d.subject == openSession || d.subject == persistentClient }

// world returns the state of the client's server. New clients have none.
func (d sighting) world() (w serverWorld) {
	if d.server != noServer {
		w = d.site.servers[d.server]
	}
	return w
}

// theyKeep reports whether keepalived has left the client with its server, which may be silent.
func (d sighting) theyKeep() bool {
	return d.theyStay() || d.theirs == answerMissing && d.world().silent
}

func (d sighting) weKeep() bool {
	return d.weStay() || d.ours == answerMissing && d.world().silent
}

// belowQuorum reports whether the service may be down, which within the hysteresis depends on its history.
func (d sighting) belowQuorum() bool {
	return d.site.healthyWeight(d.drawnService) < d.quorum+d.hysteresis
}

// replaced reports whether the server is a sorry server, or may have given way to one.
func (d sighting) replaced() bool {
	return d.server == d.sorry || d.sorry != noServer && d.belowQuorum()
}

// removed reports whether keepalived has had a reason to take the server out of the kernel.
func (d sighting) removed() bool {
	blipped := d.step.action == stepBlip && (d.step.server == d.server || d.sorry != noServer)
	return d.deleted() || d.failing() || d.replaced() || blipped
}

// anyFails reports whether a server in the file fails, which has a weight unless weightless counts too.
func (d sighting) anyFails(weightless bool) bool {
	return slices.ContainsFunc([]int{0, 1, 2}, func(n int) bool {
		w := d.site.servers[n]
		return d.site.fails(d.drawnService, n) && !w.deleted && (weightless || !w.weightless)
	})
}

// weServe reports whether the agent's side has answered, or may have tried a silent server.
func (d sighting) weServe() bool {
	answered := d.ours >= 0
	if d.subject == newClients {
		answered = slices.Max(d.answers[1]) >= 0
	}
	return d.subject != returnTime && (answered || d.site.anyServer(func(w serverWorld) bool { return w.silent }))
}

// hashesAroundUnused reports whether a hash has met a server that keepalived has removed.
func (d sighting) hashesAroundUnused() bool {
	return d.subject == hashedClient && (d.anyFails(true) || d.sorry == sorryServer)
}

// A clientDifference has the pattern of the note that names it, and the keys that must end it.
type clientDifference struct {
	kind, note string
	keys       []string
	explains   func(sighting) bool
}

var clientDifferences = []clientDifference{
	{"the failures of an edited check do not count", `edited check`, nil, func(d sighting) bool {
		return !d.strict() && d.checked && d.site.mistyped && d.weServe()
	}},
	{"a server that flaps returns later", `twice within ten minutes`, nil, func(d sighting) bool {
		return !d.strict() && d.subject == returnTime
	}},
	{"a failed server of weight 0 keeps its sessions", `weight 0 keeps its connections when it fails`, nil, func(d sighting) bool {
		stays := d.keys[keyStay] && d.persistent
		return d.subject == openSession && d.weKeep() && !stays && !d.inhibits(d.server) && !d.deleted() && d.failing() && d.weightless()
	}},
	{"a server of weight 0 keeps its clients beside the sorry server", `weight 0. Here they keep their connections`, nil, func(d sighting) bool {
		keeps := d.subject == openSession || d.subject == persistentClient && d.keys[keyStay] && !d.failing()
		return keeps && d.weKeep() && !d.inhibits(d.server) && !d.deleted() && d.replaced() && d.weightless()
	}},
	{"inhibit_on_failure applies to all servers", `applies to all of them`, nil, func(d sighting) bool {
		keeps := d.hasServer() && d.weKeep() && d.server != 0 && !d.deleted() && (d.failing() || d.replaced())
		return d.inhibit == "first" && (keeps || d.hashesAroundUnused())
	}},
	{"inhibit_on_failure applies to the sorry server", `holds for the sorry server too`, nil, func(d sighting) bool {
		keeps := d.subject == openSession && d.weKeep() && d.server == sorryServer
		return d.inhibit != "" && d.sorry == sorryServer && (keeps || d.subject == hashedClient)
	}},
	{"the sessions of a removed server end instead of hanging", `expire_nodest_conn.* reconcile: \{sysctls: false\}`, []string{keySysctls}, func(d sighting) bool {
		ended := d.subject == openSession && d.theirs == answerMissing && !d.weStay()
		backSoon := d.step.action == stepBlip || d.server == d.sorry && d.failing()
		return (ended || d.hasServer() && backSoon && d.theyStay()) && d.removed()
	}},
	{"a deleted server keeps its sessions", `five minutes.* delete_delay: 0`, nil, func(d sighting) bool {
		keeps := d.hasServer() && d.weKeep() && d.deleted()
		staysInHash := d.hashes() && d.subject == hashedClient && d.site.anyServer(func(w serverWorld) bool { return w.deleted })
		return keeps || staysInHash
	}},
	{"persistent clients leave a server of weight 0", `weight 0.* persistent_clients: stay`, []string{keyStay}, func(d sighting) bool {
		return d.subject == persistentClient && d.theyKeep() && d.weightless()
	}},
	{"persistent clients leave an inhibited server", `persistent clients .*failed server`, nil, func(d sighting) bool {
		return d.subject == persistentClient && d.theyKeep() && d.inhibits(d.server) && (d.failing() || d.replaced())
	}},
	{"with stay, an inhibited server loses its sessions", `stay.* loses its connections`, nil, func(d sighting) bool {
		return d.keys[keyStay] && d.persistent && d.inhibit != "" && (d.hashesAroundUnused() || d.hasServer() && d.theyKeep() && d.inhibits(d.server) && d.removed())
	}},
	{"a hash that leads to weight 0 gets another server", `hash.* weight 0.* refuses`, nil, func(d sighting) bool {
		if d.subject == newClients {
			return d.hashes() && slices.Equal(d.answers[0], append([]answer{answerMissing}, d.answers[1]...))
		}
		return d.hashes() && d.subject != openSession && d.theirs == answerMissing && d.ours >= 0
	}},
	{"mh remembers the former weight of a server", `former weight`, nil, func(d sighting) bool {
		weightless := func(w serverWorld) bool { return w.weightless && !w.deleted }
		return d.scheduler == "mh" && d.site.anyServer(weightless) && d.subject == hashedClient
	}},
	{"sh chooses other servers", `order .*another server`, nil, func(d sighting) bool {
		// A new service gets its servers in the order of the file, or of their addresses, unless it waits for their checks.
		sameOrder := d.step.action == "" && !d.reversed && !slices.Contains(d.flags, "alpha") && !d.strict()
		lost := d.subject == persistentClient && !d.theyStay() && !d.weStay()
		return d.scheduler == "sh" && (d.subject == hashedClient || lost) && !sameOrder
	}},
	{"mh chooses other servers for a few clients", `a few clients .*another server`, nil, func(d sighting) bool {
		return d.scheduler == "mh" && d.subject == hashedClient && d.percent <= 15
	}},
	{"a real server is no sorry server", `cannot be a backup too`, nil, func(d sighting) bool {
		keptAsSorry := d.subject == openSession && d.server == d.sorry && d.failing() && d.theyStay()
		return d.sorry == 0 && d.belowQuorum() && (keptAsSorry || d.weServe() || d.site.healthyWeight(d.drawnService) == 0 && !d.anyFails(false))
	}},
	{"a quorum needs checks", `no effect without checks`, nil, func(d sighting) bool {
		return d.sorry == sorryServer && !d.checked && d.quorum > 1 && d.belowQuorum()
	}},
	{"a reload forgets the state within the hysteresis", `reload.* quorum plus hysteresis`, nil, func(d sighting) bool {
		return d.sorry == sorryServer && d.hysteresis > 0 && d.belowQuorum() && d.site.healthyWeight(d.drawnService) >= d.quorum-d.hysteresis
	}},
}

// explain requires a known cause that no key has ended, and its note.
func (o *clientsOracle) explain(d sighting) {
	d.site = o.drawnSite
	d.step = o.step
	var causes []clientDifference
	for _, c := range clientDifferences {
		ended := len(c.keys) > 0 && !slices.ContainsFunc(c.keys, func(key string) bool { return !d.keys[key] })
		if !ended && c.explains(d) {
			causes = append(causes, c)
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(causes) == 0 {
		o.t.Errorf("unknown difference: %s\nkeepalived:\n%s\nipvs-ha:\n%s", d, kernelOf(o.keepalived, d.port), kernelOf(o.agents, d.port))
		return
	}
	at := slices.IndexFunc(causes, func(c clientDifference) bool { return regexp.MustCompile(c.note).MatchString(d.notes) })
	report, text := o.t.Errorf, "difference without a note: "+causes[0].kind
	if at >= 0 {
		report, text = o.t.Logf, "noted difference: "+causes[at].kind
	}
	if !o.seen[text] {
		report("%s; %s", text, d)
	}
	o.seen[text] = true
}

// kernelOf returns the service with that port or mark, as ipvsadm saves it.
func kernelOf(side *oracleSide, port int) (lines string) {
	all, _ := side.hosts[0].try("ipvsadm -Sn")
	for line := range strings.Lines(all) {
		if strings.Contains(line, fmt.Sprint(port)) {
			lines += line
		}
	}
	return lines
}

func (d sighting) String() string {
	text := fmt.Sprintf("%s of %s gets %s with keepalived, and %s here", d.subject, answer(d.server), d.theirs, d.ours)
	switch d.subject {
	case newClients:
		text = fmt.Sprintf("new clients get %v with keepalived, and %v here", d.answers[0], d.answers[1])
	case hashedClient:
		text = fmt.Sprintf("%d%% of new clients differ; one gets %s with keepalived, and %s here", d.percent, d.theirs, d.ours)
	case returnTime:
		text = fmt.Sprint(answer(d.server), " is still out")
	}
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(d.keys)), func(key string) bool { return !d.keys[key] })
	return fmt.Sprintf("%s, in %+v with the keys %q", text, *d.drawnService, keys)
}
