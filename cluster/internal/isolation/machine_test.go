package isolation

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

// A phase changes the world. Within the limit the verdicts must be want, and stay so. Until then there may be no
// verdict but those of this phase and the last.
type phase struct {
	change func(*world)
	want   string
	limit  time.Duration // 0: 3.6 s
}

func move(segment string, ids ...string) func(*world) {
	return func(w *world) {
		for _, id := range ids {
			w.eth0(id).segment = segment
		}
	}
}

func cut(ids ...string) func(*world)        { return move("", ids...) }
func mend(ids ...string) func(*world)       { return move("lan", ids...) }
func kill(id string) func(*world)           { return func(w *world) { w.node(id).dead = true } }
func restart(id string) func(*world)        { return func(w *world) { w.node(id).restart() } }
func pause(id string, on bool) func(*world) { return func(w *world) { w.node(id).paused = on } }
func routerDies(w *world)                   { w.routers["lan"] = nil }
func routerReturns(w *world)                { w.routers["lan"] = []netip.Addr{router} }
func cloud(w *world)                        { w.noFrames = true }
func pair(w *world)                         { w.pair = true }
func noTCP(w *world)                        { w.noTCP = true }

func all(changes ...func(*world)) func(*world) {
	return func(w *world) {
		for _, change := range changes {
			change(w)
		}
	}
}

// otherSite puts a into a subnet of its own.
func otherSite(w *world) {
	w.eth0("a").segment, w.eth0("a").gateway, w.routers["site"] = "site", router2, []netip.Addr{router2}
}

// routes gives the VIPs on eth0 default routes through these gateways, which answer.
func routes(gateways ...netip.Addr) func(*world) {
	return func(w *world) {
		w.table, w.routers["lan"] = map[string]Network{"eth0": {Gateways: gateways}}, append(w.routers["lan"], gateways...)
	}
}

// nextHop gives the VIPs on eth0 a route to a subnet, through router3.
func nextHop(w *world) {
	w.table, w.routers["lan"] = map[string]Network{"eth0": {NextHops: []netip.Addr{router3}}}, append(w.routers["lan"], router3)
}

// owner gives only that node the first default route of the table.
func owner(id string) func(*world) {
	return func(w *world) {
		for _, n := range w.nodes {
			n.ports[0].gateway = netip.Addr{}
		}
		w.eth0(id).gateway = w.table["eth0"].Gateways[0]
	}
}

// answering leaves only these routers on a segment.
func answering(segment string, routers ...netip.Addr) func(*world) {
	return func(w *world) { w.routers[segment] = routers }
}

func noTable(id string, on bool) func(*world) { return func(w *world) { w.node(id).noTable = on } }

