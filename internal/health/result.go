package health

import (
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Target is the object of a probe. All services that use a check for the same address share one
// target, and with it one probe. It is comparable.
type Target struct {
	Check   string          `json:"check"`            // the name of the check
	Address netip.AddrPort  `json:"address"`          // of the probed server; the port is 0 for checks without one
	Service ipvs.ServiceKey `json:"service,omitzero"` // with ipvs.ThroughService, the service whose address is probed; else the zero value
}

// TargetOf returns the target for a destination of a service.
func TargetOf(c ipvs.Check, service ipvs.ServiceKey, destination netip.AddrPort) Target {
	t := Target{Check: c.Name, Address: destination}
	if c.Address.IsValid() {
		t.Address = netip.AddrPortFrom(c.Address, t.Address.Port())
	}
	if c.Port != 0 {
		t.Address = netip.AddrPortFrom(t.Address.Addr(), c.Port)
	}
	if c.Ping != nil {
		t.Address = netip.AddrPortFrom(t.Address.Addr(), 0)
	}
	if c.Through == ipvs.ThroughService {
		t.Service = service
	}
	return t
}

// Result is the state of a target, after the number of consecutive identical results that its check
// requires.
type Result struct {
	Target   Target
	Check    ipvs.Check // the definition that the probes used, as in the table
	Passing  bool
	Share    uint8     // 1 to 100 if Passing: the percentage of its weight that a destination gets
	Since    time.Time // start of this state
	Reason   string    // of the newest failure, or of the last one if Passing; printable, at most 100 bytes
	Flapping bool      // the target needs more successes than the check's Rise, because it has failed often
	Weight   int32     // if Passing: what a command has reported instead of the destination's weight; 0 = nothing
	Evidence Evidence
}

// A grant is what a probe that has passed allows its server; see Result.Share and Result.Weight.
type grant struct {
	share  uint8
	weight int32
}

// full is the grant of all checks except commands.
var full = grant{share: 100}

// An Attempt is one probe of a target.
type Attempt struct {
	Target Target
	Began  time.Time
	Passed bool
	Reason string // empty if Passed
	Remedy string // empty: none is known
	// Decisive says that the outcome is the target's state by Rise and Fall alone.
	Decisive bool
	// HeldBack says that the target passes by those, but not yet by its Result, because it has failed often.
	HeldBack bool
}
