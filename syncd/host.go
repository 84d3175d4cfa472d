package syncd

import (
	"errors"
	"fmt"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// Host is the network configuration of this host.
type Host struct{}

// Index implements Interfaces. Unlike package net it does not list all interfaces, which needs a
// kernel lock that is held while another program adds hundreds of addresses.
func (Host) Index(name string) (int, error) {
	request, err := unix.NewIfreq(host.Short(name))
	if err != nil { // longer than the kernel allows
		return 0, fmt.Errorf("interface %s: %w", name, os.ErrNotExist)
	}
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, fmt.Errorf("open a socket: %w", err)
	}
	defer unix.Close(fd)
	err = unix.IoctlIfreq(fd, unix.SIOCGIFINDEX, request)
	if errors.Is(err, unix.ENODEV) {
		err = os.ErrNotExist
	}
	if err != nil {
		return 0, fmt.Errorf("interface %s: %w", name, err)
	}
	return int(request.Uint32()), nil
}

// Addresses returns the addresses of an interface. A master daemon sends from one of them. On success,
// the slice is never nil.
func (h Host) Addresses(name string) ([]netip.Addr, error) {
	index, err := h.Index(name)
	if err != nil {
		return nil, err
	}
	list, err := host.Addresses()
	if err != nil {
		return nil, fmt.Errorf("addresses of interface %s: %w", name, err)
	}
	addrs := []netip.Addr{}
	for _, a := range list {
		if a.Index == index {
			addrs = append(addrs, a.Prefix.Addr())
		}
	}
	return addrs, nil
}

// BackupOnly implements Interfaces. It returns true if the sysctl cannot be read, and false if the
// kernel does not have it.
func (Host) BackupOnly() bool { return host.BackupOnly() }
