package random

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// departures are the ways in which an operator takes a server out.
var departures = []action{
	onServer("server-drain", 3, with("farm"), anyServer, drainServer),
	onServer("server-deadline", 4, with("farm"), anyServer, drainWithDeadline),
	relist("server-weight-0", 2, listed, weightless),
	relist("server-delete", 3, listed, deleted),
}

var serverFailures = []action{
	onServer("server-dies", 3, hasChecks, func(s *server) bool { return s.listens }, killServer),
	onServer("server-falls-silent", 3, hasChecks, func(s *server) bool { return s.silenced.IsZero() }, silenceServer),
	onServer("server-fails-check", 2, hasChecks, func(s *server) bool { return !s.failing() }, failCheck),
}

// serverActions come on top of the actions and stories, with random numbers of their own.
var serverActions = slices.Concat(departures, serverFailures, []action{
	onServer("server-recovers", 3, hasChecks, (*server).failing, recoverServer),
	onServer("server-undrain", 4, with("farm"), func(s *server) bool { return s.drained }, undrainServer),
	relist("server-weight-1", 3, weightless, listed),
	relist("server-retire", 2, weightless, deleted),
	relist("server-add", 5, deleted, listed),
	{"servers-fail-together", 4, false, hasChecks, failTogether},
	{"server-rollback", 4, false, func(r *run) bool { return r.farm.undo != nil }, rollBackFarm},
})

// unsettleFarm begins an episode, so that its faults or its story meet servers that are on their way out.
func (r *run) unsettleFarm(draw *rand.Rand) {
	if len(r.fitting(serverActions)) == 0 {
		return
	}
	r.actOnServer(draw, departures)
	if draw.IntN(2) == 0 { // a server is usually taken out in order to stop it
		r.actOnServer(draw, serverFailures)
	}
	for range 2 + draw.IntN(4) {
		if draw.IntN(3) == 0 {
			r.judge()
		}
		r.actOnServer(draw, serverActions)
	}
	r.judge()
}

func (r *run) actOnServer(draw *rand.Rand, table []action) {
	if table = r.fitting(table); len(table) > 0 {
		r.perform(draw, weighted(draw, table))
	}
}

func anyServer(*server) bool { return true }

// onServer returns an action on one of the servers that pass the test. It prefers the last one, because the ways of
// leaving go wrong where they meet.
func onServer(name string, weight int, fits func(*run) bool, test func(*server) bool, do func(*run, *server)) action {
	targets := func(r *run) []*server {
		return slices.DeleteFunc(slices.Clone(r.farm.servers[1:]), func(s *server) bool { return s.unsure || !test(s) })
	}
	return action{
		name: name, weight: weight,
		fits: func(r *run) bool { return fits(r) && len(targets(r)) > 0 },
		do: func(r *run) {
			if r.rand.IntN(3) == 0 || !slices.Contains(targets(r), r.farm.latest) {
				r.farm.latest = oneOf(r, targets(r)...)
			}
			do(r, r.farm.latest)
		},
	}
}

func failCheck(r *run, s *server) {
	r.note("%s fails its check", s.address)
	r.farm.tally["failure"]++
	s.failed = time.Now()
	s.suspected = sooner(s.suspected, s.failed)
	if time.Since(s.common.ended) < riseTime {
		s.unbroken = s.common.began
	}
	s.check.Close()
}

// failTogether makes all servers fail their check for a while, as a restart of their database does. The servers do not
// count as failing, because no client may notice.
func failTogether(r *run) {
	length := oneOf(r, time.Second, 1500*time.Millisecond, 2*time.Second, 4*time.Second, 8*time.Second, 30*time.Second)
	r.note("all servers fail their check for %s", length)
	r.farm.tally["common-failure"]++

	passing := slices.DeleteFunc(slices.Clone(r.farm.servers), (*server).failing)
	for _, s := range passing {
		if time.Since(s.common.ended) >= riseTime {
			s.common.began = time.Now()
		}
		s.check.Close()
	}
	r.sleep(length)
	for _, s := range passing {
		r.listen(s)
		s.common.ended = time.Now()
	}
}

func killServer(r *run, s *server) {
	if !s.failing() {
		failCheck(r, s)
	}
	r.note("%s closes all its ports", s.address)
	r.farm.tally["death"]++
	s.close()
}

func silenceServer(r *run, s *server) {
	r.note("%s loses its cable", s.address)
	r.farm.tally["silence"]++
	s.silenced = time.Now()
	s.unheard = sooner(s.unheard, s.silenced)
	r.network.Cable(s.program.Host, false)
	if !s.failing() {
		failCheck(r, s)
	}
}

func recoverServer(r *run, s *server) {
	r.note("%s works again", s.address)
	r.farm.tally["recovery"]++
	s.failed = time.Time{}
	r.listen(s)

	if !s.silenced.IsZero() {
		r.network.Cable(s.program.Host, true)
		s.silenced = time.Time{}
	}
}

