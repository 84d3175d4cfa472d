package random

import (
	"fmt"
	"net"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// The clients' network is 10.77.0.0/23, on eth0. A separate cluster network is 10.78.0.0/24, on eth1.
const (
	mainVIP  = "10.77.0.100"
	groupVIP = "192.0.2.6"

	gatewayNumber = 1
	clientNumber  = 60
)

func frontAddress(number int) string { return fmt.Sprintf("10.77.0.%d", number) }

func frontMAC(number int) net.HardwareAddr { return net.HardwareAddr{2, 0, 0, 0, 0, byte(number)} }

// traced adds the actions so far to a failure of the lab itself.
type traced struct {
	testing.TB
	run *run
}

func (t traced) Fatalf(format string, args ...any) { t.run.must(fmt.Errorf(format, args...)) }

// route adds, replaces or deletes a route of a machine.
func (r *run) route(ns string, change func(*netlink.Route) error, route *netlink.Route) {
	r.network.Do(ns, func() error { return change(route) })
}

func (r *run) prefix(text string) *net.IPNet {
	prefix, err := netlink.ParseIPNet(text)
	r.must(err)
	return prefix
}

// buildNetwork creates the switch, the gateway and the client.
func (r *run) buildNetwork() {
	r.network = lab.New(traced{r.t, r}, "eth0", "eth1") // a device is on the segment of the same name
	r.network.Sysctl(r.newMachine("gateway", gatewayNumber), "net.ipv4.ip_forward=1")
	r.client = r.newMachine("client", clientNumber)
	r.askSoon(r.client)
}

// askSoon makes a machine verify its neighbours often. A director that is cut off while it announces a VIP must not cost it a minute.
func (r *run) askSoon(ns string) {
	r.network.Sysctl(ns, "net.ipv4.neigh.eth0.base_reachable_time_ms=3000", "net.ipv4.neigh.eth0.delay_first_probe_time=1")
}

// newMachine adds a machine to the clients' network, and returns its name in the lab.
func (r *run) newMachine(name string, number int) string {
	ns := r.network.Prefix + name
	r.network.AddHost(ns)
	r.network.Link("eth0", ns, "eth0", frontMAC(number), frontAddress(number)+"/23")
	return ns
}

// portsOf returns the ports of a machine on the switch, as a set of nftables.
func (r *run) portsOf(name string) string {
	return fmt.Sprintf("{ %q, %q }", lab.Port(r.network.Prefix+name, "eth0"), lab.Port(r.network.Prefix+name, "eth1"))
}

// A cut drops the frames from one host to another. With only, which is a match of nftables, it drops just some.
type cut struct {
	from, to *host
	only     string
}

// newConnections is what a stateful firewall drops. It goes unnoticed until an agent restarts.
const newConnections = "tcp flags & (syn | ack) == syn"

// program makes the switch drop what the model says.
func (r *run) program() {
	r.doubtLoans()
	if r.contactLost() {
		r.excuse(true)
	}
	var frames []string
	for _, c := range r.cuts {
		to := r.portsOf(c.to.name)
		frames = append(frames, fmt.Sprintf("iifname %s oifname %s %s", r.portsOf(c.from.name), to, c.only),
			fmt.Sprintf("iifname %s oifname %s ip saddr { %s, %s } %s", r.portsOf("gateway"), to, frontAddress(c.from.number), r.clusterAddress(c.from), c.only))
	}
	for _, h := range r.hosts {
		if front := lab.Port(r.network.Prefix+h.name, "eth0"); h.frontLost {
			frames = append(frames, "iifname "+front, "oifname "+front)
		}
	}
	r.network.Cut(frames...)
}

// cable connects or disconnects all cables of a host.
func (r *run) cable(h *host, connected bool) {
	r.note("cables of %s connected: %t", h, connected)
	h.unplugged = !connected
	r.doubtLoans()
	if r.contactLost() {
		r.excuse(true)
	}
	r.network.Cable(h.ns, connected)
}

func (r *run) clusterAddress(h *host) string {
	if r.clusterNetwork {
		return fmt.Sprintf("10.78.0.%d", h.number)
	}
	return frontAddress(h.number)
}
