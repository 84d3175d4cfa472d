package notify

import "sync/atomic"

// A Value is an immutable value that one goroutine replaces, and any number read. Its methods do not block.
type Value[T any] struct {
	current atomic.Pointer[T]
	changed Change
}

// NewValue returns a Value that holds first.
func NewValue[T any](first T) *Value[T] {
	v := &Value[T]{}
	v.current.Store(&first)
	return v
}

// Get returns the newest value, which the caller must not modify. The pointer changes with each Set.
func (v *Value[T]) Get() *T { return v.current.Load() }

// Changed returns a channel that the next Set closes. Call it before Get, so that no change is missed.
func (v *Value[T]) Changed() <-chan struct{} { return v.changed.Next() }

// Set publishes next.
func (v *Value[T]) Set(next T) {
	v.current.Store(&next)
	v.changed.Tell()
}
