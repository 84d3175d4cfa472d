package tap

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
)

// The sizes of the tables are powers of two, because the top bits of a hash choose an entry.
const (
	flowBits   = 14
	clientBits = 15
	slotBits   = 12
	entryBits  = 13

	// MaxEntries is the greatest number of addresses and ports that a Tap watches.
	MaxEntries = 1 << entryBits
)

// memory is shared with the program. Its times are by the kernel's monotonic clock, and 0 means never.
type memory struct {
	// packets counts up to BusyRate.
	packets uint32
	// asleep asks the program to wake the reader with its next news.
	asleep uint32
	// spacing is twice the average time between two samples of a port, less one: of strangers, and of known clients.
	spacing [2]uint64
	_       [40]byte // the rest of the cache line

	entries [MaxEntries]entry
	// flows has every connection until its first reply. They are overwritten freely, so they can prove service, but never
	// a failure.
	flows [1 << flowBits]flow
	// clients has those that have been served. They have a budget of their own, which no flood can use up.
	clients [1 << clientBits]client
	// slots has the sample. The program takes only free slots, and only the reader frees them.
	slots [1 << slotBits]slot
}

// An entry is a port, or all other ports of an address.
type entry struct {
	// due is the time of the next sample: of a stranger, and of a known client.
	due                [2]time.Duration
	completed, replied time.Duration
	// These count the clients' first handshakes and first replies, until the reader takes them.
	newlyCompleted, newlyReplied uint32
	_                            [24]byte // up to a power of two
}

type flow struct {
	tag uint32
	// mark is the sequence number after the SYN. Once the flow is open, it is the client's first acknowledgement.
	mark  uint32
	entry uint32
	open  uint32
}

type client struct {
	// tag has the bit hadReplies.
	tag uint32
	// due is the time of its next sample, in units of 2^20 ns. One client cannot use up a port's budget.
	due uint32
}

// The low bits of a client's tag.
const (
	hadReplies = 1
	inUse      = 2
)

// A slot has what a client has sent on one connection, and what the director has answered while that was watched.
type slot struct {
	tag uint32 // 0: the slot is free
	// next is the sequence number after the SYN.
	next uint32
	// client is the hash of its address and of the port.
	client uint64

	// began and retried are the times of the first SYN and of the last.
	began, retried time.Duration
	answered       time.Duration
	// asked and askedAgain are the times of the first and the last copy of the first data, and spoke that of any data.
	asked, askedAgain, spoke time.Duration
	closed                   time.Duration

	// firstFlags are those of the first segment after the SYN, and closeFlags those of the first with FIN or RST.
	firstFlags, closeFlags uint8
	// answers has flagSYN, flagRST and flagData, if the director has sent such a segment.
	answers uint8
	// standing is the client's at the SYN.
	standing rule.Standing
	// These are the acknowledgements of the first segment, of the first data, of the closing one, and of the last.
	firstAck, askAck, closeAck, lastAck uint32

	sourcePort, port [2]byte
	source, address  [16]byte
}

// A key names an entry. The port 0 stands for all other ports.
type key struct {
	Address [16]byte
	Port    [2]byte
	_       [2]byte
}
