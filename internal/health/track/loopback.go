package track

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// loopbackPause is the time between two lists of the host's sockets while a check of localhost fails.
const loopbackPause = 10 * time.Second

// A loopbackHint explains why a check of localhost, which is 127.0.0.1, fails although curl gets an answer from ::1.
// The check does not try both, because another program on ::1 would then hide the failure of the tracked one.
type loopbackHint struct {
	mu     sync.Mutex
	looked time.Time
	text   string
}

// remedy returns the remedy for a failed probe of that address, or "".
func (h *loopbackHint) remedy(probed netip.AddrPort) string {
	if probed.Addr() != netip.AddrFrom4([4]byte{127, 0, 0, 1}) {
		return ""
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.looked) < loopbackPause {
		return h.text
	}
	h.looked = time.Now()
	h.text = ""
	sockets, _ := host.Listening() // without them, there is only no hint
	accepts := func(a netip.Addr) bool {
		return slices.ContainsFunc(sockets, func(s host.Socket) bool {
			reached := func(at netip.AddrPort) bool { return port{address: at.Addr()}.accepts(a) }
			return s.Protocol == unix.IPPROTO_TCP && s.Local.Port() == probed.Port() && slices.ContainsFunc(addressesOf(s), reached)
		})
	}
	if accepts(netip.IPv6Loopback()) && !accepts(probed.Addr()) {
		h.text = fmt.Sprintf(`that port is open only for IPv6; if that is the tracked program, track "[::1]:%d" instead`, probed.Port())
	}
	return h.text
}
