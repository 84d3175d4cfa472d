// Package quiet offers system calls that never block, and timers, which leave the other threads asleep. In an
// idle process, an ordinary system call or timer wakes the runtime's monitor thread, which then polls every 20
// microseconds. That costs more than the renewal of a lease.
package quiet

import (
	"encoding/binary"
	"unsafe"

	"golang.org/x/sys/unix"
)

func result(n, _ uintptr, errno unix.Errno) (int, error) {
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

// Receive reads one message from a socket. The error is unix.EAGAIN if there is none.
func Receive(fd int, b []byte) (int, error) {
	return result(unix.RawSyscall6(unix.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), unix.MSG_DONTWAIT, 0, 0))
}

// ReceiveFrame is Receive for a packet socket. It also stores where the frame came from.
func ReceiveFrame(fd int, b []byte, from *unix.RawSockaddrLinklayer) (int, error) {
	size := uint32(unix.SizeofSockaddrLinklayer)
	return result(unix.RawSyscall6(unix.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), unix.MSG_DONTWAIT,
		uintptr(unsafe.Pointer(from)), uintptr(unsafe.Pointer(&size))))
}

// ReadStart reads from the start of a file that the kernel makes up without waiting, such as its counters in /proc.
func ReadStart(fd int, b []byte) (int, error) {
	return result(unix.RawSyscall6(unix.SYS_PREAD64, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), 0, 0, 0))
}

// Empty reports whether a socket is open and has nothing to read. It clears an error that the socket holds.
func Empty(fd int) bool {
	var b byte
	_, err := result(unix.RawSyscall6(unix.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(&b)), 1, unix.MSG_PEEK|unix.MSG_DONTWAIT, 0, 0))
	return err == unix.EAGAIN
}

// Send sends one message to an IPv4, IPv6, link-layer or netlink address. The error is unix.EAGAIN if the socket's buffer is full.
func Send(fd int, b []byte, to unix.Sockaddr) error {
	var address unsafe.Pointer
	var size uintptr
	switch to := to.(type) {
	case *unix.SockaddrInet4:
		address = unsafe.Pointer(&unix.RawSockaddrInet4{Family: unix.AF_INET, Port: bigEndian(to.Port), Addr: to.Addr})
		size = unix.SizeofSockaddrInet4
	case *unix.SockaddrInet6:
		address = unsafe.Pointer(&unix.RawSockaddrInet6{Family: unix.AF_INET6, Port: bigEndian(to.Port), Addr: to.Addr, Scope_id: to.ZoneId})
		size = unix.SizeofSockaddrInet6
	case *unix.SockaddrLinklayer:
		address = unsafe.Pointer(&unix.RawSockaddrLinklayer{Family: unix.AF_PACKET, Protocol: to.Protocol, Ifindex: int32(to.Ifindex), Halen: to.Halen, Addr: to.Addr})
		size = unix.SizeofSockaddrLinklayer
	case *unix.SockaddrNetlink:
		address = unsafe.Pointer(&unix.RawSockaddrNetlink{Family: unix.AF_NETLINK, Pid: to.Pid, Groups: to.Groups})
		size = unix.SizeofSockaddrNetlink
	default:
		return unix.EAFNOSUPPORT
	}
	_, err := result(unix.RawSyscall6(unix.SYS_SENDTO, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), unix.MSG_DONTWAIT,
		uintptr(address), size))
	return err
}

func bigEndian(port int) uint16 {
	return binary.NativeEndian.Uint16([]byte{byte(port >> 8), byte(port)})
}
