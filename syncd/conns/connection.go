// Package conns copies the IPVS connection table of the active director to the standbys.
//
// The kernels' own sync daemons tell a standby only about connections with new packets. A standby
// therefore reads the active director's whole table repeatedly, in rounds. In each round
// it compares that table with its own kernel's, and gives its kernel the connections that
// are missing. After such a round the standby is proven to know all connections.
//
// sync.md explains how the parts of connection sync work together.
package conns

import (
	"context"
	"net/netip"
)

// A Flag describes a connection. The values are those of the kernel (include/uapi/linux/ip_vs.h) and
// of the sync protocol.
type Flag uint32

// Connection flags that the sync protocol transmits.
const (
	Masq         Flag = 0 // forwarding methods, the lowest three bits
	Local        Flag = 1
	Tunnel       Flag = 2
	Route        Flag = 3
	NoOutput     Flag = 0x80   // replies do not pass through the director; set with every method but Masq
	Inactive     Flag = 0x100  // not established
	OutSeq       Flag = 0x200  // Out is valid
	InSeq        Flag = 0x400  // In is valid
	NoClientPort Flag = 0x800  // the client's port is not known yet
	Template     Flag = 0x1000 // a persistence template
	OnePacket    Flag = 0x2000 // such connections are not synchronised

	copied      Flag = 0x20 // a backup daemon has made the entry
	methods     Flag = 7
	transmitted      = methods | NoOutput | Inactive | OutSeq | InSeq | NoClientPort | Template
)

// A Connection is an entry of a kernel's connection table: a connection or a persistence template.
type Connection struct {
	Protocol uint8          // IP protocol; 0 for a template of a firewall-mark service
	State    uint16         // in the kernel's numbering, which depends on the protocol
	Flags    Flag           //
	Mark     uint32         // of the packets' firewall-mark service; 0 = none
	Client   netip.AddrPort // port 0 for a template
	Virtual  netip.AddrPort // for a template of a firewall-mark service, the address is the mark
	Server   netip.AddrPort
	Timeout  uint32   // seconds that the entry lives without a packet; 0 = the protocol's default
	Left     uint32   // seconds until it expires without another packet
	Unbound  bool     // the kernel has not assigned the entry to a destination
	Local    bool     // this kernel has made the entry for a packet; otherwise it is a copy
	Exact    bool     // Mark and the forwarding method are the kernel's; otherwise they follow from the table
	Guessed  bool     // the table allows another Mark or forwarding method too
	In, Out  Sequence // of TCP, if Flags has InSeq or OutSeq
	Engine   string   // persistence engine, at most 16 bytes; "" = none
	Data     []byte   // of the persistence engine, at most 255 bytes
}

// A Sequence says by how much a kernel shifts the TCP sequence numbers of one direction, because it
// has changed the length of the data (struct ip_vs_seq).
type Sequence struct {
	Init          uint32 // add Delta from this number on
	Delta         uint32
	PreviousDelta uint32 // for lower numbers
}

// A Reader reads the connection table of a kernel.
type Reader interface {
	// Each calls each for every entry in the network namespace of this process, in no particular order. An
	// entry that is added or removed meanwhile may be left out. The Connection, its Data included, is
	// valid only during the call. Each stops at the first error from each and returns it. The error
	// matches ErrTooLarge if the kernel would take too long.
	Each(ctx context.Context, each func(*Connection) error) error
}
