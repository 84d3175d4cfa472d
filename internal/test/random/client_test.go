package random

import (
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

const (
	sampleInterval = 100 * time.Millisecond
	// beforeStall is how far back a stall spoils the samples, because an agent may still be dealing with what they show.
	beforeStall = 2 * time.Second
)

// A result is what the client got from a VIP. The history may say anything about those that are neither
// gotAnswer nor gotNothing.
type result string

const (
	gotAnswer  result = "served"
	gotNothing result = "dark"
	gotDoubt   result = "in doubt"
	gotStall   result = "stalled"
)

// A scene is a copy of the model, for the client's goroutine.
type scene struct {
	hosts   map[string]hostScene
	split   bool // each half of a pair may take the other for dead, and has no way to find out
	partial bool // a fault that leaves the client served may count as an outage
	// shaky means that service may pause too briefly for the client to see, and slowStart that it may do so in a planned move.
	shaky, slowStart bool
	// earlyCopies are the hosts whose follower may answer while their hook waits, because an operator has started it.
	earlyCopies []string
}

type hostScene struct {
	off, awake bool
	failing    bool // its program is down, it is not the primary, or the group has no real server
	foreign    bool // it is no member, or cannot record anything
	impaired   bool
	unplugged  bool
	// silenced means that the cable is in, so that only silence tells the host that it is cut off from the client.
	silenced bool
}

// A sample is one attempt of the client.
type sample struct {
	*scene
	at     time.Time
	result result
	by     string // the host that answered
	// upset means that service may have paused since the previous attempt.
	upset bool
}

// A diary has the samples of one group's client, oldest first.
type diary struct {
	group, vip string

	mu      sync.Mutex
	scene   *scene
	samples []sample
	// upset means that a fault has begun or ended since the last sample.
	upset bool

	owners     []string // at the last attempt
	ownedSince time.Time
}

// addDiaries chooses the groups whose history is compared. The default group is the first.
func (r *run) addDiaries() {
	r.diaries = []*diary{{group: defaultGroup, vip: mainVIP}}
	if !r.has("owners") {
		return
	}
	r.diaries = append(r.diaries, &diary{group: "b", vip: groupVIPs["b"]})
	// The wait for the hooks of a is an outage, although they start nothing that the client needs.
	if !r.has("wait-for-standby") {
		r.diaries = append(r.diaries, &diary{group: "a", vip: groupVIPs["a"]})
	}
}

// publish tells the clients' goroutines what the model says. Every note and every wait calls it.
func (r *run) publish() {
	r.publishOverlaps()
	for _, d := range r.diaries {
		d.show(r.sceneOf(d.group))
	}
}

func (r *run) sceneOf(group string) *scene {
	s := &scene{hosts: map[string]hostScene{}, split: r.contactLost() && (len(r.cuts) > 0 || r.deaf) || r.rivals}
	s.partial = r.unowned
	// In a cloud, a move is an outage until all addresses are attached, although some already answer.
	s.shaky = !r.connected() || r.unwell || r.has("cloud")
	s.slowStart = r.has("owner-only") && group == defaultGroup
	for _, h := range r.hosts {
		s.hosts[h.name] = hostScene{
			off: h.ns == "", awake: h.awake(), impaired: r.impaired(h),
			failing:   !h.programUp || !r.mayServe(h),
			unplugged: h.unplugged, silenced: h.frontLost && !h.unplugged,
			foreign: h.standing == stranger || h.standing == retired,
		}
		if h.extraCopy && group == defaultGroup {
			s.earlyCopies = append(s.earlyCopies, h.name)
		}
	}
	return s
}

func (d *diary) show(s *scene) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.upset = d.upset || d.scene != nil && !maps.Equal(d.scene.hosts, s.hosts)
	d.scene = s
}

// disturb notes a fault that the model lacks.
func (d *diary) disturb() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.upset = true
}

// startClient tries the VIP of a diary until the test ends.
func (r *run) startClient(d *diary) {
	probe := r.probes[d.vip]
	r.every(sampleInterval/2, func() {
		var name []byte
		if conn, err := lab.Dial(r.client, net.Dialer{Timeout: sampleInterval / 2, KeepAlive: -1}, d.vip+":80"); err == nil {
			_ = conn.SetDeadline(time.Now().Add(stallLength))
			name, _ = io.ReadAll(conn)
			conn.Close()
		}
		owners := []string{string(name)}
		if len(name) == 0 {
			owners = probe.Owners()
		}
		d.add(string(name), owners, r.watch.stopped())
		if len(name) > 0 {
			time.Sleep(sampleInterval / 2)
		}
	})
}

