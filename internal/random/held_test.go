package random

import (
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
)

// held are the client's connections to the service, which must survive an episode.
type held struct {
	conns  []net.Conn
	dialed int
	owners int // the length of the eye's history when they were opened
}

// ports returns those of the service that the client uses.
func (r *run) ports() []int {
	if r.has("port-list") {
		return []int{81, 7000, 7009}
	}
	return []int{81}
}

// addService adds echo servers behind direct routing or source NAT. With several, a director cannot guess a connection's server.
func addService(r *run) {
	service := object{"service": "tcp://" + mainVIP + ":81", "scheduler": "rr"}
	if r.has("port-list") {
		service["service"] = oneOf(r, "tcp", "tcp+udp") + "://" + mainVIP + ":81,7000-7009"
	}
	var destinations []object
	for number := 41; number <= 43; number++ {
		n, forward := r.newMachine(fmt.Sprint("server", number), number), "droute"
		if r.has("snat") {
			service["snat"], forward, r.servers = "auto", "masq", append(r.servers, n)
			r.askSoon(n)
		} else {
			r.sysctl(n, "net.ipv4.conf.all.arp_ignore", "1")
			r.sysctl(n, "net.ipv4.conf.all.arp_announce", "2")
			r.addAddress(n, "lo", mainVIP+"/32")
		}
		for _, port := range r.ports() {
			var listener net.Listener
			r.must(n.enter(func() (err error) {
				listener, err = (&net.ListenConfig{KeepAlive: -1}).Listen(r.t.Context(), "tcp4", fmt.Sprint(":", port))
				return err
			}))
			r.t.Cleanup(func() { listener.Close() })
			go accept(listener, func(conn net.Conn) { _, _ = io.Copy(conn, struct{ io.Reader }{conn}) })
		}
		destinations = append(destinations, object{"address": frontAddress(number), "forward": forward})
	}
	service["destinations"] = destinations
	r.table["services"] = []object{service}
	r.t.Cleanup(r.held.close)
}

// dialService connects to the ports of the service in turn.
func (r *run) dialService() (net.Conn, error) {
	r.held.dialed++
	return r.dial(fmt.Sprint(mainVIP, ":", r.ports()[r.held.dialed%len(r.ports())]))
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
			_ = echo(conn) // the kernel syncs a connection after its first packets; the rule judges the answers
		}
		return len(r.held.conns) == 12
	})
	for _, h := range r.where((*host).director) {
		r.await(h.name+" knows the held connections", time.Second, func() bool {
			return r.held.knownTo(h) && (!r.has("snat") || r.held.translatedBy(h))
		})
		h.cold = false
	}
	history, _ := r.eye.seen(mainVIP)
	r.held.owners = len(history)
}

func (h *held) knownTo(director *host) bool {
	var table []byte
	_ = director.ns.enter(func() (err error) { // an error leaves the table empty
		table, err = os.ReadFile("/proc/thread-self/net/ip_vs_conn")
		return err
	})
	return !slices.ContainsFunc(h.conns, func(conn net.Conn) bool {
		from := conn.LocalAddr().(*net.TCPAddr)
		return !strings.Contains(string(table), fmt.Sprintf("%X %04X", []byte(from.IP.To4()), from.Port))
	})
}

// translatedBy reports whether the director's conntrack has the source NAT of all connections.
func (h *held) translatedBy(director *host) bool {
	flows, _ := director.ns.ConntrackTableList(netlink.ConntrackTable, netlink.FAMILY_V4) // an error leaves the list incomplete
	return !slices.ContainsFunc(h.conns, func(conn net.Conn) bool {
		from := conn.LocalAddr().(*net.TCPAddr)
		return !slices.ContainsFunc(flows, func(f *netlink.ConntrackFlow) bool {
			return f.Forward.SrcIP.Equal(from.IP) && int(f.Forward.SrcPort) == from.Port && f.Reverse.DstIP.String() == mainVIP
		})
	})
}

func echo(conn net.Conn) error {
	_ = conn.SetDeadline(time.Now().Add(2 * time.Second))
	if _, err := conn.Write([]byte{0}); err != nil {
		return err
	}
	_, err := conn.Read(make([]byte, 100)) // with the late answers to earlier calls
	return err
}

func connectionsLive(r *run, v *view) error {
	// A director that has booted may be the last resort before it can learn the connections.
	if history, _ := r.eye.seen(mainVIP); slices.ContainsFunc(history[max(0, r.held.owners-1):], func(h *host) bool { return h.cold }) {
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
		if err := echo(conn); err != nil {
			return fmt.Errorf("a held connection: %w", err)
		}
	}
	return nil
}
