package memkernel

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"syscall"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// Kernel is a fake IPVS. It is safe for concurrent use.
type Kernel struct {
	*state
	byHand bool
}

// state is shared by all views of a kernel.
type state struct {
	mu         sync.Mutex
	services   map[ipvs.ServiceKey]*service
	daemons    map[ipvs.DaemonState]ipvs.Daemon
	timeouts   ipvs.Timeouts
	schedulers map[string]bool
	noEngine   bool
	noTunnels  bool
	interfaces map[string]Interface // nil: every name exists
	refuse     func(op, object string) error
}

// Interface holds the properties of a network interface that matter to sync daemons.
type Interface struct {
	Name string
	MTU  int // bytes; 0 = 1500
	Down bool
}

// Option configures a Kernel.
type Option func(*state)

// WithoutScheduler removes a scheduler, as if its module were not installed.
func WithoutScheduler(name string) Option {
	return func(s *state) { delete(s.schedulers, name) }
}

// WithoutEngine removes the persistence engine sip.
func WithoutEngine() Option {
	return func(s *state) { s.noEngine = true }
}

// WithoutTunnelOptions makes the kernel ignore the type and options of tunnels, like Linux before
// 5.2.
func WithoutTunnelOptions() Option {
	return func(s *state) { s.noTunnels = true }
}

// WithInterfaces sets the network interfaces. By default, an interface with any name exists, is
// up and has an MTU of 1500 bytes.
func WithInterfaces(interfaces ...Interface) Option {
	return func(s *state) { s.setInterfaces(interfaces) }
}

// New returns a kernel with an empty table, all schedulers and no daemons.
func New(opts ...Option) *Kernel {
	s := &state{
		services:   map[ipvs.ServiceKey]*service{},
		daemons:    map[ipvs.DaemonState]ipvs.Daemon{},
		timeouts:   ipvs.Timeouts{TCP: 900, TCPFin: 120, UDP: 300},
		schedulers: map[string]bool{"none": true},
	}
	for _, name := range ipvs.Schedulers() {
		s.schedulers[name] = true
	}
	for _, opt := range opts {
		opt(s)
	}
	return &Kernel{state: s}
}

// ByHand returns a view of the same kernel for edits by other programs. The function given to
// Refuse is not called for them.
func (k *Kernel) ByHand() *Kernel { return &Kernel{state: k.state, byHand: true} }

// Refuse sets a function that can refuse requests. It is called before each request, with its
// kernel.Op constant and Request.Object. If fn returns an error, the request fails and changes
// nothing. A syscall.Errno is converted to the kernel's error for that request. fn may be called
// concurrently and may use ByHand. A nil fn refuses nothing.
func (k *Kernel) Refuse(fn func(op, object string) error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.refuse = fn
}

// SetInterfaces replaces the interfaces. As in Linux, running daemons do not change.
func (k *Kernel) SetInterfaces(interfaces ...Interface) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.setInterfaces(interfaces)
}

func (s *state) setInterfaces(interfaces []Interface) {
	s.interfaces = make(map[string]Interface, len(interfaces))
	for _, i := range interfaces {
		s.interfaces[i.Name] = i
	}
}

// Supports reports whether the kernel has a scheduler and a persistence engine, either of which may be empty. The function
// given to Refuse is not called for it.
func (k *Kernel) Supports(ctx context.Context, scheduler, engine string) (bool, error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	return k.supports(cmp.Or(scheduler, "none"), engine), nil
}

func (s *state) supports(scheduler, engine string) bool {
	return s.schedulers[scheduler] && (engine == "" || engine == "sip" && !s.noEngine)
}

// InstallScheduler undoes WithoutScheduler.
func (k *Kernel) InstallScheduler(name string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.schedulers[name] = true
}

// Close does nothing.
func (k *Kernel) Close() error { return nil }

// do calls carry with the state locked, unless the request is refused.
func (k *Kernel) do(ctx context.Context, r kernel.Request, carry func(r kernel.Request) syscall.Errno) error {
	if err := ctx.Err(); err != nil {
		return &kernel.OpError{Op: r.Op, Object: r.Object(), Err: err}
	}
	if err := r.Check(); err != nil {
		return err
	}
	if err := k.refusal(r); err != nil {
		var errno syscall.Errno
		if errors.As(err, &errno) {
			return r.Refused(errno)
		}
		return &kernel.OpError{Op: r.Op, Object: r.Object(), Err: err}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if errno := carry(r); errno != 0 {
		return r.Refused(errno)
	}
	return nil
}

func (k *Kernel) refusal(r kernel.Request) error {
	k.mu.Lock()
	refuse := k.refuse
	k.mu.Unlock()
	if refuse == nil || k.byHand {
		return nil
	}
	return refuse(r.Op, r.Object())
}
