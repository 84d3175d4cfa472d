package kernel

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Errors that an OpError may match, in addition to os.ErrExist, os.ErrNotExist,
// os.ErrPermission, ipvs.ErrInvalid and the kernel's errno. Errors that match one of the first
// three also match os.ErrNotExist.
var (
	ErrNoModule    = errors.New("no IPVS in this kernel")      // ip_vs is not loaded and cannot be loaded
	ErrNoScheduler = errors.New("no such scheduler or engine") // the module of a scheduler or persistence engine
	ErrNoService   = errors.New("no such virtual service")     // also for operations on its destinations
	ErrUnanswered  = errors.New("no answer, outcome unknown")  // the kernel may have executed the request
)

// loadIt separates a hint from the command that loads the missing module.
const loadIt = ": run "

// OpError is a failed request.
type OpError struct {
	Op     string // one of the Op constants
	Object string // the object of the request, see Request.Object; empty for all objects
	Hint   string // cause and remedy, or empty
	Remedy string // the command that Hint names, or empty
	Err    error  // a syscall.Errno if the kernel refused the request
	Kind   error  // one of the errors above, ipvs.ErrInvalid, or nil
}

// Error returns "operation object: hint: error". It omits the error if the hint ends with a
// command, because the error would seem to come from the command.
func (e *OpError) Error() string {
	parts := []string{strings.TrimSpace(e.Op + " " + e.Object)}
	if e.Hint != "" {
		parts = append(parts, e.Hint)
	}
	if e.Remedy == "" {
		parts = append(parts, e.Err.Error())
	}
	return strings.Join(parts, ": ")
}

// Unwrap returns Err and Kind.
func (e *OpError) Unwrap() []error {
	if e.Kind == nil {
		return []error{e.Err}
	}
	return []error{e.Err, e.Kind}
}

// Is makes ESRCH match os.ErrNotExist: the kernel returns it for a missing service or daemon.
func (e *OpError) Is(target error) bool {
	return target == os.ErrNotExist && errors.Is(e.Err, syscall.ESRCH)
}

// Refused returns the error for a request that the kernel answered with errno. It is exported
// for fakes of the kernel, so that their errors have the same text.
func (r Request) Refused(errno syscall.Errno) *OpError {
	e := &OpError{Op: r.Op, Object: r.Object(), Err: errno}
	e.Hint, e.Kind = r.explain(errno)
	_, e.Remedy, _ = strings.Cut(e.Hint, loadIt)
	return e
}

// explain returns the meaning of errno for r, according to net/netfilter/ipvs/ip_vs_ctl.c and
// ip_vs_sync.c.
func (r Request) explain(errno syscall.Errno) (hint string, kind error) {
	switch errno {
	case syscall.EPERM, syscall.EACCES:
		return "IPVS needs CAP_NET_ADMIN in the initial user namespace; root in the user namespace of a container is not enough", nil
	case syscall.ENOPROTOOPT:
		return "ip_vs is being unloaded", nil
	case syscall.EOPNOTSUPP:
		return "the IPVS of this kernel does not support the command", nil
	case syscall.ENOBUFS:
		return "answers were lost: read the table again", ErrUnanswered
	case syscall.EAFNOSUPPORT:
		return "IPv6 is disabled in this kernel", ipvs.ErrInvalid
	}
	switch r.Op {
	case OpStartDaemon, OpStopDaemon:
		return r.explainDaemon(errno)
	case OpDial:
		if errno == syscall.ENOENT {
			return "this kernel has no IPVS" + loadIt + "modprobe ip_vs", ErrNoModule
		}
		return "", nil
	}
	switch errno {
	case syscall.ESRCH:
		return "no such virtual service", ErrNoService
	case syscall.EEXIST:
		return "already exists", nil
	case syscall.ENOENT:
		if r.Service != nil {
			return r.explainScheduler(), ErrNoScheduler
		}
		return "no such destination", nil
	case syscall.ERANGE:
		return "the weight is negative, or the lower threshold is above the upper threshold", ipvs.ErrInvalid
	case syscall.EINVAL:
		return r.explainInvalid(), ipvs.ErrInvalid
	}
	return "", nil
}

func (r Request) explainScheduler() string {
	s := r.Service
	hint := fmt.Sprintf("the kernel has no scheduler %q", s.Scheduler)
	load := "modprobe ip_vs_" + s.Scheduler
	if engine := s.Persistence.Engine; engine != "" {
		hint += fmt.Sprintf(" or no persistence engine %q", engine)
		load += ", modprobe ip_vs_pe_" + engine
	}
	return hint + loadIt + load
}

func (r Request) explainInvalid() string {
	if d := r.Destination; d != nil {
		switch {
		case ipvs.FamilyOf(d.Addr.Addr()) != r.Key.Family && d.Forward != ipvs.Tunnel:
			return "only tunnel destinations may have a different address family than their service"
		case ipvs.FamilyOf(d.Addr.Addr()) != r.Key.Family:
			return "a destination must have the address family of its service while a sync daemon runs"
		case d.Tunnel.Type == ipvs.GUE && d.Tunnel.Port == 0:
			return "a gue tunnel needs a port"
		}
		return "the address is not a unicast address, or this kernel does not support a parameter"
	}
	if r.Op == OpSetTimeouts {
		return "a timeout is longer than this kernel allows"
	}
	return "the kernel does not accept one of the parameters"
}

func (r Request) explainDaemon(errno syscall.Errno) (hint string, kind error) {
	switch errno {
	case syscall.EEXIST:
		return "a daemon with this role is running; stop it to change its parameters", nil
	case syscall.ESRCH:
		return "not running", nil
	case syscall.ENODEV:
		return "no such interface", nil
	case syscall.ENETUNREACH:
		return "the interface is down or has no route for the multicast group", nil
	case syscall.EADDRNOTAVAIL:
		return "the interface has no usable source address yet; try again in a few seconds", nil
	case syscall.EINVAL:
		return "the group is not a multicast address, or a service has a destination with a different address family", ipvs.ErrInvalid
	}
	return "", nil
}
