package random

import (
	"syscall"
	"time"
)

// These stories cause outages that are hard to record.

func (r *run) halt(h *host) {
	r.stop(h, syscall.SIGTERM)
	r.powerOff(h)
}

// loneReboot reboots half of a pair while the other is off, and restarts its agent before that returns.
func loneReboot(r *run) {
	h := r.target(anyHost)
	oneOf(r, r.halt, r.powerOff)(r.peer(h))
	r.judge()
	oneOf(r, r.halt, r.powerOff)(h)
	r.linger(4 * time.Second)
	r.start(h)
	r.judge()
	restart(r, h)
	r.judge()
}

// missEachOther lets each half of a pair serve while the other is off.
func missEachOther(r *run) {
	first := r.target(anyHost)
	r.powerOff(first)
	r.judge()
	r.halt(r.peer(first))
	r.linger(3 * time.Second)
	r.start(first)
	r.judge()
}

// flapPrograms lets the program fail everywhere, often enough for its check to be damped.
func flapPrograms(r *run) {
	for range 4 {
		hosts := r.where(hasProgram)
		programsDie(r)
		r.sleep(3 * time.Second)
		for _, h := range hosts {
			r.reviveProgram(h)
		}
		r.sleep(4 * time.Second)
	}
}

// stopGracefully lets the owner's program close its port long before it ends, as nginx does during a download.
func stopGracefully(r *run) {
	h := r.owner
	if h == nil {
		return
	}
	r.note("the program on %s closes its port", h)
	r.systemctl(h, "kill", "--signal=USR1", programUnit)
	h.programUp = false
	r.sleep(5 * time.Second)
	r.stopProgram(h)
	r.judge()
}

// movePort lets the program run on everywhere, but without a port for the VIPs, as after a reload with a wrong address.
func movePort(r *run) {
	toggle := func(listens bool) {
		for _, h := range r.where((*host).director) {
			r.note("the program on %s listens for the VIPs: %t", h, listens)
			r.systemctl(h, "kill", "--signal=USR2", programUnit)
			h.programUp = listens
		}
	}
	toggle(false)
	r.sleep(2 * r.hold)
	// A closed port is no fault, so the rules for status --check do not apply.
	r.await("no member calls a group served", time.Second, func() bool { return statesAreTrue(r, r.look((*host).verdict)) == nil })
	toggle(true)
}

// wakeWithoutProgram lets the program fail everywhere while the owner's agent hangs.
func wakeWithoutProgram(r *run) {
	if h := r.owner; h != nil {
		r.pause(h, true)
		programsDie(r)
		r.sleep(5 * time.Second)
		r.pause(h, false)
		r.sleep(2 * time.Second)
	}
}

// dropAfterOutage takes a member out of a cluster that has had an outage.
func dropAfterOutage(r *run) {
	programsDie(r)
	r.judge()
	r.heal()
	r.linger(20 * time.Second) // the others may or may not have copied its record
	if r.pair() {
		rejoin(r)
	} else {
		remove(r)
	}
}
