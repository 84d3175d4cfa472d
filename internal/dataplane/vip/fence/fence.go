// Package fence drops packets to and from virtual addresses with an nftables ruleset, except while
// this host has a permit. The ruleset also drops ARP and neighbour discovery messages that would
// announce the addresses. The kernel ends a permit on time by itself, so the fence shuts even if
// this process is dead or stopped. A Relay, in a table of its own, passes packets on to another host.
//
// Each address is in a slot, and each slot has its own permit and relay. Methods that name no slot mean the default one,
// unless they say otherwise.
package fence

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// MinPermit is the shortest permit: two kernel ticks. Some kernels treat a timeout below one
// tick as no timeout at all.
var MinPermit = 2 * boottime.Tick()

// TableName is the name of the fence's two nftables tables, of families inet and arp.
const TableName = "ipvs-ha"

// IsUnsupported reports whether err means that the kernel lacks nftables. Depending on what is
// missing, the kernel returns one of three errors.
func IsUnsupported(err error) bool { return nft.IsUnsupported(err) }

func isGone(err error) bool { return errors.Is(err, os.ErrNotExist) }

// None replaces the fence when the operator has switched it off. Only the configured addresses then
// distinguish the active director from the others.
type None struct{}

// Build removes any fence left by an earlier process, because it is shut and would drop packets.
func (None) Build([]netip.Addr, RealServer) error {
	var f NFT
	defer f.Close()
	if err := f.Remove(); err != nil {
		return fmt.Errorf("remove the fence of an earlier run, which may still drop packets: %w", err)
	}
	return nil
}

// BuildSlots does the same as Build.
func (n None) BuildSlots(Slots, RealServer) error { return n.Build(nil, RealServer{}) }

// Cover does nothing.
func (None) Cover(Slots) error { return nil }

// PermitSlots does nothing.
func (None) PermitSlots(...Permit) error { return nil }

// ShutSlots does nothing.
func (None) ShutSlots(slot.Set) error { return nil }

// Covered returns nothing.
func (None) Covered() ([]netip.Addr, error) { return nil, nil }

// Change does nothing.
func (None) Change(_, _ []netip.Addr) error { return nil }

// Permit does nothing.
func (None) Permit(time.Time, time.Duration) error { return nil }

// Shut does nothing.
func (None) Shut() error { return nil }

// Remove does nothing.
func (None) Remove() error { return nil }

// Check does nothing.
func (None) Check() error { return nil }

// Close does nothing.
func (None) Close() {}