func TestVerdicts(t *testing.T) {
	const a, tie, slow = "a/eth0 silence", "a/eth0 undecided, b/eth0 undecided", 7 * time.Second
	var none netip.Addr
	second := func(gateway netip.Addr) func(*world) { return func(w *world) { w.connect("eth1", "dmz", gateway) } }
	onVIP := all(routes(router), owner("a"))
	onSecond := func(n Network) func(*world) {
		return all(second(none), func(w *world) { w.table = map[string]Network{"eth0": {}, "eth1": n} })
	}
	secondHop, secondRoute := onSecond(Network{NextHops: []netip.Addr{router3}}), onSecond(Network{Gateways: []netip.Addr{router3}})
	for _, tt := range []struct {
		name    string
		size    int
		gateway netip.Addr
		setUp   func(*world)
		phases  []phase
	}{
		{"two with a gateway", 2, router, nil, []phase{{cut("a"), a, 0}, {mend("a"), "", 0}}},
		{"three with a gateway", 3, router, nil, []phase{{cut("a"), a, 0}, {mend("a"), "", 0}}},
		{"three without", 3, none, nil, []phase{{cut("a"), a, 0}, {mend("a"), "", 0}}},
		{"two of seven", 7, none, nil, []phase{{cut("a", "g"), a + ", g/eth0 silence", 0}, {mend("g"), a, 0}}},
		{"two without a gateway", 2, none, nil, []phase{{cut("a"), tie, 0}, {restart("b"), tie, 0}, {kill("b"), "", slow}, {restart("b"), tie, 0}, {mend("a"), "", 0}}},
		{"the switch dies", 3, router, nil, []phase{{cut("a", "b", "c"), tie + ", c/eth0 undecided", slow}, {mend("a", "b", "c"), "", 0}}},
		{"one after the other", 2, router, pair, []phase{{cut("a"), a, 0}, {cut("b"), a + ", b/eth0 unconfirmed", 12 * time.Second}, {mend("b"), a, 0}}},
		{"it cannot send", 3, none, nil, []phase{{func(w *world) { w.eth0("a").mute = true }, a, slow}}},
		{"it cannot receive", 3, router, nil, []phase{{func(w *world) { w.eth0("a").deaf = true }, a, 0}}},
		{"two against five", 7, none, nil, []phase{{move("other", "a", "b"), "a/eth0 minority, b/eth0 minority", 0}, {mend("a", "b"), "", 0}}},
		{"two against two", 4, none, nil, []phase{{move("other", "a", "b"), "", 0}}},
		{"the gateway outweighs the majority", 3, router, nil, []phase{{move("other", "a", "b"), "a/eth0 gateway, b/eth0 gateway", slow}, {routerDies, "c/eth0 silence", slow}}},
		{"frames are filtered", 3, router, nil, []phase{{cloud, "", 0}}},
		{"the gateway is gone for all", 3, router, nil, []phase{{routerDies, "", 0}, {routerReturns, "", 0}, {routerDies, "", 0}, {cut("a"), a, 0}, {mend("a"), "", 0}}},
		{"a gateway is given up", 2, router, cloud, []phase{{cut("a"), a, 0}, {func(w *world) { w.eth0("a").gateway = none }, "", 0}}},
		{"no carrier", 2, none, nil, []phase{{func(w *world) { w.eth0("a").down = true }, "", 0}, {func(w *world) { w.eth0("a").down = false }, "", 0}}},

		{"peers die and return", 3, none, nil, []phase{{kill("b"), "", 0}, {kill("c"), "", 0}, {all(restart("b"), restart("c")), "", 0}, {restart("a"), "", 0}}},
		{"peers are paused", 3, none, nil, []phase{{all(pause("b", true), pause("c", true)), "", 0}, {all(pause("b", false), pause("c", false)), "", 0}}},
		{"it is paused while the gateway dies", 3, router, cloud, []phase{{all(pause("a", true), routerDies), "", 0}, {pause("a", false), "", 0}}},
		{"a peer is removed", 2, none, nil, []phase{{cut("a"), tie, 0}, {func(w *world) { w.nodes = w.nodes[:1] }, "", 0}}},
		{"a peer changes its interface", 2, none, nil, []phase{{func(w *world) { *w.eth0("b") = port{name: "eth7"}; w.node("b").restart() }, "", 0}}},
		{"a restart while isolated", 3, none, nil, []phase{{cut("a"), a, 0}, {restart("a"), a, time.Second}, {all(mend("a"), restart("a")), "", 0}}},
		{"isolated while it is stopped", 3, none, nil, []phase{{all(kill("a"), cut("a")), "", 0}, {restart("a"), a, 0}}},
		{"the proof dies", 3, none, nil, []phase{{cut("a"), a, 0}, {kill("c"), a, 0}, {restart("a"), a, 0}, {mend("a"), "", 0}}},

		{"never connected", 3, router, cut("a"), []phase{{restart("a"), "", 0}}},
		{"a cloud", 3, router, cloud, []phase{{routerDies, "", 0}, {routerReturns, "", 0}, {cut("a"), a, 0}, {mend("a"), "", 0}}},
		{"a cloud without a gateway", 3, none, cloud, []phase{{cut("a"), "", 0}}},
		{"routed sites", 3, router, otherSite, []phase{{kill("b"), "", 0}, {cut("a"), a, 0}, {move("site", "a"), "", 0}}},
		{"routed sites lose all gateways", 3, router, otherSite, []phase{{func(w *world) { clear(w.routers) }, "", 0}}},

		{"the second interface", 3, router, second(none), []phase{{func(w *world) { w.node("a").ports[1].segment = "" }, "a/eth1 silence", 0}}},
		{"one of two gateways is gone for all", 3, router, all(cloud, second(router2)), []phase{{routerDies, "", 0}}},
		{"the same, with equal addresses", 3, router, all(cloud, second(router)), []phase{{routerDies, "", 0}}},

		{"a pair that was never connected", 2, router, all(pair, cut("a")), []phase{{restart("a"), a, 0}, {mend("a"), "", 0}}},
		{"a pair in a cloud", 2, none, all(pair, cloud), []phase{{restart("a"), "", 0}}},
		{"a pair without TCP", 2, router, all(pair, noTCP), []phase{{routerDies, "", 0}, {routerReturns, "", 0}, {cut("a"), "a/eth0 no-beacons", slow}, {mend("a"), "", 0}}},
		{"the same without a gateway", 2, none, all(pair, noTCP), []phase{{cut("a"), "a/eth0 no-beacons, b/eth0 no-beacons", slow}, {mend("a"), "", 0}}},
		{"the same in a cloud", 2, none, all(pair, noTCP, cloud), []phase{{restart("a"), "", 0}}},
		{"nobody is left to ask", 2, router, pair, []phase{{kill("b"), "", 0}, {cut("a"), "a/eth0 unconfirmed", 12 * time.Second}, {mend("a"), "", 0}}},
		{"a single director", 1, router, nil, []phase{{cut("a"), "", 0}}},

		{"the route is on the VIP", 2, none, all(pair, onVIP), []phase{{cut("a"), a, 0}, {owner("b"), a, 0}, {mend("a"), "", 0}, {cut("b"), "b/eth0 silence", 0}}},
		{"the route is link-local", 2, none, all(routes(router2), owner("a")), []phase{{cut("a"), a, 0}, {owner("b"), a, 0}, {mend("a"), "", 0}}},
		{"the route is in another routing table", 2, none, routes(router), []phase{{cut("a"), a, 0}, {mend("a"), "", 0}}},
		{"the route leads to a subnet", 2, none, nextHop, []phase{{cut("a"), a, 0}, {mend("a"), "", 0}}},
		{"its next hop dies while the peer is off", 2, none, nextHop, []phase{{all(kill("b"), routerDies), "", 12 * time.Second}}},
		{"the route is in a cloud", 3, none, all(cloud, onVIP), []phase{{cut("a"), a, slow}, {owner("b"), a, 0}, {mend("a"), "", 0}}},
		{"the route outweighs the majority", 3, none, onVIP, []phase{{move("other", "a", "b"), "a/eth0 gateway, b/eth0 gateway", slow}, {owner("c"), "a/eth0 gateway, b/eth0 gateway", 0}}},
		{"the route's gateway is gone for all", 3, none, onVIP, []phase{{routerDies, "", 0}, {owner("b"), "", 0}, {restart("a"), "", 0}, {owner("a"), "", 0}, {routerReturns, "", 0}}},
		{"the route's switch dies", 2, none, all(pair, onVIP), []phase{{cut("a", "b"), tie, slow}, {owner("b"), tie, 0}, {mend("a", "b"), "", 0}}},
		{"the route comes and goes", 2, none, cloud, []phase{{routes(router), "", 0}, {cut("a"), a, slow}, {routes(), "", 0}}},
		{"the route outlasts a restart", 2, none, all(cloud, routes(router)), []phase{{all(kill("a"), cut("a")), "", 0}, {all(restart("a"), noTable("a", true)), a, 0}, {noTable("a", false), a, 0}}},
		{"one gateway of two is gone for all", 2, none, routes(router, router2), []phase{{answering("lan", router2), "", 0}, {cut("a"), a, 0}, {mend("a"), "", 0}}},
		{"the same in a cloud, of four", 2, router, all(cloud, routes(router2, router3, router3.Next())), []phase{{answering("lan", router), "", 0}, {cut("a"), a, slow}}},
		{"the route's gateway has never answered", 2, router, all(routes(router3), answering("lan", router)), []phase{{all(), "", 0}, {cut("a"), a, 0}}},
		{"the route hides the host's, and is gone for all", 2, router, all(routes(router3), func(w *world) { w.eth0("a").gateway = router3 }), []phase{{answering("lan", router), "", 0}}},
		{"a next hop does not replace the gateway", 2, router, nextHop, []phase{{all(move("other", "a"), answering("other", router3)), a, 0}}},
		{"a next hop does not outweigh the majority", 3, none, nextHop, []phase{{all(move("other", "a"), answering("other", router3), routerDies), a, 0}, {kill("c"), a, 0}, {restart("a"), a, 0}}},
		{"a next hop ends the silence", 2, none, all(pair, nextHop), []phase{{cut("a"), a, 0}, {kill("b"), a, 0}, {mend("a"), "", 0}}},
		{"the same after a reboot", 2, none, all(pair, nextHop), []phase{{cut("a"), a, 0}, {kill("b"), a, 0}, {all(mend("a"), restart("a")), "", 0}}},
		{"another interface's next hop has never answered", 2, router, all(pair, cloud, secondHop), []phase{{all(), "", 0}}},
		{"another interface's route has never answered", 2, router, all(pair, cloud, secondRoute), []phase{{all(), "", 0}}},
		{"another interface's next hop has died", 2, router, all(otherSite, secondHop, answering("dmz", router3)), []phase{{answering("dmz"), "", 0}, {cut("a"), a, slow}}},
		{"another interface's route has died", 2, router, all(otherSite, secondRoute, answering("dmz", router3)), []phase{{answering("dmz"), "", 0}, {cut("a"), a, slow}}},
		{"only another interface's next hop is left", 2, router, all(secondHop, answering("dmz", router3), func(w *world) { w.eth0("b").gateway = none }), []phase{{routerDies, "", 0}}},
		{"the route has answered only the other half", 2, none, all(pair, cloud), []phase{{all(cut("a"), routes(router)), a, slow}}},

		{"an unused interface has lost its gateway", 2, router, all(otherSite, second(router3), routes()), []phase{{answering("dmz"), "", 0}, {cut("a"), a, slow}}},
		{"one after the other, with a second interface", 2, router, all(pair, second(none)), []phase{{cut("a"), a, 0}, {cut("b"), a + ", b/eth0 unconfirmed", 12 * time.Second}}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			for seed := range uint64(10) {
				w, before := newWorld(tt.size, tt.gateway, seed), ""
				if tt.setUp != nil {
					tt.setUp(w)
				}
				w.run(5*time.Second+time.Duration(seed)*330*time.Millisecond, nil)
				for i, p := range tt.phases {
					p.change(w)
					limit := w.now + p.limit
					if p.limit == 0 {
						limit += 3600 * time.Millisecond
					}
					w.run(15*time.Second, func() {
						unexpected := func(v string) bool { return !strings.Contains(before+p.want, v) }
						if w.now >= limit && w.String() != p.want || slices.ContainsFunc(w.verdicts(), unexpected) {
							t.Fatalf("seed %d, phase %d, %v before the limit: %q, want %q", seed, i, limit-w.now, w, p.want)
						}
					})
					before = p.want
				}
			}
		})
	}
}

