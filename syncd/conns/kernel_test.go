package conns

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"sync"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeKernel has a connection table and a backup daemon. It treats records as Linux does
// (ip_vs_proc_conn).
type fakeKernel struct {
	t       *testing.T
	mu      sync.Mutex
	entries map[string]*Connection
	drop    func() bool // whether the next message is lost
	sent    int         // messages
}

func newKernel(t *testing.T, entries ...Connection) *fakeKernel {
	k := &fakeKernel{t: t, entries: map[string]*Connection{}}
	for _, c := range entries {
		k.entries[name(&c)] = &c
	}
	return k
}

func name(c *Connection) string {
	return fmt.Sprint(c.Protocol, c.Flags&Template != 0, c.Client, c.Virtual)
}

func (k *fakeKernel) Each(_ context.Context, each func(*Connection) error) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, c := range k.entries {
		if err := each(c); err != nil {
			return err
		}
	}
	return nil
}

func (k *fakeKernel) Ready(context.Context, int) error { return nil }
func (k *fakeKernel) Close() error                     { return nil }

func (k *fakeKernel) Send(message []byte) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.sent++
	if k.drop != nil && k.drop() {
		return nil
	}
	if len(message) > MaxMessage || message[0] != 0 || message[1] != 7 || int(binary.BigEndian.Uint16(message[2:])) != len(message) || message[5] != 1 {
		k.t.Errorf("message of %d bytes with the header %x", len(message), message[:messageHeader])
	}
	rest := append(message[messageHeader:len(message):len(message)], 0, 0, 0) // the last record has no padding
	for range message[4] {
		r, next, err := nextRecord(rest)
		if err != nil {
			k.t.Fatal(err)
		}
		k.process(r)
		rest = next
	}
	if len(rest) > 3 {
		k.t.Errorf("%d bytes after the last record", len(rest))
	}
	return nil
}

func (k *fakeKernel) process(r record) {
	c := decode(r)
	own := k.entries[name(&c)]
	if own != nil && own.Server != c.Server && c.Flags&Template == 0 {
		if c.Flags&Inactive != 0 {
			return
		}
		own = nil
	}
	if own != nil {
		c.Server, c.Unbound = own.Server, false
	}
	if c.Timeout <= 1 {
		delete(k.entries, name(&c)) // no test looks for it within the second
		return
	}
	c.Left = c.Timeout
	k.entries[name(&c)] = &c
}

// decode returns the connection of a record.
func decode(r record) Connection {
	ports := [3]uint16{}
	addresses := [3]netip.Addr{}
	size := (r.fixed() - 24) / 3
	for i := range ports {
		ports[i] = binary.BigEndian.Uint16(r[10+2*i:])
		addresses[i], _ = netip.AddrFromSlice(r[24+size*i : 24+size*(i+1)])
	}
	c := Connection{
		Protocol: r[1], State: binary.BigEndian.Uint16(r[8:]), Flags: r.flags() & transmitted, Unbound: r.flags()&unbound != 0,
		Mark: binary.BigEndian.Uint32(r[16:]), Timeout: r.timeout(), Left: r.left(),
		Client: netip.AddrPortFrom(addresses[0], ports[0]), Virtual: netip.AddrPortFrom(addresses[1], ports[1]), Server: netip.AddrPortFrom(addresses[2], ports[2]),
	}
	for o := r[r.fixed():]; len(o) > 0; o = o[2+int(o[1]):] {
		value := o[2 : 2+int(o[1])]
		switch o[0] {
		case optionSequences:
			for i, n := range []*uint32{&c.In.Init, &c.In.Delta, &c.In.PreviousDelta, &c.Out.Init, &c.Out.Delta, &c.Out.PreviousDelta} {
				*n = binary.BigEndian.Uint32(value[4*i:])
			}
		case optionEngine:
			c.Engine = string(value)
		case optionData:
			c.Data = value
		}
	}
	return c
}

// stream is an open stream of the active director.
func stream(ctx context.Context, active Reader) io.ReadCloser {
	r, w := io.Pipe()
	go func() { _ = w.CloseWithError(errors.Join(Write(ctx, w, active))) }()
	return r
}

// tcp returns an established connection of client number n.
func tcp(n int, server string) Connection {
	client := netip.AddrFrom4([4]byte{10, byte(n >> 16), byte(n >> 8), byte(n)})
	return Connection{
		Protocol: 6, State: 1, Flags: Route | NoOutput, Timeout: 900, Left: 800,
		Client: netip.AddrPortFrom(client, 4000), Virtual: netip.MustParseAddrPort("192.0.2.1:80"), Server: netip.MustParseAddrPort(server),
	}
}

const (
	serverA = "10.1.0.1:80"
	serverB = "10.1.0.2:80"
)

// template returns a persistence template of client number n.
func template(n int, server string) Connection {
	c := tcp(n, server)
	c.Client = netip.AddrPortFrom(c.Client.Addr(), 0)
	c.Flags, c.State, c.Timeout, c.Left = c.Flags|Inactive|Template, 0, 300, 100
	return c
}
