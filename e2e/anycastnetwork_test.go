package e2e_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var (
	anycastVIPs = []netip.Addr{netip.MustParseAddr("192.0.2.6"), netip.MustParseAddr("2001:db8:f::6")}
	ownedVIPs   = []netip.Addr{netip.MustParseAddr("192.0.2.7"), netip.MustParseAddr("2001:db8:f::7")} // in no group
)

// The ports of the real servers.
const (
	echoPort = 80 // TCP and UDP
	namePort = 81 // sends the name of the host
	bulkPort = 82 // sends bulkSize bytes

	bulkSize = 20_000
)

// An anycastNetwork is that of the option anycast. It is a router that hashes addresses and ports, with a
// network for each of these:
//
//	director N   10.1.N.2     2001:db8:N::2
//	server N     10.8.0.2N    2001:db8:88::2N   behind tunnels
//	the client   10.7.0.2     2001:db8:77::2    also has 10.6.0.0/24 and 2001:db8:66::/64
type anycastNetwork struct {
	directors []*node
	backends  []*backend
	behind    map[int]*node     // by the index of the router's interface
	routing   map[*node][]*node // the processes of each director's routing daemon
	fetched   int               // the connections of fetch so far
	steered   bool
	slowBFD   bool // a busy machine ends no session
	oneOwner  bool // the directors can announce ownedVIPs
}

func (l *lab) addAnycastNetwork(servers int) {
	l.t.Helper()
	l.router, l.client, l.behind, l.routing = l.prefix+"rt", l.prefix+"c", map[int]*node{}, map[*node][]*node{}
	l.namespace(l.router)
	l.net().Sysctl(l.router, "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1", "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.default.rp_filter=0",
		"net.ipv4.fib_multipath_hash_policy=3", "net.ipv6.fib_multipath_hash_policy=3", // 1 would take the hash of the client's socket
		"net.ipv4.fib_multipath_hash_fields=0x37", "net.ipv6.fib_multipath_hash_fields=0x37")
	for i, name := range l.names {
		i++ // networks count from 1
		// With a bridge in between, the router keeps its carrier when the host is lost, and only BFD tells it.
		bridge, device := fmt.Sprintf("%sn%d", l.bridge, i), fmt.Sprint("eth", i)
		v4, v6 := fmt.Sprintf("10.1.%d.", i), fmt.Sprintf("2001:db8:%d::", i)
		l.net().AddSegment(bridge)
		l.link(bridge, l.router, device, v4+"1/24", v6+"1/64")
		n := l.newNode(name, v4+"2", l.prefix+name)
		n.join, n.noSync, n.nice = "10.1.1.2, 10.1.2.2, 10.1.3.2", true, -15
		l.attach(bridge, n.ns, v4, v6, "2")
		l.net().Change(l.router, device, func(link netlink.Link) error { l.behind[link.Attrs().Index] = n; return nil })
		l.nodes = append(l.nodes, n)
		if !n.isWitness() {
			n.keys["vip.allow"] = `[192.0.2.0/24, "2001:db8:f::/64"]`
			l.directors = append(l.directors, n)
		}
	}
	l.net().AddSegment(l.bridge + "c")
	l.link(l.bridge+"c", l.router, "ethc", "10.7.0.1/24", "2001:db8:77::1/64")
	l.attach(l.bridge+"c", l.client, "10.7.0.", "2001:db8:77::", "2", "route add local 10.6.0.0/24 dev lo", "route add local 2001:db8:66::/64 dev lo")
	l.net().Sysctl(l.client, "net.ipv6.ip_nonlocal_bind=1")
	l.ip(l.router, "route add 10.6.0.0/24 via 10.7.0.2", "route add 2001:db8:66::/64 via 2001:db8:77::2")
	l.link(l.bridge, l.router, "eths", "10.8.0.1/24", "2001:db8:88::1/64")
	for i := 1; i <= servers; i++ {
		l.addServer(i)
	}
}

// allowOneOwner prepares the directors as "One owner, announced by route" in docs/reference/anycast.md says.
func (l *lab) allowOneOwner() {
	l.t.Helper()
	kind := "dummy"
	if native {
		kind = "ifb" // it does the same here, and this kernel may lack the other
	}
	l.oneOwner = true
	for _, n := range l.directors {
		l.ip(n.ns, "link add vip0 up type "+kind)
		delete(n.keys, "vip.allow")
		delete(n.keys, "vip.interface")
		n.keys["vip"] = strings.TrimPrefix(l.manual("yaml")[1], "vip:")
	}
}

