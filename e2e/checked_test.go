package e2e_test

import (
	"net/netip"
	"slices"
	"strings"
	"time"
)

// checkedHosts are those of the option checkedServers.
type checkedHosts struct {
	servers []*checkedServer
	vip     netip.Addr // of the round-robin service
	come    *newcomers // to this service
}

type checkedServer struct {
	*backend
	*arrivals
	address string
}

const (
	comeEvery = 20 * time.Millisecond // the time between two new connections
	// comeLimit is for serving one: less than the second after which a client retransmits its SYN, and
	// long enough for a busy kernel.
	comeLimit = 900 * time.Millisecond
)

func (l *lab) addCheckedServers(vips ...string) {
	l.t.Helper()
	l.vip, l.client = netip.MustParseAddr(vips[0]), l.prefix+"c"
	for _, last := range []string{"21", "22", "23"} {
		address := "10.9.0." + last
		b := l.realServer("r"+last, address, vips...)
		l.servers = append(l.servers, &checkedServer{b, l.watchArrivals(b.ns, address), address})
	}
	l.host(l.client, "10.9.0.51")
}

// begin starts the directors, and a client that connects continuously.
func (l *lab) begin() *lab {
	l.t.Helper()
	l.start()
	l.connect()
	return l
}

// connect starts the client.
func (l *lab) connect() {
	l.t.Helper()
	l.come = l.newcomersWithin(comeLimit, l.client, comeEvery, netip.AddrPortFrom(l.vip, 80))
	l.come.awaitServed(l, time.Now())
}

// failure is a way in which a real server fails.
type failure struct {
	name         string
	strike, heal func(*backend)
}

var (
	killedServer = failure{"killed", (*backend).kill, (*backend).start}
	hungServer   = failure{"hung", (*backend).hang, (*backend).wake}
	silentServer = failure{"silent", (*backend).silence, (*backend).speak}
)

// weights returns the weights of the real servers of a VIP in a director's kernel, like "1 1 0".
func (n *node) weights(vip netip.Addr) string {
	n.lab.t.Helper()
	var weights []string
	for line := range strings.Lines(n.ipvsadm("-Sn")) {
		server, weight, ok := strings.Cut(line, " -w ")
		if ok && strings.Contains(server, " "+vip.String()+":") {
			weights = append(weights, strings.Fields(weight)[0])
		}
	}
	return strings.Join(weights, " ")
}

// awaitWeights waits until the kernels of the given directors have these weights. It returns the
// time when the last one was seen.
func (l *lab) awaitWeights(want string, directors ...*node) time.Time {
	l.t.Helper()
	for _, n := range directors {
		l.await("weights "+want+" in the kernel of "+n.name, func() error {
			got := n.weights(l.vip)
			return unless(got == want, "%s", got)
		})
	}
	return time.Now()
}

// without returns the weights that the kernels must have while one server is out.
func (l *lab) without(dead *checkedServer) string {
	weights := slices.Repeat([]string{"1"}, len(l.servers))
	if i := slices.Index(l.servers, dead); i >= 0 {
		weights[i] = "0"
	}
	return strings.Join(weights, " ")
}

// most is the number of connections that the other servers may get between two of a healthy one.
// Servers take turns, but two directors do not know each other's turn.
const most = 8

// checkSpread checks the new connections since from. None went to the dead server, which may be
// nil, and each of the others got its share.
func (l *lab) checkSpread(when string, from time.Time, dead *checkedServer) {
	l.t.Helper()
	to := time.Now()
	for _, s := range l.servers {
		var others []*arrivals
		for _, o := range l.servers {
			if o != s {
				others = append(others, o.arrivals)
			}
		}
		if s == dead {
			if came := s.between(l.vip, from, to); len(came) > 0 {
				l.t.Errorf("%s: %d new connections went to the dead server, the last one %v after it was out", when, len(came), came[len(came)-1].Sub(from))
			}
		} else if missed := neglect(s.arrivals, others, l.vip, from, to); missed > most {
			l.t.Errorf("%s: the healthy server %s was out while the others got %d connections", when, s.address, missed)
		}
	}
}

// checkServed checks that every connection in the next second is served.
func (l *lab) checkServed(when string) {
	l.t.Helper()
	from := time.Now()
	time.Sleep(time.Second + comeLimit) // the length of the measurement
	if lost, all := l.come.lost(from, time.Now().Add(-comeLimit)); lost > 0 || all == 0 {
		l.t.Errorf("%s: %d of %d new connections were not served", when, lost, all)
	}
}

// lost returns how many connections that arrived between from and to were not served.
func (n *newcomers) lost(from, to time.Time) (lost, all int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	count := func(lists map[netip.AddrPort][]time.Time) (count int) {
		for _, list := range lists {
			for _, came := range list {
				if came.After(from) && came.Before(to) {
					count++
				}
			}
		}
		return count
	}
	all = count(n.all)
	return all - count(n.served), all
}
