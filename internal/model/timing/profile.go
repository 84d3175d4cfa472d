// Package timing defines the election and lease timings, and the rules that they must satisfy.
//
// A timing that an operator can set also has a key in configs/keys.go.
package timing

import (
	"fmt"
	"time"
)

const (
	// Requests is how many requests a leader sends to each voter during one lease, unless all voters
	// answer. See Profile.CalmInterval.
	Requests = 6
	// Drift is the largest difference between the clock rates of two nodes, as one part in Drift.
	// It covers the inaccuracy of hardware clocks: see package boottime.
	Drift = 1000
	// Slew is the largest error of the wall clock, timers and kernel ticks while an NTP client
	// corrects them, as one part in Slew. It is the largest tick adjustment that adjtimex(2)
	// accepts; chronyd changes it by at most one part in 12 (maxslewrate in chrony.conf(5)).
	Slew = 10
)

// Outlast returns the length of a timer that does not end before d has passed.
func Outlast(d time.Duration) time.Duration { return d + d/Slew }

// FenceLateness is how long after the end of a lease the kernel may still let packets pass. Each
// lease ends this much before the voters' promises that it is based on. The fence compares a
// clock with the end of the lease for each packet. So the only late packets are those that the
// fence has just let pass. See package vip/fence for what happens when the wall clock is set back.
const FenceLateness = 2 * time.Millisecond

// Limits on Profile.Lease. See also FitsTick.
const (
	MinLease = 20 * time.Millisecond
	MaxLease = 10 * time.Second
)

// MinTicks is the shortest lease in kernel ticks. The fence may shut up to a tick early, and
// timers may be late by a tick.
const MinTicks = 6

// MaxCommit is the upper limit for Profile.Commit, unless Profile.Heartbeat is longer.
const MaxCommit = 10 * time.Second

// Profile is a set of timings. All members of a cluster use the same profile.
type Profile struct {
	// Lease is the length of a lease, from the request that a majority has granted. The leader
	// renews it up to Requests times in this period. 0 = no leases; successors wait for raft's
	// timers.
	Lease time.Duration `json:"lease"`
	// Heartbeat is raft's HeartbeatTimeout: how long a follower waits for its leader before it
	// stands for election.
	Heartbeat time.Duration `json:"heartbeat"`
	// Election is raft's ElectionTimeout.
	Election time.Duration `json:"election"`
	// LeaderLease is how long a leader stays leader without replies from a majority.
	LeaderLease time.Duration `json:"leader_lease"`
	// Stagger is the delay between successors: how long the second in line waits for the first. It
	// must be longer than an election takes.
	Stagger time.Duration `json:"stagger"`
	// Transport is the timeout for one raft message.
	Transport time.Duration `json:"transport"`
	// Commit is raft's CommitTimeout. An idle leader resends the commit index to its followers at
	// random intervals of one to two times Commit. Followers learn of each commit at once, so resending matters
	// only if that message is lost.
	Commit time.Duration `json:"commit"`
	// Stretch is the longest lease under strain. Up to Lease, it has no effect. Members may differ in it: the shortest counts.
	Stretch time.Duration `json:"-"`
}

const ms = time.Millisecond

// Interval returns the time between lease requests to a voter that is not answering.
func (p Profile) Interval() time.Duration { return p.Lease / Requests }

// CalmInterval returns the time between lease requests while all voters answer. A leader
// with leases of 200 to 600 ms then sends fewer requests, to save CPU time. With a shorter lease, a
// process pause of a few milliseconds matters. With a longer one, the answers would tell the leader too
// late how fit the other directors are.
func (p Profile) CalmInterval() time.Duration {
	interval := p.Interval()
	if p.Lease < 200*ms {
		return interval
	}
	return max(interval, min(2*interval, 100*ms))
}

// Patience returns how long a leader waits for the answer to a request of that length. The limit of ten leases
// bounds the number of unanswered requests.
func (p Profile) Patience(length time.Duration) time.Duration {
	if length == 0 { // a probe finds out how slow the voters are
		length = p.Stretch
	}
	return min(max(length, p.Lease), 10*p.Lease)
}

var profiles = map[string]Profile{
	"rack": {Lease: 30 * ms, Heartbeat: 250 * ms, Election: 250 * ms, LeaderLease: 100 * ms, Stagger: 20 * ms, Transport: 250 * ms, Commit: 200 * ms},
	"fast": {Lease: 100 * ms, Heartbeat: 250 * ms, Election: 250 * ms, LeaderLease: 100 * ms, Stagger: 50 * ms, Transport: 250 * ms, Commit: 200 * ms},
	"lan":  {Lease: 300 * ms, Heartbeat: 700 * ms, Election: 700 * ms, LeaderLease: 350 * ms, Stagger: 50 * ms, Transport: 700 * ms, Commit: 500 * ms, Stretch: 2500 * ms},
	"wan":  {Lease: 2000 * ms, Heartbeat: 5000 * ms, Election: 5000 * ms, LeaderLease: 2000 * ms, Stagger: 100 * ms, Transport: 5000 * ms, Commit: 2000 * ms, Stretch: 6000 * ms},
}

// Names lists the profiles, from the shortest lease to the longest.
var Names = []string{"rack", "fast", "lan", "wan"}

// ByName returns a profile: "rack" for idle directors on one switch, "fast" for directors on one
// switch with a spare CPU and a fast disk, "lan" for the normal case, which is also the default for
// "", or "wan" for stretched clusters and overloaded hosts.
func ByName(name string) (Profile, error) {
	if name == "" {
		name = "lan"
	}
	p, ok := profiles[name]
	if !ok {
		return Profile{}, fmt.Errorf("profile %q: must be rack, fast, lan or wan", name)
	}
	return p, nil
}

// value is one timing of a profile, by name.
type value struct {
	key string
	of  func(*Profile) *time.Duration
}

var values = []value{
	{"lease", func(p *Profile) *time.Duration { return &p.Lease }},
	{"heartbeat", func(p *Profile) *time.Duration { return &p.Heartbeat }},
	{"election", func(p *Profile) *time.Duration { return &p.Election }},
	{"leader_lease", func(p *Profile) *time.Duration { return &p.LeaderLease }},
	{"stagger", func(p *Profile) *time.Duration { return &p.Stagger }},
	{"transport", func(p *Profile) *time.Duration { return &p.Transport }},
	{"commit", func(p *Profile) *time.Duration { return &p.Commit }},
}

// With returns p with the nonzero values of o. Whoever chooses a lease expects failovers that fast, so it stretches
// only if o says so.
func (p Profile) With(o Profile) Profile {
	if o.Lease != 0 || o.Stretch != 0 {
		p.Stretch = o.Stretch
	}
	for _, v := range values {
		if d := *v.of(&o); d != 0 {
			*v.of(&p) = d
		}
	}
	return p
}

// Differs describes how o differs from p, for example "lease 100ms, not 300ms". It returns "" if
// they are equal.
func (p Profile) Differs(o Profile) string {
	var text string
	for _, v := range values {
		if here, there := *v.of(&p), *v.of(&o); here != there {
			if text != "" {
				text += ", "
			}
			text += fmt.Sprintf("%s %s, not %s", v.key, there, here)
		}
	}
	return text
}