// TestOverload pauses nodes at random, and loses packets.
func TestOverload(t *testing.T) {
	for seed := range uint64(40) {
		w := newWorld(2+int(seed%4), []netip.Addr{{}, router}[seed/4%2], seed)
		w.loss = []float64{0, 0.1}[seed/8%2]
		for range 200 {
			for _, n := range w.nodes {
				n.paused = w.random.IntN(2) == 0
			}
			w.run(time.Duration(w.random.ExpFloat64()*float64(time.Second)), func() {
				if len(w.verdicts()) > 0 {
					t.Fatalf("seed %d, after %v: %s", seed, w.now, w)
				}
			})
		}
	}
}

func TestBriefOutage(t *testing.T) {
	for seed := range uint64(20) {
		w := newWorld(3, router, seed)
		w.run(5*time.Second, nil)
		check := func() {
			if len(w.verdicts()) > 0 {
				t.Fatalf("seed %d: %s", seed, w)
			}
		}
		cut("a")(w)
		w.run(1200*time.Millisecond, check)
		mend("a")(w)
		w.run(5*time.Second, check)
	}
}

// TestPackets counts what one node sends in a minute, once a state has lasted.
func TestPackets(t *testing.T) {
	for name, tt := range map[string]struct {
		change                      func(*world)
		frames, questions, requests int
	}{
		"idle":               {all(), 120, 20, 0},
		"a peer is dead":     {kill("c"), 80, 40, 0},
		"no gateway is left": {routerDies, 120, 120, 120},
	} {
		w := newWorld(3, router, 1)
		w.run(5*time.Second, nil)
		tt.change(w)
		w.run(20*time.Second, nil)
		w.frames, w.questions, w.requests = 0, 0, 0
		w.run(time.Minute, nil)
		if got, want := [...]int{w.frames / 3, w.questions / 3, w.requests / 3}, [...]int{tt.frames, tt.questions, tt.requests}; got != want {
			t.Errorf("%s: frames, questions and requests are %v, want %v", name, got, want)
		}
	}
}

