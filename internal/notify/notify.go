// Package notify lets goroutines wait for a value to change.
package notify

import "sync"

// A Change tells any number of goroutines that a value has changed. It carries no value and
// queues nothing: a goroutine that is woken reads the newest value. The zero Change is ready to
// use. Its methods may be called from any goroutine and do not block.
type Change struct {
	mu   sync.Mutex
	next chan struct{} // nil while no goroutine is waiting
}

// Next returns a channel that the next call to Tell closes. Call Next before reading the value,
// so that no change is missed in between.
func (c *Change) Next() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next == nil {
		c.next = make(chan struct{})
	}
	return c.next
}

// Tell wakes all waiting goroutines. Call Tell after the value has changed.
func (c *Change) Tell() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next != nil {
		close(c.next)
		c.next = nil
	}
}
