package isolation

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// A port is an interface of a simulated node.
type port struct {
	name       string
	segment    string // frames pass between the ports of a segment; "": to none
	gateway    netip.Addr
	down       bool
	mute, deaf bool
	arrived    Observation
}

type node struct {
	id    string
	ports []*port
	m     *Machine

	dead, paused bool
	noTable      bool // it has not caught up
	due          time.Duration
	reports      map[string]Report
	hurried      bool
}

// A world has nodes whose cluster network works, except with noTCP.
type world struct {
	now      time.Duration
	nodes    []*node
	routers  map[string][]netip.Addr // by segment
	table    map[string]Network
	noFrames bool // as in a cloud
	pair     bool
	noTCP    bool // a pair's beacons still pass
	loss     float64
	random   *rand.Rand

	frames, questions, requests int
}

var (
	router  = netip.MustParseAddr("10.9.0.1")
	router2 = netip.MustParseAddr("fe80::1")
	router3 = netip.MustParseAddr("10.9.0.3")
)

// newWorld returns the nodes a, b and so on, whose eth0 share a segment. gateway may be zero.
func newWorld(size int, gateway netip.Addr, seed uint64) *world {
	w := &world{routers: map[string][]netip.Addr{}, random: rand.New(rand.NewPCG(seed, 0))}
	for i := range size {
		w.nodes = append(w.nodes, &node{id: string(rune('a' + i)), m: New(nil), due: time.Duration(w.random.Int64N(int64(Interval)))})
	}
	w.connect("eth0", "lan", gateway)
	return w
}

// connect gives each node another port.
func (w *world) connect(name, segment string, gateway netip.Addr) {
	w.routers[segment] = []netip.Addr{gateway}
	for _, n := range w.nodes {
		n.ports = append(n.ports, &port{name: name, segment: segment, gateway: gateway})
	}
}

func (w *world) node(id string) *node {
	return w.nodes[slices.IndexFunc(w.nodes, func(n *node) bool { return n.id == id })]
}

func (w *world) eth0(id string) *port { return w.node(id).ports[0] }

func (n *node) restart() { n.m, n.dead, n.reports = New(n.m.Memory()), false, nil }

func (w *world) passes() bool { return w.random.Float64() >= w.loss }

func (w *world) reaches(from, to *port) bool {
	return !w.noFrames && from.segment != "" && from.segment == to.segment && !from.mute && !to.deaf && !from.down && !to.down
}

// run calls each after every step of the clock.
func (w *world) run(d time.Duration, each func()) {
	for end := w.now + d; w.now < end; w.now += 20 * time.Millisecond {
		for _, n := range w.nodes {
			if w.now >= n.due && !n.dead && !n.paused {
				w.round(n)
			}
		}
		if each != nil {
			each()
		}
	}
}

func (w *world) round(n *node) {
	r := Round{Now: w.now, Reports: n.reports, Hurried: n.hurried}
	n.reports, n.hurried = map[string]Report{}, false
	if !n.noTable {
		r.Networks = w.table
	}
	others := slices.DeleteFunc(slices.Clone(w.nodes), func(o *node) bool { return o == n })
	for _, o := range others {
		r.Members = append(r.Members, o.id)
	}
	for i, p := range n.ports {
		o := p.arrived
		o.Link, o.Up, o.Gateway, p.arrived = p.name, !p.down, p.gateway, Observation{}
		o.NoBeacons = w.pair && !others[0].dead && !w.reaches(others[0].ports[i], p)
		r.Links = append(r.Links, o)
	}
	plan := n.m.Step(r)
	for _, s := range plan.Sends {
		from := n.ports[slices.IndexFunc(n.ports, func(p *port) bool { return p.name == s.Link })]
		w.frames++
		for _, o := range others {
			for _, to := range o.ports {
				if !o.dead && w.reaches(from, to) && w.passes() && len(to.arrived.Frames) < 100 { // the socket's buffer
					to.arrived.Frames = append(to.arrived.Frames, Frame{Peer{n.id, s.Link}, slices.Contains(s.Hears, o.id)})
				}
			}
		}
		if s.AskGateway {
			w.questions++
			answered := !from.mute && !from.deaf && slices.Contains(w.routers[from.segment], cmp.Or(s.Route, from.gateway)) && w.passes()
			if from.arrived.Answered = answered && !s.Route.IsValid(); answered {
				from.arrived.Route = s.Route
			}
		}
	}
	for _, id := range plan.Ask {
		w.requests++
		switch o := w.node(id); {
		case o.dead || w.noTCP:
		case len(o.m.links) > 0: // even a node whose rounds are held up may answer
			report := o.m.Report()
			n.reports[id], o.hurried = report, o.hurried || plan.Hurry
		}
	}
	if n.due = w.now + Interval; plan.Quick {
		n.due = w.now + QuickInterval
	}
}

// verdicts returns those of the running nodes, as in "a/eth0 silence".
func (w *world) verdicts() (list []string) {
	names := map[Cause]string{Unconfirmed: "unconfirmed", Undecided: "undecided", NoBeacons: "no-beacons", Minority: "minority", GatewayLost: "gateway", Silence: "silence"}
	for _, n := range w.nodes {
		for _, v := range n.m.Verdicts() {
			if !n.dead {
				list = append(list, fmt.Sprintf("%s/%s %s", n.id, v.Link, names[v.Cause]))
			}
		}
	}
	return list
}

func (w *world) String() string { return strings.Join(w.verdicts(), ", ") }
