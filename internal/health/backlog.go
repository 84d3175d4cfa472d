package health

import (
	"crypto/tls"
	"runtime"
	"sync/atomic"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// maxBacklog questions need a processor for about 10 ms.
const maxBacklog = 32

// A backlog counts the questions that wait for a processor. Go's scheduler has no priorities, so thousands of them
// would delay a renewal of the lease by seconds. The loop starts no probe while the backlog is full.
type backlog struct {
	waiting    atomic.Int32
	handshakes chan struct{} // one element for each TLS handshake that computes; one processor stays free
	shrunk     notify.Ping
}

func newBacklog(shrunk notify.Ping) *backlog {
	return &backlog{handshakes: make(chan struct{}, max(runtime.GOMAXPROCS(0)-1, 1)), shrunk: shrunk}
}

func (b *backlog) full() bool { return b.waiting.Load() >= maxBacklog }

func (b *backlog) add() { b.waiting.Add(1) }

func (b *backlog) remove() {
	if b.waiting.Add(-1) == maxBacklog/2 {
		b.shrunk.Send()
	}
}

// compute returns when a handshake may use a processor, until it calls pause.
func (b *backlog) compute() {
	b.add()
	b.handshakes <- struct{}{}
	b.remove()
}

func (b *backlog) pause() { <-b.handshakes }

// handshake performs the handshake of client, whose connection is c.
func (b *backlog) handshake(client *tls.Conn, c *conn) error {
	b.compute()
	c.computes = b
	defer func() { c.computes = nil; b.pause() }()
	return client.Handshake()
}
