package random

import (
	"fmt"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// With the feature owner-only, the hooks start and stop a service, the follower, as in docs/follow.md. The program
// answers on the main VIP only while the follower runs.

const (
	lockFile   = "follower.lock"       // it holds a lock on this while it runs
	brokenFile = "follower.broken"     // it cannot start while this exists
	failedFile = "run/follower.failed" // its last start has failed

	// stopTime is how long the follower takes to stop. A new owner that does not wait starts its copy sooner.
	stopTime = time.Second
	// standbyWait is hooks.wait_for_standby.
	standbyWait = 3 * time.Second
)

func runFollower(dir string) error {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	file, err := os.OpenFile(filepath.Join(dir, lockFile), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := unix.FcntlFlock(file.Fd(), unix.F_SETLKW, &unix.Flock_t{Type: unix.F_WRLCK}); err != nil {
		return err
	}
	listener, err := net.Listen("tcp4", ":81") // that shows an agent that the unit needs its process
	if err != nil {
		return err
	}
	defer listener.Close()
	if err := notifyReady(); err != nil {
		return err
	}
	<-stop
	time.Sleep(stopTime)
	return nil
}

// followerIn returns the process id of the follower on the host with that directory, or 0.
func followerIn(dir string) int {
	file, err := os.Open(filepath.Join(dir, lockFile))
	if err != nil {
		return 0
	}
	defer file.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	if unix.FcntlFlock(file.Fd(), unix.F_GETLK, &lock) != nil || lock.Type == unix.F_UNLCK {
		return 0
	}
	return int(lock.Pid)
}

func (h *host) follows() bool     { return followerIn(h.dir) != 0 }
func (h *host) startFailed() bool { return h.ns != "" && exists(h.file(failedFile)) }
func (h *host) canFollow() bool   { return !h.broken && !h.unitRemoved && !h.checkerStopped }

func fitsOwnerOnly(r *run) bool {
	return r.has("hooks") && !r.short && !r.ipvs
}

func followVIP(r *run, h *host) {
	r.write(h.file(lockFile), "")
	hooks := h.section("hooks")
	hooks["active"] = []any{h.systemd().Systemctl("start", followerUnit), hooks["active"]}
	hooks["standby"] = []any{h.systemd().Systemctl("stop", followerUnit), hooks["standby"]}
	if r.has("wait-for-standby") {
		hooks["wait_for_standby"] = standbyWait.String()
	}
	entry := object{"exec": h.systemd().Systemctl("is-active", followerUnit)}
	switch {
	case r.has("follower-unit"):
		entry = r.unitEntry(followerUnit)
	case r.has("follower-process"):
		entry = object{"process": r.processName(h, followerUnit)}
	}
	entry["owner_only"] = true
	entry["groups"] = []string{defaultGroup}
	h.track(entry)
}

// unready returns the codes of the faults that keep a standby from being ready.
func (h *host) unready() (codes []string) {
	if h.unitRemoved {
		codes = append(codes, "unit-unloadable")
	}
	if h.checkerStopped {
		codes = append(codes, "no-checker")
	}
	if h.startFailed() {
		codes = append(codes, "start-failed")
	}
	return codes
}

// systemdKeepsFailure reports whether the follower's unit shows a failed start, so that its reset is a remedy.
func systemdKeepsFailure(r *run) bool { return r.has("follower-unit") && !r.has("auto-restart") }

func watchesFollower(r *run) bool { return r.has("follower-unit") || r.has("follower-process") }

// standbysReported requires that status names a standby that is not ready, or that runs a second copy.
func standbysReported(r *run, v *view) error {
	if !r.connected() {
		return nil
	}
	for _, h := range r.where(func(h *host) bool {
		return h.answers() && !h.frontLost && h.drained == no && !slices.Contains(v.owners, h)
	}) {
		for asked, verdict := range v.verdicts {
			if codes := h.unready(); len(codes) > 0 && (verdict.passes || !verdict.reports(h, codes...)) {
				return fmt.Errorf("%s is not ready (%v), but %s says: %s", h, codes, asked, verdict.text)
			}
			if h.extraCopy && h.follows() && watchesFollower(r) && !verdict.reports(h, "second-copy") {
				return fmt.Errorf("%s runs a second copy, but %s says: %s", h, asked, verdict.text)
			}
		}
	}
	return nil
}