// attach adds a host whose router has the address 1 in both networks, and runs further commands of ip there.
func (l *lab) attach(bridge, ns, v4, v6, last string, commands ...string) {
	l.t.Helper()
	l.namespace(ns)
	l.link(bridge, ns, "eth0", v4+last+"/24", v6+last+"/64")
	l.ip(ns, append(commands, "route add default via "+v4+"1", "route add ::/0 via "+v6+"1")...)
}

func (l *lab) ip(ns string, commands ...string) {
	l.t.Helper()
	l.runIn(ns, "ip", "-batch", l.write("ip.batch", strings.Join(commands, "\n")+"\n"))
}

func (l *lab) addServer(number int) {
	l.t.Helper()
	name := fmt.Sprint("r", number)
	ns := l.prefix + name
	if number == 1 {
		l.run("modprobe", "-a", "ipip", "ip6_tunnel")
	}
	l.attach(l.bridge, ns, "10.8.0.", "2001:db8:88::", fmt.Sprint(20+number), "link set tunl0 up", "link set ip6tnl0 up")
	for _, vip := range slices.Concat(anycastVIPs, ownedVIPs) {
		l.net().Address(ns, "lo", netip.PrefixFrom(vip, vip.BitLen()).String())
	}
	l.net().Sysctl(ns, "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.tunl0.rp_filter=0")
	l.backends = append(l.backends, l.serve(ns))
	l.announce(ns, namePort, name)
	l.announce(ns, bulkPort, strings.Repeat("x", bulkSize))
	datagrams := &netlab.Server{Host: ns}
	l.t.Cleanup(datagrams.Close)
	for _, vip := range anycastVIPs {
		must(l.t, datagrams.Listen("udp", netip.AddrPortFrom(vip, echoPort).String()))
	}
}

// announce runs a server that sends each client a text, and closes the connection.
func (l *lab) announce(ns string, port int, text string) (stop func()) {
	l.t.Helper()
	listener := netlab.Open(l.net(), ns, func() (net.Listener, error) {
		return (&net.ListenConfig{KeepAlive: -1}).Listen(context.Background(), "tcp", fmt.Sprint(":", port))
	})
	go netlab.Accept(listener, func(conn net.Conn) { _, _ = io.WriteString(conn, text) })
	return func() { _ = listener.Close() }
}

// fetch returns what a port of the VIP sends to the client address with this number, from 1 to 254.
func (l *lab) fetch(client int, vip netip.Addr, port uint16, within time.Duration) (string, error) {
	from := fmt.Sprint("2001:db8:66::", client)
	if vip.Is4() {
		from = fmt.Sprint("10.6.0.", client)
	}
	l.fetched++ // a port that is used again may find a copy of its former connection, which leads to a server that is gone
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from), Port: 20_000 + l.fetched}, Deadline: time.Now().Add(within), KeepAlive: -1}
	conn, err := netlab.Dial(l.client, dialer, netip.AddrPortFrom(vip, port).String())
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_ = conn.SetDeadline(dialer.Deadline)
	text, err := io.ReadAll(conn)
	return string(text), err
}

// nameOf returns the host that answers a new connection of a client.
func (l *lab) nameOf(client int, vip netip.Addr) string {
	l.t.Helper()
	name, err := l.fetch(client, vip, namePort, patience)
	if err != nil {
		l.logs()
		l.t.Fatal(err)
	}
	return name
}

// edge returns the start of a table: the group with further keys, each after a comma.
func edge(keys string) string {
	return fmt.Sprintf("groups: {edge: {vips: [%q, %q], everywhere: true%s}}\nservices:\n", anycastVIPs[0], anycastVIPs[1], keys)
}

// tunnelled returns a service on each anycast address, whose servers have these weights.
func tunnelled(protocol string, port int, keys string, weights ...int) (services string) {
	for family, network := range []string{"10.8.0.%d:%d", "[2001:db8:88::%d]:%d"} {
		var destinations []string
		for i, weight := range weights {
			destinations = append(destinations, fmt.Sprintf("{address: %q, forward: tunnel, weight: %d}", fmt.Sprintf(network, 21+i, port), weight))
		}
		services += fmt.Sprintf("  - {service: \"%s://%s\", %s, destinations: [%s]}\n",
			protocol, netip.AddrPortFrom(anycastVIPs[family], uint16(port)), keys, strings.Join(destinations, ", "))
	}
	return services
}

