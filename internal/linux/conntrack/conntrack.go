// Package conntrack reads and writes entries of the kernel's connection tracking. Its functions do not switch that on;
// a [Table], which keeps the translations of source NAT, does.
package conntrack

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"github.com/mdlayher/netlink"
	vlink "github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// InUse reports whether there may be entries. Asking over netlink would load the modules.
func InUse() bool {
	count, err := host.Sysctl("net/netfilter/nf_conntrack_count")
	return !errors.Is(err, os.ErrNotExist) && count != "0"
}

// Delete deletes the entries that match, and returns their number. It judges each as it arrives, because a table may
// have millions. The filter sees the addresses, the ports of TCP and UDP, and the state of TCP, and must keep nothing.
func Delete(filter vlink.CustomConntrackFilter) (int, error) {
	if !InUse() {
		return 0, nil
	}
	deleted, err := sweep(filter)
	if err != nil {
		return deleted, fmt.Errorf("delete conntrack entries, which needs the kernel module nf_conntrack_netlink: %w", err)
	}
	return deleted, nil
}

// sweep is Delete. It goes on after an entry that it cannot delete.
func sweep(filter vlink.CustomConntrackFilter) (deleted int, failed error) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil) // the dump has a socket of its own
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	var e entry
	dump := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|nl.IPCTNL_MSG_CT_GET, unix.NLM_F_DUMP)
	dump.AddData(&nl.Nfgenmsg{NfgenFamily: unix.AF_UNSPEC, Version: nl.NFNETLINK_V0})
	err = dump.ExecuteIter(unix.NETLINK_NETFILTER, 0, func(message []byte) bool {
		if !e.read(message) || !filter.MatchConntrackFlow(&e.flow) {
			return true
		}
		// The whole message names the entry with its zone and id, so a newer one with the same tuple stays.
		_, err := conn.Execute(netlink.Message{Data: message, Header: netlink.Header{
			Type: unix.NFNL_SUBSYS_CTNETLINK<<8 | nl.IPCTNL_MSG_CT_DELETE, Flags: netlink.Request | netlink.Acknowledge,
		}})
		if err == nil || errors.Is(err, unix.ENOENT) {
			deleted++
		} else {
			failed = err
		}
		return true
	})
	return deleted, cmp.Or(err, failed)
}
