package fence

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

const (
	// netlinkTimeout bounds the wait for a reply from the kernel.
	netlinkTimeout = 2 * time.Second
	// maxElements bounds the set elements in one message, whose attribute cannot exceed 64 KiB.
	maxElements = 500
)

// NFT is the fence in the kernel, in the network namespace of the calling thread. The zero value is
// ready to use, by one goroutine at a time. Each call ends within a few seconds. Errors match
// os.ErrNotExist if the fence is missing or incomplete.
//
// The sockets stay open, because closing one after a transaction takes tens of milliseconds: the
// kernel waits until no CPU can see the objects that the transaction removed. After a failure NFT
// opens new sockets, so that a late reply is not mistaken for the reply to the next request.
type NFT struct {
	conn      *nftables.Conn // nil: not open
	socket    *netlink.Conn  // the socket of conn
	genSocket *netlink.Conn  // for reading the ruleset's generation; nil: not open
	covered   int            // number of addresses in the sets
	gen       uint32         // generation of the ruleset after the last transaction; 0 = unknown
	receives  bool           // Receive was called, and Shut has not been called since
}

// open returns the connection for transactions, with a new deadline.
func (f *NFT) open() (*nftables.Conn, error) {
	if f.conn == nil {
		conn, err := nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(c *netlink.Conn) error {
			f.socket = c
			return nil
		}))
		if err != nil {
			return nil, err
		}
		f.conn = conn
	}
	return f.conn, f.socket.SetDeadline(time.Now().Add(netlinkTimeout))
}

// Close closes the sockets. The next call opens new ones.
func (f *NFT) Close() {
	if f.conn != nil {
		_ = f.conn.CloseLasting()
		f.conn, f.socket = nil, nil
	}
	if f.genSocket != nil {
		_ = f.genSocket.Close()
		f.genSocket = nil
	}
}

// commit runs a transaction that fill adds requests to.
func (f *NFT) commit(fill func(*nftables.Conn) error) error {
	conn, err := f.open()
	if err == nil {
		err = fill(conn)
	}
	if err == nil {
		err = conn.Flush()
	}
	if err != nil {
		f.closeAfter(&err)
		f.gen = 0
		return err // ENOENT matches os.ErrNotExist
	}
	if f.gen != 0 {
		f.gen++
		if f.gen == 0 { // the kernel skips 0
			f.gen = 1
		}
	}
	return nil
}

// Covered returns the addresses that the fence covers.
func (f *NFT) Covered() (_ []netip.Addr, err error) {
	defer f.closeAfter(&err)
	conn, err := f.open()
	if err != nil {
		return nil, err
	}
	if _, err := conn.ListTableOfFamily(inetTable.Name, inetTable.Family); errors.Is(err, unix.ENOENT) {
		return nil, fmt.Errorf("read table %s: %w", inetTable.Name, os.ErrNotExist)
	} else if err != nil {
		return nil, fmt.Errorf("read table %s: %w", inetTable.Name, err)
	}
	var addrs []netip.Addr
	for _, s := range []*nftables.Set{vips4, vips6} {
		elements, err := conn.GetSetElements(s)
		if err != nil {
			return nil, fmt.Errorf("read set %s: %w", s.Name, err)
		}
		for _, e := range elements {
			if a, ok := netip.AddrFromSlice(e.Key); ok {
				addrs = append(addrs, a)
			}
		}
	}
	return addrs, nil
}

// Build replaces the fence with a new one that is shut, covers exactly these addresses and admits the
// packets that r describes, in one transaction.
func (f *NFT) Build(addrs []netip.Addr, r RealServer) error {
	err := f.commit(func(c *nftables.Conn) error {
		for _, t := range fenceTables {
			c.AddTable(t) // DelTable fails if there is no table
			c.DelTable(t)
			c.AddTable(t)
		}
		for _, s := range sets {
			if err := c.AddSet(s, nil); err != nil {
				return err
			}
		}
		for _, p := range permits { // a kernel that cannot end a permit on time fails here
			c.AddChain(p.lease)
			c.AddRule(&nftables.Rule{Table: p.lease.Table, Chain: p.lease, Exprs: acceptUntil(p.permit, time.Unix(0, 0))})
		}
		c.AddChain(solicit)
		for _, ch := range baseChains {
			c.AddChain(ch.chain)
			for _, exprs := range ch.rules {
				c.AddRule(&nftables.Rule{Table: ch.chain.Table, Chain: ch.chain, Exprs: exprs})
			}
		}
		if err := c.SetAddElements(tunnels, tunnelTypes); err != nil {
			return err
		}
		if err := r.addElements(c); err != nil {
			return err
		}
		return addElements(c, addrs)
	})
	if IsUnsupported(err) {
		return fmt.Errorf("build the fence: requires nftables and Linux 5.4 or newer (vip.fence: off works without them): %w", err)
	}
	if err != nil {
		return fmt.Errorf("build the fence: %w", err)
	}
	f.covered = len(addrs)
	return nil
}

