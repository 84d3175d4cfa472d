package outbox

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

const maxCause = 500 // bytes; an error may quote the server

// Faults holds a fault for each receiver that keeps failing. The zero value is empty.
type Faults struct {
	mu sync.Mutex
	of map[any]fault.Fault
}

// List returns the faults. f may be nil.
func (f *Faults) List() []fault.Fault {
	if f == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.SortedFunc(maps.Values(f.of), fault.Fault.Compare)
}

// Set raises the fault of something that delivers events beside a Carrier, or clears it if err is nil.
func (f *Faults) Set(owner any, name string, err error) {
	if err == nil {
		f.clear(owner)
	} else {
		f.raise(owner, name, time.Now(), err)
	}
}

// raise keeps the beginning of a fault that owner has already.
func (f *Faults) raise(owner any, name string, since time.Time, err error) {
	cause := shorten.ValidText(err.Error(), maxCause)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.of == nil {
		f.of = map[any]fault.Fault{}
	}
	if before, ok := f.of[owner]; ok {
		since = before.Since
	}
	f.of[owner] = fault.Fault{Code: fault.Notify, Object: name, Message: "events are not delivered: " + cause, Since: since}
}

func (f *Faults) clear(owner any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.of, owner)
}