// TestSilentGateway: nothing tells who is cut off when the switch dies, but the clients behind a gateway are lost.
func TestSilentGateway(t *testing.T) {
	for _, gateway := range []netip.Addr{router, {}} {
		l := newLink("eth0", LinkMemory{Gateway: gateway, Peers: []Peer{{"b", "eth0"}}})
		for round := range uint64(2 * proofRounds) {
			now := time.Hour + time.Duration(round)*Interval
			l.observe(now, Observation{Link: "eth0", Up: true, Gateway: gateway}, []string{"b"})
			l.consider(now, "b", Report{Links: []LinkReport{{Name: "eth0", Rounds: round + 1, Gateway: gateway}}})
			l.judge(now, []string{"b"})
		}
		if want := (Verdict{Link: "eth0", Cause: Undecided, Other: "b", NoGateway: gateway.IsValid()}); l.verdict != want {
			t.Errorf("%+v, want %+v", l.verdict, want)
		}
	}
}

func TestAQuestionWithoutRoomIsNotUnanswered(t *testing.T) {
	m, now := New(nil), time.Hour
	step := func(o Observation) (asks bool) {
		now += Interval
		o.Link, o.Up, o.Gateway = "eth0", true, router
		return m.Step(Round{Now: now, Hurried: true, Links: []Observation{o}}).Sends[0].AskGateway
	}

	step(Observation{})
	if step(Observation{Answered: true, Busy: true}) || step(Observation{Busy: true}) {
		t.Error("it asks without room")
	}
	if !m.Report().Links[0].Answers {
		t.Error("the gateway counts as silent")
	}
	if !step(Observation{}) {
		t.Error("it does not ask when there is room again")
	}
}
