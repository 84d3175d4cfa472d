package random

import (
	"os"
	"syscall"
	"time"
)

// onStandby returns an action on a director whose follower does not run, but could.
func onStandby(do func(*run, *host)) func(*run) {
	return on(func(h *host) bool { return h.director() && h.ns != "" && h.canFollow() && !h.follows() }, do)
}

func (r *run) killFollower(h *host) {
	if pid := followerIn(h.dir); pid != 0 {
		r.note("the follower on %s crashes", h)
		r.diaries[0].disturb()
		_ = syscall.Kill(pid, syscall.SIGKILL) // it may have been stopping
	}
}

// followerDies ends with the operator's repair, because the group may have nowhere to go.
func followerDies(r *run) {
	if !r.intact() {
		return
	}
	for _, h := range r.where((*host).director) {
		r.killFollower(h)
	}
	time.Sleep(2 * noticeFailing)
	for _, h := range r.where(func(h *host) bool { return r.has("init-script") && h.director() && !h.follows() }) {
		r.systemctl(h, "stop", followerUnit) // a unit that is still active would not start
	}
	r.try("hooks", "run", "--force")
}

func (r *run) breakFollower(h *host) {
	r.note("the follower on %s cannot start", h)
	h.broken = true
	r.write(h.file(brokenFile), "")
}

// failStart sends the VIPs to a director whose follower cannot start.
func (r *run) failStart(h *host) {
	r.breakFollower(h)
	r.try("transfer", h.name)
}

func (r *run) removeUnit(h *host) {
	r.note("the follower's unit on %s is removed", h)
	h.unitRemoved = true
	r.must(os.Remove(h.systemd().UnitFile(followerUnit)))
	r.systemctl(h, "daemon-reload")
}

func (r *run) stopChecker(h *host) {
	h.checkerStopped = true
	r.note("the checker on %s stops", h)
	_ = h.checker.Process.Signal(syscall.SIGTERM)
	r.await("the checker ends on "+h.name, 20*time.Millisecond, h.checker.Ended)
}

// startCopy does what a tool does after it has changed the follower's configuration.
func (r *run) startCopy(h *host) {
	h.extraCopy = true
	r.note("an operator starts the follower on %s", h)
	_ = h.systemd().Command("restart", followerUnit).Run() // a hook may cancel the job
}

// mendFollower removes the causes that keep a follower from starting.
func (r *run) mendFollower(h *host) {
	r.note("the follower on %s could start again", h)
	r.must(os.RemoveAll(h.file(brokenFile)))
	if h.unitRemoved && h.ns != "" {
		r.installUnit(h, followerUnit)
		r.systemctl(h, "daemon-reload")
	}
	if h.checkerStopped {
		h.checker = r.spawn(h, "checker")
	}
	h.broken, h.unitRemoved, h.checkerStopped = false, false, false
}

func (r *run) resetFailed(h *host) {
	r.note("systemctl reset-failed on %s", h)
	r.must(os.RemoveAll(h.file(failedFile)))
	r.systemctl(h, "reset-failed")
}

// doubtFailedStart is for a new agent, whose predecessor may have ended before it saw or stored the failure.
func (r *run) doubtFailedStart(h *host) {
	h.mayRecallStart = h.mayRecallStart || exists(h.file(failedFile))
	r.must(os.RemoveAll(h.file(failedFile)))
}

// forgetFailedStarts applies only the remedy that the manual gives for a standby.
func (r *run) forgetFailedStarts() {
	failed := r.where((*host).startFailed)
	for _, h := range failed {
		r.resetFailed(h)
	}
	if len(failed) > 0 && !systemdKeepsFailure(r) {
		r.insist("hooks", "run")
	}
}

// repairFollowers begins the repair of the followers. It ends with finish, when all agents run.
func (r *run) repairFollowers() (finish func()) {
	for _, h := range r.where(func(h *host) bool { return h.extraCopy }) {
		r.note("an operator stops the follower on %s", h)
		r.systemctl(h, "stop", followerUnit)
		h.extraCopy = false
	}
	troubled := r.where(func(h *host) bool { return h.director() && (!h.canFollow() || h.startFailed() || h.mayRecallStart) })
	for _, h := range troubled {
		// Without its checker, it may have failed to attach the VIPs, which its agent remembers.
		mayRememberAttach := h.checkerStopped && r.has("cloud") && h.mortal()
		r.mendFollower(h)
		if mayRememberAttach {
			r.stop(h, syscall.SIGTERM)
		}
	}
	return func() {
		for _, h := range troubled {
			r.resetFailed(h)
			h.mayRecallStart = false
		}
		if len(troubled) > 0 { // a hook that has failed is not repeated
			r.insist("hooks", "run")
		}
	}
}
