package anycast

import (
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
)

// Examine adds to answer what speaks against addresses of groups, and against their real servers, on this host. It
// changes nothing on the host.
func (k *Keeper) Examine(q impact.AnycastQuestion, answer impact.Answer) error {
	vips := q.VIPs()
	if len(vips)+len(q.Servers) == 0 {
		return nil
	}
	h, err := (&kernel{readOnly: true}).read()
	if err != nil {
		return err
	}
	backupOnly := host.BackupOnly()
	for _, a := range vips {
		f := impact.Finding{Present: h.others[a]}
		if reason, remedy := refuse(h, a, k.allow); reason != "" {
			f.Obstacle = reason + "; " + remedy
			f.Unsuited = allows(k.allow, a) // vip.allow may differ between directors on purpose
		} else if backupOnly {
			f.Obstacle, f.Unsuited = "with the sysctl net.ipv4.vs.backup_only it cannot forward while it receives connections; set that to 0", true
		}
		if f != (impact.Finding{}) {
			answer[a] = f
		}
	}
	for _, a := range q.Servers {
		if h.has(a) {
			f := answer[a]
			f.Server = true
			answer[a] = f
		}
	}
	return nil
}

// has reports whether packets to a stay on h.
func (h hostState) has(a netip.Addr) bool {
	return a.IsLoopback() || h.others[a] || slices.ContainsFunc(interfaces, func(on string) bool { return h.places[place{on, a}] })
}
