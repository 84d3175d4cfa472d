package syncd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// FlushTime is how long the daemon of the previous role continues to run. The kernel of a former
// master holds back updates for up to 2 s, checks for them once a second, and discards the queue
// when the daemon stops (net/netfilter/ipvs/ip_vs_sync.c). The new master's backup daemon must
// receive them.
const FlushTime = 3 * time.Second

// BackupDelay is the delay before a former master starts its backup daemon. To start the daemon,
// the kernel holds the RTNL lock until a new thread runs (start_sync_thread), which would delay the
// removal of the VIPs. In that time the backup misses the messages that the new master has filled,
// of about 25 connections each. The master sends partly filled messages after 2 s.
const BackupDelay = 100 * time.Millisecond

// Kernel runs the sync daemons.
type Kernel interface {
	// Daemons returns the running daemons.
	Daemons(ctx context.Context) ([]ipvs.Daemon, error)
	// StartDaemon starts a daemon. The error matches os.ErrExist if a daemon of the same state
	// is running, whatever its settings.
	StartDaemon(ctx context.Context, d ipvs.Daemon) error
	// StopDaemon stops the daemon of a state. The error matches os.ErrNotExist if none is running.
	StopDaemon(ctx context.Context, state ipvs.DaemonState) error
}

// Interfaces provides the host settings that a Syncer needs.
type Interfaces interface {
	// Index returns the index of an interface. The error matches os.ErrNotExist if there is no
	// interface of that name.
	Index(name string) (int, error)
	// BackupOnly reports whether the kernel forwards no packets while a backup daemon runs (sysctl
	// net.ipv4.vs.backup_only).
	BackupOnly() bool
}

// Start describes a daemon that a Syncer started. The Syncer keeps a running daemon only if it
// matches its Start, because the kernel does not report two things: which settings were requested and
// which are defaults, and whether the daemon is still bound to the current interface. After the
// interface is deleted and recreated, the kernel lists the same daemon, but the daemon
// receives nothing.
type Start struct {
	Index    int         `json:"index"`    // of the interface
	Wanted   ipvs.Daemon `json:"wanted"`   // as requested
	Reported ipvs.Daemon `json:"reported"` // as listed by the kernel after the start
}

// Starts holds the started daemons by state. It is stored on disk, so that the next process can adopt
// the daemons.
type Starts map[ipvs.DaemonState]Start

// Status is the outcome of Reconcile.
type Status struct {
	Daemons []ipvs.Daemon // as last listed by the kernel, without the private one
	Private Private
	Started int       // daemons started
	Stopped int       // daemons stopped
	Again   time.Time // when to call Reconcile again even if nothing changes; zero = not needed
	Err     error     // why the daemons are not as wanted; nil if they are, or will be after the call at Again
}

// Syncer makes a kernel run the wanted sync daemons. One goroutine at a time may use it.
type Syncer struct {
	kernel     Kernel
	interfaces Interfaces
	starts     Starts
	save       func(Starts) error
	unsaved    bool                           // starts has changes that are not saved
	stopAt     map[ipvs.DaemonState]time.Time // when to stop the daemon of the previous role
	backupAt   time.Time                      // earliest start of the backup daemon; zero: at once
	last       []ipvs.Daemon                  // wanted in the last call
	private    bool                           // see WantPrivate
}

// New returns a Syncer. starts holds the daemons that this or an earlier process saved last, and
// belongs to the Syncer from then on. save stores them durably.
func New(kernel Kernel, interfaces Interfaces, starts Starts, save func(Starts) error) *Syncer {
	if starts == nil {
		starts = Starts{}
	}
	return &Syncer{kernel: kernel, interfaces: interfaces, starts: starts, save: save, stopAt: map[ipvs.DaemonState]time.Time{}}
}

// Reconcile makes the kernel run the daemons in want, as Want returns them, and no others. It starts
// a new daemon before it stops the old one. After a role change, a backup starts after
// BackupDelay, and the daemon of the previous role stops after FlushTime. If the kernel forwards no
// packets while a backup runs, no backup runs alongside a master, and a former backup stops at once. If
// the start fails, the other daemon is still stopped. Reconcile can be called at any time with any
// values.
func (s *Syncer) Reconcile(ctx context.Context, want []ipvs.Daemon) Status {
	var status Status
	if status.Err = s.list(ctx, &status); status.Err != nil {
		return status
	}
	if len(want) > 1 && s.interfaces.BackupOnly() {
		want = want[:1]
	}
	errs := []error{s.stopPrivate(ctx, want, &status)}
	for _, d := range want {
		if d.State == ipvs.Master || !s.mustWait(&status) {
			errs = append(errs, s.ensure(ctx, d, &status))
		}
	}
	for _, state := range []ipvs.DaemonState{ipvs.Backup, ipvs.Master} {
		if !has(status.Daemons, state) || has(want, state) {
			delete(s.stopAt, state)
			continue
		}
		if len(want) > 0 && !s.mayStop(state) {
			status.again(s.stopAt[state])
			continue
		}
		errs = append(errs, s.stop(ctx, state, &status))
	}
	status.Private.Err = s.startPrivate(ctx, want, &status)
	s.last = want
	if s.unsaved {
		if err := s.save(s.starts); err != nil {
			errs = append(errs, fmt.Errorf("record the sync daemons: %w", err))
		} else {
			s.unsaved = false
		}
	}
	status.Err = errors.Join(errs...)
	return status
}

