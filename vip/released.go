package vip

import "github.com/ipvs-ha/ipvs-ha/vip/internal/clsact"

// PermitMayRun reports whether the host may still have a BPF fence, as a real server does after Release. The permit
// of a crashed agent then lets packets pass until its lease ends.
func PermitMayRun() bool {
	filters, err := clsact.Open()
	if err != nil {
		return true
	}
	defer filters.Close()
	exist, err := filters.Exist()
	return exist || err != nil
}