// add records an attempt. A slow machine or a stale ARP entry also fails a client, so it is dark only if none of the
// owners, which accept its packets, could serve it.
func (d *diary) add(by string, owners []string, stalled bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := sample{scene: d.scene, at: time.Now(), by: by, result: gotDoubt}
	moved := len(d.samples) > 0 && d.samples[len(d.samples)-1].by != by
	s.upset = d.upset || s.shaky || s.hosts[by].impaired || moved && s.slowStart
	d.upset = false

	// The manual counts a new owner's wait as an outage. No agent can know that the hook has nothing left to do.
	if !slices.Equal(owners, d.owners) {
		d.owners = owners
		d.ownedSince = s.at
	}
	hookMayWait := slices.Contains(s.earlyCopies, by) && s.at.Sub(d.ownedSince) < standbyWait

	late := len(d.samples) > 0 && s.at.Sub(d.samples[len(d.samples)-1].at) > sampleInterval+stallLength
	switch {
	case stalled || late:
		s.result = gotStall
		for i := len(d.samples) - 1; i >= 0 && d.samples[len(d.samples)-1].at.Sub(d.samples[i].at) < beforeStall; i-- {
			d.samples[i].result = gotStall
		}
	case !slices.ContainsFunc(owners, func(name string) bool { return !s.hosts[name].failing }):
		s.result = gotNothing
	case by != "" && !s.hosts[by].foreign && !s.partial && !hookMayWait:
		s.result = gotAnswer
	}
	if len(d.samples) > 0 || s.result == gotAnswer { // nothing before the first service is an outage
		d.samples = append(d.samples, s)
	}
}

// since returns the samples from a time on, and forgets the older ones.
func (d *diary) since(from time.Time) []sample {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.samples = between(d.samples, from, time.Time{})
	return slices.Clone(d.samples)
}

// between returns the samples from one time until before another. A zero end is no limit.
func between(samples []sample, from, to time.Time) []sample {
	index := func(t time.Time) int {
		i, _ := slices.BinarySearchFunc(samples, t, func(s sample, t time.Time) int { return s.at.Compare(t) })
		return i
	}
	if !to.IsZero() {
		samples = samples[:index(to)]
	}
	return samples[index(from):]
}

// A stretch is one or more samples in a row.
type stretch []sample

func (s stretch) start() time.Time      { return s[0].at }
func (s stretch) end() time.Time        { return s[len(s)-1].at }
func (s stretch) length() time.Duration { return s.end().Sub(s.start()) }

func (s stretch) String() string {
	return fmt.Sprintf("%s to %s (%s)", stamp(s.start()), stamp(s.end()), s.length().Round(time.Millisecond))
}

func stamp(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.Local().Format(clock)
}

// stretches returns the longest stretches whose samples all pass the test.
func stretches(samples []sample, test func(sample) bool) (list []stretch) {
	for i := 0; i < len(samples); i++ {
		first := i
		for i < len(samples) && test(samples[i]) {
			i++
		}
		if i > first {
			list = append(list, samples[first:i])
		}
	}
	return list
}

func (s sample) dark() bool { return s.result == gotNothing }

// describe returns a line for each change of the result.
func describe(samples []sample) string {
	var text strings.Builder
	for len(samples) > 0 {
		first := samples[0]
		same := stretches(samples, func(s sample) bool { return s.result == first.result && s.by == first.by })[0]
		fmt.Fprintln(&text, same, first.result, first.by)
		samples = samples[len(same):]
	}
	return text.String()
}

// TestEarlyCopy lets d2 and then d1 answer the client, each for longer than a hook waits.
func TestEarlyCopy(t *testing.T) {
	for name, c := range map[string]struct {
		group          string
		copyOnNewOwner bool
		doubted        time.Duration
	}{
		"on the new owner":    {defaultGroup, true, standbyWait},
		"on the former owner": {defaultGroup, false, 0},
		"in another group":    {"b", true, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			d1, d2 := &host{name: "d1"}, &host{name: "d2"}
			d1.programUp, d2.programUp = true, true
			r := &run{features: []feature{{name: "owner-only"}}, hosts: []*host{d1, d2}}
			d := &diary{}
			serve := func(h *host) {
				d.show(r.sceneOf(c.group))
				for range 2 * standbyWait / sampleInterval {
					d.add(h.name, []string{h.name}, false)
					time.Sleep(sampleInterval)
				}
			}

			serve(d2)
			d1.extraCopy, d2.extraCopy = c.copyOnNewOwner, !c.copyOnNewOwner
			serve(d2)
			serve(d1)

			doubts := slices.DeleteFunc(d.samples, func(s sample) bool { return s.result == gotAnswer })
			if got := time.Duration(len(doubts)) * sampleInterval; got != c.doubted {
				t.Errorf("a copy %s: the history may deny %s of service, want %s", name, got, c.doubted)
			}
		})
	}
}
