// Package bpfload prepares this process to load BPF maps and programs, and says why the kernel has refused them.
package bpfload

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// RaiseLimit raises the limit of locked memory as far as this process may, if the kernel counts BPF objects against it.
func RaiseLimit() {
	var limit unix.Rlimit
	if !countsLocked(host.Linux()) || unix.Setrlimit(unix.RLIMIT_MEMLOCK, &unix.Rlimit{Cur: unix.RLIM_INFINITY, Max: unix.RLIM_INFINITY}) == nil {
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
	var limit unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit)
	return process{host.Linux(), limit.Cur, host.OwnCapabilities(), host.Unprivileged()}.refusal(needs, capabilities)
}

// A process is what decides whether the kernel loads BPF objects.
type process struct {
	release      host.Release
	locked       uint64 // RLIMIT_MEMLOCK
	capabilities host.Capabilities
	contained    bool // in a user namespace
}

func (p process) refusal(needs string, capabilities []uint) error {
	capable := true
	for _, c := range capabilities {
		capable = capable && (p.capabilities.Has(c) || p.capabilities.Has(unix.CAP_SYS_ADMIN))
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

// countsLocked reports whether that release of Linux counts BPF objects as locked memory, each map with its full size.
func countsLocked(r host.Release) bool { return !r.AtLeast(5, 11) }
