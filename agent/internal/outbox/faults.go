package outbox

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/internal/fault"
)

const maxCause = 500 // bytes; an error may quote the server

// Faults holds a fault for each receiver that keeps failing. The zero value is empty.
type Faults struct {
	mu sync.Mutex
	of map[*sender]fault.Fault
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

func (f *Faults) raise(s *sender, err error) {
	cause := err.Error()
	cause = strings.ToValidUTF8(cause[:min(len(cause), maxCause)], "")
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.of == nil {
		f.of = map[*sender]fault.Fault{}
	}
	f.of[s] = fault.Fault{Code: fault.Notify, Object: s.to.Name, Message: "events are not delivered: " + cause, Since: s.since}
}

func (f *Faults) clear(s *sender) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.of, s)
}