// list reads the running daemons into status.
func (s *Syncer) list(ctx context.Context, status *Status) error {
	daemons, err := s.kernel.Daemons(ctx)
	if err != nil {
		return fmt.Errorf("list the sync daemons: %w", err)
	}
	status.Daemons, status.Private = daemons, Private{}
	if i := slices.IndexFunc(daemons, IsPrivate); i >= 0 {
		status.Daemons, status.Private.Daemon = slices.Concat(daemons[:i], daemons[i+1:]), daemons[i]
	}
	return nil
}

// find returns the daemon of a state in list.
func find(list []ipvs.Daemon, state ipvs.DaemonState) (ipvs.Daemon, bool) {
	for _, d := range list {
		if d.State == state {
			return d, true
		}
	}
	return ipvs.Daemon{}, false
}

func has(list []ipvs.Daemon, state ipvs.DaemonState) bool {
	_, ok := find(list, state)
	return ok
}

// again requests a call of Reconcile at the given time, or earlier if one has already been requested.
func (s *Status) again(at time.Time) {
	if s.Again.IsZero() || at.Before(s.Again) {
		s.Again = at
	}
}

// mustWait reports whether the wanted backup must not start yet.
func (s *Syncer) mustWait(status *Status) bool {
	if has(status.Daemons, ipvs.Backup) {
		return false
	}
	if has(s.last, ipvs.Master) && !has(s.last, ipvs.Backup) {
		s.backupAt = time.Now().Add(BackupDelay)
	}
	if !time.Now().Before(s.backupAt) {
		return false
	}
	status.again(s.backupAt)
	return true
}

// mayStop reports whether the daemon of a previous role may be stopped. A backup that another
// program started alongside the master belongs to no role and may be stopped at once.
func (s *Syncer) mayStop(state ipvs.DaemonState) bool {
	at := s.stopAt[state]
	if state == ipvs.Backup && (at.IsZero() && has(s.last, ipvs.Master) && !has(s.last, ipvs.Backup) || s.interfaces.BackupOnly()) {
		return true
	}
	if at.IsZero() {
		s.stopAt[state] = time.Now().Add(FlushTime)
	}
	return !time.Now().Before(s.stopAt[state])
}

// ensure makes the kernel run want.
func (s *Syncer) ensure(ctx context.Context, want ipvs.Daemon, status *Status) error {
	if want.Interface == "" {
		return fmt.Errorf("start the %s daemon: no sync interface is configured on this node", want.State)
	}
	want.Interface = host.Short(want.Interface)
	// Read the index before the start. If the interface is replaced in between, the daemon counts
	// as bound to the old interface, and the next call restarts it.
	index, err := s.interfaces.Index(want.Interface)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("start the %s daemon: there is no interface %s: %w", want.State, want.Interface, err)
	} else if err != nil {
		return fmt.Errorf("start the %s daemon: look up interface %s: %w", want.State, want.Interface, err)
	}
	if current, runs := find(status.Daemons, want.State); runs {
		if s.starts[want.State] == (Start{Index: index, Wanted: want, Reported: current}) && !s.mute(current) {
			return nil
		}
		if err := s.stop(ctx, want.State, status); err != nil {
			return err
		}
	}
	err = s.kernel.StartDaemon(ctx, want)
	if errors.Is(err, os.ErrExist) { // another program started a daemon since the list was read
		if err := s.stop(ctx, want.State, status); err != nil {
			return err
		}
		err = s.kernel.StartDaemon(ctx, want)
	}
	if err != nil {
		return fmt.Errorf("start the %s daemon on %s: %w", want.State, want.Interface, err)
	}
	status.Started++
	return s.confirm(ctx, want, index, status)
}

// mute reports whether a running daemon can no longer send. Only the real host can tell.
func (s *Syncer) mute(d ipvs.Daemon) bool {
	host, ok := s.interfaces.(Host)
	return ok && host.lostSource(d)
}

// confirm reads the started daemon back and stores it in starts.
func (s *Syncer) confirm(ctx context.Context, want ipvs.Daemon, index int, status *Status) error {
	if err := s.list(ctx, status); err != nil {
		return err
	}
	reported, runs := find(status.Daemons, want.State)
	if !runs {
		return fmt.Errorf("the %s daemon on %s was started but is not running", want.State, want.Interface)
	}
	if !hasSettings(reported, want) {
		return fmt.Errorf("the %s daemon is running with different settings than requested: it has %+v, want %+v", want.State, reported, want)
	}
	s.starts[want.State] = Start{Index: index, Wanted: want, Reported: reported}
	s.unsaved = true
	return nil
}

// stop stops the daemon with the given state (master or backup) and checks that it is gone.
func (s *Syncer) stop(ctx context.Context, state ipvs.DaemonState, status *Status) error {
	if err := s.kernel.StopDaemon(ctx, state); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("stop the %s daemon: %w", state, err)
	}
	if err := s.list(ctx, status); err != nil {
		return err
	}
	if has(status.Daemons, state) {
		return fmt.Errorf("the %s daemon was stopped but is still running", state)
	}
	status.Stopped++
	return nil
}

// hasSettings reports whether d has the settings in want. The kernel chooses the settings that are
// zero in want.
func hasSettings(d, want ipvs.Daemon) bool {
	return d.State == want.State && d.Interface == want.Interface && d.SyncID == want.SyncID &&
		(want.MaxLen == 0 || d.MaxLen == want.MaxLen) &&
		(!want.Group.IsValid() || d.Group == want.Group) &&
		(want.Port == 0 || d.Port == want.Port) &&
		(want.TTL == 0 || d.TTL == want.TTL)
}
