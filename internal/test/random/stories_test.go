package random

import "time"

// stories begin on a healthy cluster. Each undoes what repair does not know of.
var stories = []action{
	{"rejoin", 6, false, (*run).pair, rejoin},
	{"replace", 3, false, (*run).pair, replace},
	{"wrong-secret", 2, false, (*run).pair, wrongSecret},
	{"recover-both", 1, false, (*run).pair, recoverBoth},
	{"late-firewall", 6, false, (*run).pair, lateFirewall},
	{"full-disk", 4, false, allUpgraded, fullDisk},
	{"read-only-boot", 3, false, func(r *run) bool { return r.pair() && allUpgraded(r) }, readOnlyBoot},
	{"clone", 3, false, nil, clone},
	{"lose-disk", 2, false, notPair, loseDisk},
	{"lose-majority", 1, false, notPair, loseMajority},
	{"rotate-secret", 1, false, func(r *run) bool { return r.size < 5 }, rotateSecret},
	{"remove", 3, false, notPair, remove},
	{"maintenance", 2, false, nil, maintenance},
	{"drain-voters", 4, false, func(r *run) bool { return r.size > 5 && !r.hasPrimaries() }, drainVoters},
	{"turn", 3, false, nil, takeTurn},
	{"unconfirmed", 1, false, nil, unconfirmed},
	{"restore", 1, false, nil, restore},
	{"foreign-holder", 3, false, nil, foreignHolder},
	{"owner-only-fault", 2, false, nil, ownerOnlyFault},
	{"route-conflict", 2, false, with("route"), routeConflict},
	{"cloud-denies", 4, false, func(r *run) bool { return r.has("cloud") && !r.hasPrimaries() }, cloudDenies},
	{"stale-primary", 8, false, (*run).hasPrimaries, stalePrimary},
	{"lone-check", 4, false, with("databases"), loneCheck},
	{"dissolve", 4, false, with("databases"), dissolve},
	{"rename", 4, false, hasTies, rename},
	{"unconfirmed-move", 4, false, hasTies, unconfirmedMove},
	{"lone-reboot", 4, false, (*run).pair, loneReboot},
	{"miss-each-other", 4, false, (*run).pair, missEachOther},
	{"flap-programs", 3, false, with("track"), flapPrograms},
	{"graceful-stop", 8, false, programIsService, stopGracefully},
	{"move-port", 4, false, programIsService, movePort},
	{"unknown-fault", 8, false, nil, unknownFault},
	{"lose-servers", 24, false, with("group-services"), loseServers},
	{"wake-without-program", 3, false, with("track"), wakeWithoutProgram},
	{"drop-after-outage", 3, false, with("track"), dropAfterOutage},
	{"weak-standbys", 14, false, freeWith("owner-only"), weakStandbys},
	{"second-copy", 4, false, freeWith("owner-only"), secondCopy},
	{"follower-crashes", 6, false, freeWith("owner-only"), followerCrashes},
	{"roll-agents", 3, false, movesFreely, rollAgents},
	{"roll-programs", 6, false, func(r *run) bool { return movesFreely(r) && programIsService(r) }, rollPrograms},
	{"transfer-without-pause", 8, false, movesFreely, transferWithoutPause},
	{"stop-after-boot", 8, false, movesFreely, stopAfterBoot},
	{"stop-together", 3, false, nil, stopTogether},
	{"blink", 6, false, fitsBlink, blink},
}

func notPair(r *run) bool { return !r.pair() }

func anyHost(*host) bool { return true }

// otherDirector returns a director that is not h.
func (r *run) otherDirector(h *host) *host {
	return r.pick(r.where(func(o *host) bool { return o.director() && o != h }))
}

// freezeTable stops the writes, and waits until every member has them all.
func (r *run) freezeTable() {
	r.frozen = true
	r.writer.use(nil)
	r.await("all members have the table", 300*time.Millisecond, func() bool { return noLostWrite(r, &view{}) == nil })
}
