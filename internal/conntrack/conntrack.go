// Package conntrack deletes entries of the kernel's connection tracking, without switching it on.
package conntrack

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// InUse reports whether there may be entries. Asking over netlink would load the modules.
func InUse() bool {
	count, err := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_count")
	return !errors.Is(err, os.ErrNotExist) && strings.TrimSpace(string(count)) != "0"
}

// Delete deletes the entries that match, and returns their number.
func Delete(filter netlink.CustomConntrackFilter) (int, error) {
	if !InUse() {
		return 0, nil
	}
	handle, err := netlink.NewHandle(unix.NETLINK_NETFILTER)
	if err != nil {
		return 0, fmt.Errorf("delete conntrack entries: %w", err)
	}
	defer handle.Close()
	var deleted int
	for _, family := range []netlink.InetFamily{unix.AF_INET, unix.AF_INET6} {
		n, err := handle.ConntrackDeleteFilters(netlink.ConntrackTable, family, filter)
		if deleted += int(n); err != nil {
			return deleted, fmt.Errorf("delete conntrack entries, which needs the kernel module nf_conntrack_netlink: %w", err)
		}
	}
	return deleted, nil
}