// stored takes the exit status of a command about a server, and reports whether the model must follow it.
func (r *run) stored(kind string, s *server, status int) bool {
	r.exposeCalls() // the command may cancel a timer that has just run out
	switch status {
	case 0, 4:
		r.farm.tally[kind]++
		r.farm.lagging = r.farm.lagging || status == 4 || !r.intact()
		return true
	case 1:
		r.farm.tally["refused"]++
	case 2:
		r.fail("the command line is invalid")
	default:
		r.farm.tally["unknown-outcome"]++
		r.farm.undo = nil
		s.unsure = true
	}
	return false
}

func drainServer(r *run, s *server) {
	if r.stored("drain", s, r.try("destination", "drain", s.address)) {
		s.drained = s.keepsDrain()
	}
}

func drainWithDeadline(r *run, s *server) {
	length := oneOf(r, 0, 5*time.Second, 15*time.Second, 30*time.Second, time.Hour)
	began := time.Now()
	if !r.stored("deadline", s, r.try("destination", "drain", s.address, "--deadline", length.String())) {
		return
	}
	if s.drained = s.keepsDrain(); s.drained {
		s.deadline.start(began, length)
	}
	for _, at := range s.seats {
		if at.listing == deleted {
			at.delay.start(began, length)
		}
	}
}

func undrainServer(r *run, s *server) {
	if r.stored("undrain", s, r.try("destination", "undrain", s.address)) {
		s.drained, s.deadline = false, timer{}
	}
}

// relist returns an action that changes a server in the table, by a file or by a command for each service.
func relist(name string, weight int, from, to listing) action {
	seats := func(s *server) []*seat {
		return slices.DeleteFunc(slices.Clone(s.seats), func(at *seat) bool { return at.listing != from })
	}
	return onServer(name, weight, with("farm"), func(s *server) bool { return len(seats(s)) > 0 }, func(r *run, s *server) {
		if r.rand.IntN(2) == 0 {
			r.relistByFile(seats(s), to)
			return
		}
		for _, at := range seats(s) {
			r.relistByCommand(at, to)
		}
	})
}

func (r *run) relistByCommand(at *seat, to listing) {
	verb, flags := "set", []string{"--weight", fmt.Sprint(to.weight())}
	switch {
	case to == deleted:
		verb, flags = "delete", oneOf(r, nil, nil, nil, []string{"--now"})
	case at.listing == deleted:
		verb = "add"
	}
	args := append([]string{"destination", verb, r.farm.service(at.protocol), at.address}, flags...)
	route := "command"
	if slices.Contains(flags, "--now") {
		route = atOnce
	}
	r.revise(route, []*seat{at}, to, func() int { return r.try(args...) })
}

func (r *run) relistByFile(seats []*seat, to listing) {
	if d := r.newDraft(); d != nil {
		r.redraft(d, seats, to)
		r.revise("apply", seats, to, func() int { return r.apply(d) })
	}
}

func (r *run) redraft(d *draft, seats []*seat, to listing) {
	services := d.table["services"].([]any)
	for _, at := range seats {
		service := services[slices.IndexFunc(services, is(r.farm.service(at.protocol)))].(object)
		destinations := slices.DeleteFunc(service["destinations"].([]any), is(at.address))
		if to != deleted {
			destinations = append(destinations, r.destination(at.server, to))
		}
		service["destinations"] = destinations
	}
}

// rollBackFarm undoes the last change to the farm, and sometimes that rollback too.
func rollBackFarm(r *run) {
	f := &r.farm
	for range 1 + r.rand.IntN(2) {
		if f.undo != nil {
			r.revise("rollback", f.undo.seats, f.undo.to, func() int {
				return r.try("rollback", "--only", f.service("tcp"), "--only", f.service("udp"))
			})
		}
	}
}

// atOnce is the route of a deletion with --now.
const atOnce = "command-now"

// revise runs a command that gives some seats another listing. They must share their server and their present listing.
func (r *run) revise(route string, seats []*seat, to listing, command func() (status int)) {
	f := &r.farm
	r.note("to be %s: %v", to, seats)
	began := time.Now()
	if !r.stored(fmt.Sprint(to, "-by-", route), seats[0].server, command()) {
		return
	}
	f.undo = &revision{seats, seats[0].listing}
	for _, at := range seats {
		at.listing, at.delay = to, timer{}
		if to == deleted {
			at.delay = r.delayOf(at, began, route == atOnce)
		}
	}
}

// healFarm ends an episode. It lets the short timers run out, and then brings all servers back.
func (r *run) healFarm() {
	f := &r.farm
	if f.latest == nil {
		return
	}
	for slices.ContainsFunc(f.calls, func(c *call) bool { return f.seatOf(c).endsSoon() }) {
		r.judge()
	}
	r.note("== all servers return")
	r.edit("the table has all servers", func(d *draft) { r.redraft(d, f.seats, listed) })
	r.exposeCalls()
	for _, at := range f.seats {
		at.listing, at.delay = listed, timer{}
	}
	for _, s := range f.servers {
		r.bringBack(s)
	}
	f.latest = nil
	f.undo = nil
	r.judge()
}

func (r *run) bringBack(s *server) {
	if s.failing() {
		recoverServer(r, s)
	}
	if s.unsure {
		s.drained = strings.Contains(r.insist("destination", "drained"), s.address)
	}
	if s.drained {
		r.insist("destination", "undrain", s.address)
	}
	r.exposeCalls()
	s.drained, s.deadline = false, timer{}
	s.unsure = false
}
