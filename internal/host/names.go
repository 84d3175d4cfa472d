// Package host finds network interfaces by any of their names, as ip(8) does. Package net knows no
// alternative names, and most kernel interfaces only those of up to 15 bytes.
package host

import (
	"net"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Primary returns the primary name of an interface, or name if it finds none.
func Primary(name string) string {
	l, err := netlink.LinkByName(name)
	if err != nil {
		return name
	}
	return l.Attrs().Name
}

// Short returns a name of the interface that fits into an ioctl or a socket option, or name if it finds
// none. It asks the kernel only about a long name.
func Short(name string) string {
	if len(name) < unix.IFNAMSIZ {
		return name
	}
	return Primary(name)
}

// ByName is net.InterfaceByName for alternative names too.
func ByName(name string) (*net.Interface, error) {
	if i, err := net.InterfaceByName(name); err == nil {
		return i, nil
	}
	return net.InterfaceByName(Primary(name))
}

// Problem describes the fault of the named interface, or returns "" if there is none.
func Problem(name string, flags net.Flags, exists bool) string {
	switch {
	case !exists:
		return "there is no interface " + name
	case flags&net.FlagUp == 0:
		return "interface " + name + " is switched off"
	case flags&net.FlagRunning == 0:
		return "interface " + name + " has no carrier"
	}
	return ""
}
