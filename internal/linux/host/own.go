package host

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"

	vlink "github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Has reports whether a is one of the addresses, or needs no interface.
func Has(all []Address, a netip.Addr) bool {
	return !a.IsValid() || a.IsUnspecified() || a.IsLoopback() || slices.ContainsFunc(all, func(o Address) bool { return o.is(a) })
}

func (a Address) is(other netip.Addr) bool { return a.Prefix.Addr() == other.Unmap().WithZone("") }

// Lost reports whether this host certainly lacks a. That costs one look-up of a route if it has the address.
func Lost(a netip.Addr) bool {
	if Has(nil, a) || IsLocal(a) {
		return false
	}
	all, err := Reader{}.Addresses()
	return err == nil && !Has(all, a)
}

// A VRFError says that an address is in another VRF than this process, whose sockets then cannot use it.
type VRFError struct {
	Address      netip.Addr
	VRF, Process string // "": the default VRF
}

func (e *VRFError) Error() string {
	name := func(vrf string) string {
		if vrf == "" {
			return "the default VRF"
		}
		return "VRF " + vrf
	}
	return fmt.Sprintf("%s is in %s, but this process runs in %s", e.Address, name(e.VRF), name(e.Process))
}

// Remedy says how to use the address.
func (e *VRFError) Remedy() string {
	if e.VRF == "" {
		return "run ipvs-ha without ip vrf exec"
	}
	return "use an address outside the VRF, or run the agent and this command with ip vrf exec " + e.VRF + ": see VRFs in members.md"
}

// OtherVRF returns an error if the host has a only in other VRFs than that of this process, and otherwise nil.
func OtherVRF(a netip.Addr) *VRFError {
	all, _ := Addresses()
	return otherVRF(all, a, processVRF(), VRFOf)
}

func otherVRF(all []Address, a netip.Addr, process string, vrfOf func(index int) string) (e *VRFError) {
	for _, own := range all {
		if own.is(a) {
			if e = (&VRFError{a, vrfOf(own.Index), process}); e.VRF == process {
				return nil
			}
		}
	}
	return e
}

// Explain adds the cause to the error of a socket that could not be bound to a, if a VRF is to blame.
func Explain(err error, a netip.Addr) error {
	if errors.Is(err, unix.EADDRNOTAVAIL) {
		if e := OtherVRF(a); e != nil {
			return fmt.Errorf("%w: %w; %s", err, e, e.Remedy())
		}
	}
	return err
}

// VRFOf returns the VRF of the interface with that index, or "" for the default one.
func VRFOf(index int) string {
	l, err := vlink.LinkByIndex(index)
	if err != nil {
		return ""
	}
	if _, inVRF := l.Attrs().Slave.(*vlink.VrfSlave); inVRF {
		return VRFOf(l.Attrs().MasterIndex)
	}
	if l.Type() == "vrf" {
		return l.Attrs().Name
	}
	return ""
}

// BindAcrossVRFs binds a new socket to the link with that index, or to none if it is 0. It does so only if the link or this
// process is in a VRF, which would otherwise keep the two apart.
func BindAcrossVRFs(fd, index int) error {
	if name, _ := unix.GetsockoptString(fd, unix.SOL_SOCKET, unix.SO_BINDTODEVICE); name == "" && (index == 0 || VRFOf(index) == "") {
		return nil
	}
	return os.NewSyscallError("bind a socket across VRFs", unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX, index))
}

// processVRF returns the VRF to which "ip vrf exec" binds the sockets of this process.
func processVRF() string {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	defer unix.Close(fd)
	name, _ := unix.GetsockoptString(fd, unix.SOL_SOCKET, unix.SO_BINDTODEVICE)
	return name
}
