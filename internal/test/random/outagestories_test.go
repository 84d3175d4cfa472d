package random

import (
	"context"
	"errors"
	"strings"
	"sync"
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
	r.awaitRules(time.Second, statesAreTrue, checkIsStrict, firstLineIsTrue)
	toggle(true)
}

type check = func(*run, *view) error

// awaitRules waits until one view keeps some rules, while a story breaks others.
func (r *run) awaitRules(pause time.Duration, checks ...check) {
	for began, views := r.watch.read(), 0; ; views++ {
		v := r.look((*host).verdict)
		var errs []error
		for _, check := range checks {
			errs = append(errs, check(r, v))
		}

		err := errors.Join(errs...)
		if err == nil {
			return
		}
		if views >= minViews && r.watch.read()-began > grace {
			r.fail("broken for %s: %v", grace, err)
		}
		r.sleep(pause)
	}
}

// unknownFaults keep the clients from port 80 in ways that no diagnosis knows. Each has a command, and one that undoes it.
var unknownFaults = [][2]string{
	{"ip rule add pref 7 ipproto tcp sport 80 blackhole", "ip rule del pref 7"},
	{"nft table ip odd { chain out { type filter hook postrouting priority 0; oif != lo tcp sport 80 drop; }; }", "nft delete table ip odd"},
	{"nft table ip odd { chain in { type filter hook prerouting priority -300; iif != lo tcp dport 80 tcp dport set 79; }; }", "nft delete table ip odd"},
	{"nft table ip odd { chain out { type filter hook output priority 0; oif != lo tcp sport 80 tcp ackseq set 1; }; }", "nft delete table ip odd"},
}

// crowd sends clients from several addresses to each VIP, until its result is called.
func (r *run) crowd() (disperse func()) {
	r.network.Crowd(r.client, "eth0", frontAddress(clientNumber)+"/23")
	ctx, stop := context.WithCancel(r.t.Context())
	var clients sync.WaitGroup
	for _, vip := range r.visited() {
		clients.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
				r.visit(vip)
			}
		})
	}

	return func() {
		stop()
		clients.Wait()
		r.network.Run(r.client, "nft", "delete table ip crowd")
	}
}

// unknownFault breaks all directors alike, and may move the VIPs meanwhile. The client's diary judges the history.
func unknownFault(r *run) {
	commands := unknownFaults[r.rand.IntN(len(unknownFaults))]
	run := func(command string, up bool) {
		r.note("on all directors: %s", command)
		words := strings.Fields(command)
		for _, h := range r.where((*host).director) {
			r.network.Run(h.ns, words[0], words[1:]...)
			h.programUp = up
			r.publish()
		}
	}

	// A port needs several clients before it can prove that it has lost them.
	defer r.crowd()()
	r.sleep(4 * time.Second)
	run(commands[0], false)
	r.awaitRules(time.Second, statesAreTrue, checkIsStrict, firstLineIsTrue)
	if h := r.owner; h != nil && r.rand.IntN(2) == 0 {
		r.sleep(2 * time.Second) // for the copies of the verdict
		restart(r, h)
		r.sleep(5 * time.Second)
		r.awaitRules(time.Second, statesAreTrue, checkIsStrict, firstLineIsTrue)
	}
	run(commands[1], true)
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
