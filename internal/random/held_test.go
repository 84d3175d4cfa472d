package random

import (
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"
)

const service = mainVIP + ":81"

// held are the client's connections to the service, which must survive an episode.
type held struct {
	conns  []net.Conn
	owners int // the length of the eye's history when they were opened
}

// addService adds echo servers behind direct routing. With several, a director cannot guess a connection's server.
func addService(r *run) {
	var destinations []object
	for number := 41; number <= 43; number++ {
		n := r.newMachine(fmt.Sprint("server", number), number)
		r.sysctl(n, "net.ipv4.conf.all.arp_ignore", "1")
		r.sysctl(n, "net.ipv4.conf.all.arp_announce", "2")
		r.addAddress(n, "lo", mainVIP+"/32")
		var listener net.Listener
		r.must(n.enter(func() (err error) {
			listener, err = (&net.ListenConfig{KeepAlive: -1}).Listen(r.t.Context(), "tcp4", ":81")
			return err
		}))
		r.t.Cleanup(func() { listener.Close() })
		go accept(listener, func(conn net.Conn) { _, _ = io.Copy(conn, struct{ io.Reader }{conn}) })
		destinations = append(destinations, object{"address": frontAddress(number) + ":81", "forward": "droute"})
	}
	r.table["services"] = []object{{"service": "tcp://" + service, "scheduler": "rr", "destinations": destinations}}
	r.t.Cleanup(r.held.close)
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
		if conn, err := r.dial(service); err == nil {
			r.held.conns = append(r.held.conns, conn)
			_ = echo(conn) // the kernel syncs a connection after its first packets; the rule judges the answers
		}
		return len(r.held.conns) == 12
	})
	for _, h := range r.where((*host).director) {
		r.await(h.name+" knows the held connections", time.Second, func() bool { return r.held.knownTo(h) })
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
	conn, err := r.dial(service)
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
