package random

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// held are the client's connections to the service, which must survive an episode.
type held struct {
	conns  []*lab.Conn
	dialed int
	owners int // the length of the main VIP's history when they were opened
}

// ports returns those of the service that the client uses.
func (r *run) ports() []int {
	if r.has("port-list") {
		return []int{servicePort, 7000, 7009}
	}
	return []int{servicePort}
}

// poolVIP is the second source address of the service.
const poolVIP = "10.77.0.108"

// addService adds echo servers behind direct routing or source NAT. With several, a director cannot guess a connection's server.
func addService(r *run) {
	service := object{"service": "tcp://" + mainVIP + ":81", "scheduler": "rr"}
	if r.has("port-list") {
		service["service"] = oneOf(r, "tcp", "tcp+udp") + "://" + mainVIP + ":81,7000-7009"
	}
	var destinations []object
	for number := 41; number <= 43; number++ {
		server := &lab.Server{Host: r.newServerMachine(number, mainVIP)}
		r.t.Cleanup(server.Close)
		for _, port := range r.ports() {
			r.must(server.Listen("tcp4", fmt.Sprint(":", port)))
		}
		destinations = append(destinations, object{"address": frontAddress(number), "forward": r.forward()})
	}
	if r.has("snat") {
		service["snat"] = "auto"
	}
	if r.has("pool") {
		service["snat"] = []string{mainVIP, poolVIP}
		r.table["vips"] = append(r.table["vips"].([]object), object{"address": poolVIP})
		r.probe(poolVIP)
	}
	service["destinations"] = destinations
	r.table["services"] = []object{service}
	r.t.Cleanup(r.held.close)
}

// newServerMachine adds the machine of a real server behind a VIP, and returns its name in the lab.
func (r *run) newServerMachine(number int, vip string) string {
	n := r.newMachine(fmt.Sprint("server", number), number)
	if r.has("snat") {
		r.servers = append(r.servers, n)
		r.askSoon(n)
	} else {
		r.network.Sysctl(n, "net.ipv4.conf.all.arp_ignore=1", "net.ipv4.conf.all.arp_announce=2")
		r.network.Address(n, "lo", vip+"/32")
	}
	return n
}

func (r *run) forward() string {
	if r.has("snat") {
		return "masq"
	}
	return "droute"
}

// dialService connects to the ports of the service in turn.
func (r *run) dialService() (*lab.Conn, error) {
	r.held.dialed++
	conn := &lab.Conn{To: netip.MustParseAddrPort(fmt.Sprint(mainVIP, ":", r.ports()[r.held.dialed%len(r.ports())])), Graceful: true}
	err := conn.Open(r.client)
	if err == nil {
		err = conn.Established(connectTime)
	}
	if err != nil {
		conn.Close()
	}
	return conn, err
}

func (h *held) close() {
	for _, conn := range h.conns {
		conn.Close()
	}
	h.conns = nil
}

// holdConnections opens new connections, and waits until every director's kernel knows them.
func holdConnections(r *run) {
	r.held.close()
	r.await("the service accepts connections", 10*time.Millisecond, func() bool {
		if conn, err := r.dialService(); err == nil {
			r.held.conns = append(r.held.conns, conn)
			_ = conn.Ping(answerTime) // the kernel syncs a connection after its first packets; the rule judges the answers
		}
		return len(r.held.conns) == 12
	})
	for _, h := range r.where((*host).director) {
		r.await(h.name+" knows the held connections", time.Second, func() bool { return r.synced(h, r.held.conns) })
		h.cold = false
	}
	r.held.owners = len(r.history(mainVIP))
}

// synced reports whether a director could take over the connections.
func (r *run) synced(director *host, conns []*lab.Conn) bool {
	return knownTo(director, conns) && (!r.has("snat") || translatedBy(director, conns))
}

// kernelTable returns a file in /proc/net of a host, or "" after an error.
func kernelTable(h *host, file string) string {
	var table []byte
	_ = lab.Enter(h.ns, func() (err error) {
		table, err = os.ReadFile("/proc/thread-self/net/" + file)
		return err
	})
	return string(table)
}

func knownTo(director *host, conns []*lab.Conn) bool {
	table := kernelTable(director, "ip_vs_conn")
	return !slices.ContainsFunc(conns, func(conn *lab.Conn) bool {
		return !strings.Contains(table, fmt.Sprintf("%X %04X", conn.From.Addr().AsSlice(), conn.From.Port()))
	})
}

// translatedBy reports whether the director's conntrack has the source NAT of all connections.
func translatedBy(director *host, conns []*lab.Conn) bool {
	var flows []*netlink.ConntrackFlow
	_ = lab.Enter(director.ns, func() (err error) { // an error leaves the list incomplete
		flows, err = netlink.ConntrackTableList(netlink.ConntrackTable, netlink.FAMILY_V4)
		return err
	})
	return !slices.ContainsFunc(conns, func(conn *lab.Conn) bool {
		sources := []string{conn.To.Addr().String(), poolVIP}
		return !slices.ContainsFunc(flows, func(f *netlink.ConntrackFlow) bool {
			return f.Forward.SrcIP.Equal(conn.From.Addr().AsSlice()) && f.Forward.SrcPort == conn.From.Port() && slices.Contains(sources, f.Reverse.DstIP.String())
		})
	})
}

func visitService(r *run, v *view) { v.services[mainVIP] = r.echoes(mainVIP) }

func connectionsLive(r *run, v *view) error {
	// A director that has booted may be the last resort before it can learn the connections.
	if slices.ContainsFunc(r.history(mainVIP)[max(0, r.held.owners-1):], func(h *host) bool { return h.cold }) {
		r.held.close()
	}
	if v.answer == "" || v.owner() == nil {
		return nil
	}
	conn, err := r.dialService()
	if err != nil {
		return fmt.Errorf("a new connection: %w", err)
	}
	conn.Close()
	for _, conn := range r.held.conns {
		if err := conn.Ping(answerTime); err != nil {
			return fmt.Errorf("a held connection: %w", err)
		}
	}
	return nil
}
