// Package grouplease decides which director may serve each group with one owner.
package grouplease

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/slot"
)

// Never is the result of Next while there is nothing to wait for.
const Never = time.Duration(1<<63 - 1)

// A Machine is one node's part in the leases of all groups.
type Machine struct{}

func New(cfg Config) *Machine                                     { return &Machine{} }
func (m *Machine) Set(groups []Group)                             {}
func (m *Machine) Advance()                                       {}
func (m *Machine) Next() time.Duration                            { return Never }
func (m *Machine) HandleAsk(from string, a Ask)                   {}
func (m *Machine) HandleAnswer(from string, a Answer)             {}
func (m *Machine) Stored()                                        {}
func (m *Machine) Prepared(id slot.ID)                            {}
func (m *Machine) Left(id slot.ID)                                {}
func (m *Machine) Released(id slot.ID, err error)                 {}
func (m *Machine) Give(id slot.ID, heir, why string) bool         { return false }
func (m *Machine) Close()                                         {}
func (m *Machine) Wants() slot.Set                                { return 0 }
func (m *Machine) Status(id slot.ID) Status                       { return Status{} }
func (m *Machine) Told(id slot.ID) lease.Fitness                  { return lease.Fitness{} }
func (m *Machine) Heard(director string, id slot.ID) (Word, bool) { return Word{}, false }
func (m *Machine) Best(id slot.ID) string                         { return "" }
func (m *Machine) Bound(id slot.ID) time.Duration                 { return 0 }
func (m *Machine) BoundAll() time.Duration                        { return 0 }
func (m *Machine) Settled(committed time.Duration) bool           { return true }