// Change adds addresses to the fence and removes others from it.
func (f *NFT) Change(cover, uncover []netip.Addr) error {
	err := f.commit(func(c *nftables.Conn) error {
		for s, elements := range elementsOf(uncover) {
			for chunk := range slices.Chunk(elements, maxElements) {
				if err := c.SetDeleteElements(s, chunk); err != nil {
					return err
				}
			}
		}
		return addElements(c, cover)
	})
	if err != nil {
		return fmt.Errorf("change the addresses of the fence: %w", err)
	}
	f.covered += len(cover) - len(uncover)
	return nil
}

// Permit replaces the permit. Packets pass until the wall clock reaches end, and for at most d from
// now; d limits the permit if the clock is set back. If d is below MinPermit, the error matches
// os.ErrInvalid.
func (f *NFT) Permit(end time.Time, d time.Duration) error {
	if d < MinPermit {
		return fmt.Errorf("permit for %s: %w", d, os.ErrInvalid)
	}
	if err := f.commit(func(c *nftables.Conn) error { return permitUntil(c, end, d) }); err != nil {
		return fmt.Errorf("open the fence: %w", err)
	}
	return nil
}

// Shut ends the permit, and admits no relayed packets.
func (f *NFT) Shut() error {
	err := f.commit(func(c *nftables.Conn) error {
		revokePermits(c)
		if f.receives { // the fence of an older release lacks these sets
			stopReceiving(c)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("shut the fence: %w", err)
	}
	f.receives = false
	f.gen = 0 // the transaction changes the generation only if there was a permit, which may have expired
	return nil
}

// Remove removes the fence. It returns nil if there is none.
func (f *NFT) Remove() error {
	ours, err := f.tables()
	if err == nil && len(ours) > 0 {
		err = f.commit(func(c *nftables.Conn) error {
			for _, t := range ours {
				c.DelTable(t)
			}
			return nil
		})
	}
	if err != nil && !isGone(err) {
		return fmt.Errorf("remove the fence: %w", err)
	}
	f.covered, f.gen = 0, 0
	return nil
}

// tables returns the tables of the fence that exist.
func (f *NFT) tables() (_ []*nftables.Table, err error) {
	defer f.closeAfter(&err)
	var there []*nftables.Table
	for _, t := range fenceTables {
		conn, err := f.open()
		if err == nil {
			_, err = conn.ListTableOfFamily(t.Name, t.Family)
		}
		switch {
		case err == nil:
			there = append(there, t)
		case !isGone(err) && !IsUnsupported(err):
			return nil, fmt.Errorf("read table %s: %w", t.Name, err)
		}
	}
	return there, nil
}

// closeAfter closes the sockets after an error, to discard queued requests and late replies. If the
// kernel has replied that the fence is missing, there are none, and the owner has no time to lose.
func (f *NFT) closeAfter(err *error) {
	if *err != nil && (!isGone(*err) || errors.Is(*err, os.ErrDeadlineExceeded)) {
		f.Close()
	}
}

// Check returns nil if the fence is complete. It reads the rules only if another program has
// changed the ruleset since the last call.
func (f *NFT) Check() (err error) {
	defer f.closeAfter(&err)
	gen, err := f.generation()
	if err != nil {
		return fmt.Errorf("read the ruleset's generation: %w", err)
	}
	if gen == f.gen {
		return nil
	}
	conn, err := f.open()
	if err != nil {
		return err
	}
	for _, ch := range baseChains {
		rules, err := conn.GetRules(ch.chain.Table, ch.chain)
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("read chain %s: %w", ch.chain.Name, err)
		}
		if len(rules) != len(ch.rules) {
			return fmt.Errorf("chain %s %s has %d rules instead of %d: %w", ch.chain.Table.Name, ch.chain.Name, len(rules), len(ch.rules), os.ErrNotExist)
		}
	}
	addrs, err := f.Covered()
	if err != nil {
		return err
	}
	if len(addrs) != f.covered {
		return fmt.Errorf("the fence covers %d addresses instead of %d: %w", len(addrs), f.covered, os.ErrNotExist)
	}
	f.gen = gen
	return nil
}

// generation returns the generation of the ruleset. Each transaction that changes the ruleset
// increments it.
func (f *NFT) generation() (uint32, error) {
	if f.genSocket == nil {
		conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
		if err != nil {
			return 0, err
		}
		f.genSocket = conn
	}
	if err := f.genSocket.SetDeadline(time.Now().Add(netlinkTimeout)); err != nil {
		return 0, err
	}
	const header = 4 // struct nfgenmsg
	answer, err := f.genSocket.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETGEN, Flags: netlink.Request},
		Data:   make([]byte, header),
	})
	if err != nil {
		return 0, err
	}
	if len(answer) == 0 || len(answer[0].Data) < header {
		return 0, errors.New("empty reply")
	}
	attributes, err := netlink.NewAttributeDecoder(answer[0].Data[header:])
	if err != nil {
		return 0, err
	}
	attributes.ByteOrder = binary.BigEndian
	var gen uint32
	for attributes.Next() {
		if attributes.Type() == unix.NFTA_GEN_ID {
			gen = attributes.Uint32()
		}
	}
	return gen, attributes.Err()
}
