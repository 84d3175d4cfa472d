// Package bpfload prepares this process to load BPF maps and programs, and says why the kernel has refused them.
package bpfload

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// RaiseLimit raises the limit of locked memory as far as this process may, if the kernel counts BPF objects against it.
func RaiseLimit() {
	var limit unix.Rlimit
	if !countsLocked(release()) || unix.Setrlimit(unix.RLIMIT_MEMLOCK, &unix.Rlimit{Cur: unix.RLIM_INFINITY, Max: unix.RLIM_INFINITY}) == nil {
		return
	}
	if unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit) == nil {
		limit.Cur = limit.Max
		_ = unix.Setrlimit(unix.RLIMIT_MEMLOCK, &limit) // Refusal names the limit
	}
}

// Refusal returns the cause of an EPERM, which the library always puts down to locked memory. needs words the
// capabilities, which are also given as numbers. The error matches EPERM.
func Refusal(needs string, capabilities ...uint) error {
	const initial = 0xEFFFFFFD // PROC_USER_INIT_INO
	var namespace unix.Stat_t
	var sets [2]unix.CapUserData
	var limit unix.Rlimit
	_ = unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	_ = unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit)
	return process{
		release: release(), locked: limit.Cur, capabilities: uint64(sets[1].Effective)<<32 | uint64(sets[0].Effective),
		contained: unix.Stat("/proc/self/ns/user", &namespace) == nil && namespace.Ino != initial,
	}.refusal(needs, capabilities)
}

// A process is what decides whether the kernel loads BPF objects.
type process struct {
	release      string // of Linux
	locked       uint64 // RLIMIT_MEMLOCK
	capabilities uint64
	contained    bool // in a user namespace
}

func (p process) refusal(needs string, capabilities []uint) error {
	capable := true
	for _, c := range capabilities {
		capable = capable && p.capabilities&(1<<c|1<<unix.CAP_SYS_ADMIN) != 0
	}
	switch {
	case p.contained:
		return fmt.Errorf("a user namespace, such as that of an unprivileged container, may not load BPF programs: %w", unix.EPERM)
	case !capable:
		return fmt.Errorf("the agent needs %s: %w", needs, unix.EPERM)
	case countsLocked(p.release) && p.locked != unix.RLIM_INFINITY:
		return fmt.Errorf("before Linux 5.11, BPF needs more locked memory than the limit of %d KiB; raise LimitMEMLOCK or ulimit -l: %w", p.locked>>10, unix.EPERM)
	}
	return fmt.Errorf("a seccomp filter or a security module denies the system call bpf: %w", unix.EPERM)
}

func release() string {
	var name unix.Utsname
	_ = unix.Uname(&name)
	return unix.ByteSliceToString(name.Release[:])
}

// countsLocked reports whether that release of Linux counts BPF objects as locked memory, each map with its full size.
func countsLocked(release string) bool {
	var major, minor int
	_, _ = fmt.Sscanf(release, "%d.%d", &major, &minor)
	return major < 5 || major == 5 && minor < 11
}