// echoes returns a table with the group and the echo services.
func echoes(groupKeys, serviceKeys string, weights ...int) string {
	return edge(groupKeys) + tunnelled("tcp", echoPort, serviceKeys, weights...) + tunnelled("udp", echoPort, serviceKeys, weights...)
}

const (
	byLoad    = "scheduler: wlc"
	byFlow    = "scheduler: mh, flags: [mh-port, mh-fallback]"
	byAddress = "scheduler: mh, flags: [mh-fallback]"

	withoutSync = "sync: {enabled: false}\n"
)

func (l *lab) apply(table string) {
	l.t.Helper()
	l.awaitLeader().mustApply(table, "apply", "-f", "-", "--wait", "all", "--allow-deletes", "6")
}

// awaitState waits until each of the directors reports this state of the group.
func (l *lab) awaitState(state string, directors ...*node) {
	l.t.Helper()
	for _, n := range directors {
		l.await("state "+state+" of "+n.name, func() error {
			own, err := n.sees(n)
			if err == nil && (len(own.Groups) != 1 || own.Groups[0].State != state) {
				err = fmt.Errorf("%+v", own)
			}
			return err
		})
	}
}

// awaitAnycast waits until these directors serve, and the router uses exactly them.
func (l *lab) awaitAnycast(directors ...*node) {
	l.t.Helper()
	l.awaitState(api.GroupServing, directors...)
	l.awaitRoute(directors...)
}

// awaitAnycastChecked waits until the leader has seen that many servers pass, for a TCP port of both anycast addresses.
func (l *lab) awaitAnycastChecked(port uint16, servers int) {
	l.t.Helper()
	for _, vip := range anycastVIPs {
		l.awaitPassed(l.awaitLeader(), netip.AddrPortFrom(vip, port), servers)
	}
}

// but returns the directors except these.
func (l *lab) but(these ...*node) []*node {
	return slices.DeleteFunc(slices.Clone(l.directors), func(n *node) bool { return slices.Contains(these, n) })
}

// openMany opens connections to both anycast addresses in turn. They stay open until the test ends.
func (l *lab) openMany(count int) (sessions []session) {
	l.t.Helper()
	for i := range count {
		to := netip.AddrPortFrom(anycastVIPs[i%2], echoPort)
		sessions = append(sessions, l.open(l.client, to.String()))
	}
	return sessions
}

// checkAlive ends the test unless all sessions answer.
func (l *lab) checkAlive(after string, sessions []session) {
	l.t.Helper()
	lost, why := dead(sessions)
	if why != nil {
		l.logs()
		l.t.Fatalf("%s: %d of %d connections broke:\n%v", after, len(lost), len(sessions), why)
	}
	l.t.Logf("%s: all %d connections survived", after, len(sessions))
}

// mature waits until the directors must know the sessions. On a real clock, no age guarantees that.
func (l *lab) mature(sessions []session, directors ...*node) {
	l.t.Helper()
	if paced() {
		time.Sleep(time.Until(sessions[len(sessions)-1].Opened.Add(safeAge)))
		return
	}
	l.awaitKnown(sessions, directors...)
}

// awaitKnown waits until the kernels of the directors have the sessions.
func (l *lab) awaitKnown(sessions []session, directors ...*node) {
	l.t.Helper()
	for _, n := range directors {
		l.awaitWithin(comparing, "all connections on "+n.name, func() error {
			has := n.connections()
			for _, s := range sessions {
				if from := s.From.String(); has[from].state != "ESTABLISHED" {
					return fmt.Errorf("the one from %s is %+v", from, has[from])
				}
			}
			return nil
		})
	}
}

// awaitScheduled waits until each of the directors has chosen servers for a TCP port of both anycast addresses.
func (l *lab) awaitScheduled(port uint16, directors ...*node) {
	l.t.Helper()
	l.await("scheduled connections", func() error {
		for _, n := range directors {
			for _, vip := range anycastVIPs {
				if n.scheduled(ipvs.TCP, netip.AddrPortFrom(vip, port)) == 0 {
					return fmt.Errorf("%s has none to %s", n.name, vip)
				}
			}
		}
		return nil
	})
}

// scheduled returns for how many connections to a service the director has chosen the server itself. Linux 6.1 updates
// that number every 2 s.
func (n *node) scheduled(protocol ipvs.Protocol, service netip.AddrPort) int {
	n.lab.t.Helper()
	entry, err := n.kernel().Service(n.lab.t.Context(), ipvs.ServiceAt(protocol, service))
	must(n.lab.t, err)
	return int(entry.Stats.Connections)
}
