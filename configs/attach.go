package configs

import (
	"slices"
	"time"
)

// Attach holds the commands by which a cloud moves a virtual address to this host. Both are set, or neither.
type Attach struct {
	Run     []string      // an absolute path and arguments; asks the provider to move the address here
	Verify  []string      // the same; exits with 0 if the address is here, and with 1 if it is not
	Timeout time.Duration // after which a director that lacks an address hands over, 1 s to 10 min
}

// On reports whether the commands are set.
func (a Attach) On() bool { return len(a.Run) > 0 }

// checkAttach reports what vip.attach lacks.
func (c *Config) checkAttach(f *file) {
	if !f.has("vip.attach") {
		return
	}
	if !c.VIP.Attach.On() {
		f.failf("vip.attach", "needs run, the command that moves an address to this host")
	}
	if len(c.VIP.Attach.Verify) == 0 {
		f.failf("vip.attach", "needs verify, the command that exits with 0 if an address is attached to this host, and with 1 if it is not")
	}
	if a := c.VIP.Attach; a.On() && slices.Equal(a.Run, a.Verify) {
		f.failf("vip.attach.verify", "is the same as run; standbys verify too, and would take the addresses away")
	}
	if c.VIP.Interface == "" {
		f.failf("vip.attach", "needs vip.interface; without it this node takes no virtual addresses")
	}
}
