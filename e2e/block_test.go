package e2e_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// filler returns an nftables transaction that keeps the kernel busy, because each of the n ranges of a
// concatenation is inserted in sorted order. It holds the lock that every other transaction in its
// network namespace needs.
func filler(n int) io.Reader {
	const maxPort = 60_000
	var b bytes.Buffer
	b.WriteString("add table ip filler\nadd set ip filler s { type ipv4_addr . inet_service; flags interval; }\nadd element ip filler s {\n")
	for i := range n {
		fmt.Fprintf(&b, "10.%d.%d.%d/31 . %d-%d,\n", i>>15, i>>7&255, i&127*2, i%maxPort, i%maxPort+1)
	}
	b.WriteString("}\ndelete table ip filler\n")
	return &b
}

// fillerSize is the size of a filler that usually lasts longer than a lease.
var fillerSize = sync.OnceValues(func() (int, error) {
	const enough = time.Second // of processor time in the kernel, most of it with the lock
	for n := 4000; ; n *= 2 {
		cmd := exec.Command("unshare", "-n", "nft", "-f", "-")
		cmd.Stdin = filler(n)
		if out, err := cmd.CombinedOutput(); err != nil {
			return 0, fmt.Errorf("%w: %s", err, out)
		}
		if cmd.ProcessState.SystemTime() > enough {
			return n, nil
		}
	}
})

// blockedNFT blocks all writes to the owner's fence in the kernel, from the end of the current
// permit until the other transaction is done.
func blockedNFT(l *lab, owner *node) (heal func()) {
	l.t.Helper()
	size, err := fillerSize()
	if err != nil {
		l.t.Fatalf("fill nftables: %v", err)
	}
	done, heal := l.fillNFT(owner, size)
	l.await("owner whose fence is not renewed", func() error {
		if l.probe.owner() != owner.name { // on a busy machine, the next owner may be there already
			return nil
		}
		select {
		case <-done: // too short for the probe: the machine was slower when the size was chosen
			heal()
			size += size / 2
			done, heal = l.fillNFT(owner, size)
		default:
		}
		return fmt.Errorf("%s accepts", owner.name)
	})
	return heal
}

// fillNFT starts a filler on a node's host. wait fails the test if the filler fails.
func (l *lab) fillNFT(n *node, size int) (done <-chan struct{}, wait func()) {
	cmd := exec.Command("ip", "netns", "exec", n.ns, "nft", "-f", "-")
	cmd.Stdin = filler(size)
	ended := make(chan struct{})
	var out []byte
	var err error
	go func() {
		defer close(ended)
		out, err = cmd.CombinedOutput()
	}()
	return ended, func() {
		if <-ended; err != nil {
			l.t.Fatalf("fill nftables: %v\n%s", err, out)
		}
	}
}

// blockedNFTAndMute also cuts the owner off from the other nodes. All directors share one kernel,
// so the fence of another owner opens only when the lock is free.
func blockedNFTAndMute(l *lab, owner *node) func() {
	unblock := blockedNFT(l, owner)
	for _, o := range l.others(owner) { // nftables is blocked now
		l.run("ip", "-n", owner.ns, "route", "add", "blackhole", o.address)
	}
	return func() {
		unblock()
		for _, o := range l.others(owner) {
			l.run("ip", "-n", owner.ns, "route", "del", "blackhole", o.address)
		}
	}
}

// blockedRTNL holds the lock that all requests about interfaces and addresses need, in the whole
// kernel. It uses a system call that copies its result to memory while it holds the lock. The page
// is missing, and this process, which handles the page fault, delays it.
func blockedRTNL(l *lab, _ *node) func() {
	l.t.Helper()
	release, err := holdRTNL()
	if err != nil {
		l.t.Fatalf("hold the lock of rtnetlink: %v", err)
	}
	return release
}

// Definitions from userfaultfd(2).
const (
	uffdAPI          = 0xc018aa3f
	uffdRegister     = 0xc020aa00
	uffdZeropage     = 0xc020aa04
	uffdMissing      = 1
	ethtoolGetFlags  = 0x25
	faultMessageSize = 32
)

func holdRTNL() (release func(), err error) {
	page := os.Getpagesize()
	memory, err := unix.Mmap(-1, 0, 2*page, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return nil, err
	}
	fault, _, errno := unix.Syscall(unix.SYS_USERFAULTFD, unix.O_CLOEXEC, 0, 0)
	if errno != 0 {
		return nil, fmt.Errorf("userfaultfd: %w", errno)
	}
	ioctl := func(fd int, request uint, arg unsafe.Pointer) error {
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), uintptr(request), uintptr(arg)); errno != 0 {
			return errno
		}
		return nil
	}
	missing := uint64(uintptr(unsafe.Pointer(&memory[page])))
	api := struct{ version, features, ioctls uint64 }{version: 0xaa}
	register := struct{ start, length, mode, ioctls uint64 }{missing, uint64(page), uffdMissing, 0}
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err = errors.Join(err, ioctl(int(fault), uffdAPI, unsafe.Pointer(&api)), ioctl(int(fault), uffdRegister, unsafe.Pointer(&register))); err != nil {
		return nil, err
	}
	// struct ethtool_value: the command is in memory, the page of the result is missing.
	command := (*uint32)(unsafe.Pointer(&memory[page-4]))
	*command = ethtoolGetFlags
	ended := make(chan error, 1)
	go func() {
		request := struct {
			name [unix.IFNAMSIZ]byte
			data unsafe.Pointer
			_    [16]byte
		}{data: unsafe.Pointer(command)}
		copy(request.name[:], "lo")
		ended <- ioctl(socket, unix.SIOCETHTOOL, unsafe.Pointer(&request))
	}()
	// The message reports that the system call has reached the missing page.
	if _, err := unix.Read(int(fault), make([]byte, faultMessageSize)); err != nil {
		return nil, err
	}
	return func() {
		supply := struct {
			start, length, mode uint64
			supplied            int64
		}{missing, uint64(page), 0, 0}
		if err := errors.Join(ioctl(int(fault), uffdZeropage, unsafe.Pointer(&supply)), <-ended); err != nil {
			panic(fmt.Sprintf("release the lock of rtnetlink: %v", err)) // the kernel is unusable after this
		}
		_, _, _ = unix.Close(int(fault)), unix.Close(socket), unix.Munmap(memory)
	}, nil
}
