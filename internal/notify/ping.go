package notify

// Ping wakes one goroutine, which receives from it. Pings that arrive before the goroutine
// receives are coalesced into one.
type Ping chan struct{}

// NewPing returns a Ping that is not pending.
func NewPing() Ping { return make(Ping, 1) }

// Send makes the ping pending. It never blocks.
func (p Ping) Send() {
	select {
	case p <- struct{}{}:
	default:
	}
}
