package vip

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// A leftoverCase is an address on the host of a new process.
type leftoverCase struct {
	address   string
	permanent bool
	recorded  bool
	covered   bool          // the fence of the previous process has it
	listed    bool          // it is a VIP of the cluster
	age       time.Duration // of the process, when the address is judged
	rebuilt   bool          // the process has adopted the fence again just before that
	wasGone   bool          // a scan just before that has not found the address
}

// answers returns the words that apply to c:
//   - guessed: it stands in for the contents of a BPF fence that cannot be read;
//   - fenced: the fence covers it after a scan;
//   - stray: only a reliable fence lets the Keeper confirm a placement;
//   - awaited: release fails until it has expired;
//   - removed: release removes it.
func (c leftoverCase) answers(t *testing.T) string {
	h, dir, a := newHost(), t.TempDir(), address(c.address)
	h.links[host.GroupLink] = host.Link{Name: host.GroupLink, Index: 9}
	recorded, previous, r := map[Address]bool{}, fence.Slots{}, request{version: 1}
	if c.recorded {
		recorded[a] = true
	}
	if c.covered {
		previous[a.Addr()] = 0
	}
	if c.listed {
		r.all = addresses(vip4)
	}
	k, err := New(Config{Fence: true, DataDir: dir, Now: h.now})
	if err != nil {
		t.Fatal(err)
	}
	h.covered, k.guard.fence = previous, h
	k.guard.adopt(recorded)
	k.guard.place(newPlacement(r.all, r.version))
	if time.Sleep(c.age); c.rebuilt {
		k.guard.adopt(recorded)
	}
	scan := func() host.Snapshot {
		seen, _ := h.Read()
		k.plan = makePlan(seen, r.all, 0, policy{recorded: recorded, covered: k.guard.covered})
		k.held = map[netip.Addr]Address{}
		k.guard.cover(r, k.plan)
		return seen
	}
	if c.wasGone {
		scan()
	}
	if h.addresses[a] = time.Now().Add(addressLifetime); c.permanent {
		h.byHand(c.address)
	}
	var words []string
	say := func(word string, applies bool) {
		if applies {
			words = append(words, word)
		}
	}
	say("guessed", slices.Contains(expiringAddresses(scan()), a.Addr()))
	say("fenced", !h.open(a.Addr().String()))
	say("stray", k.mayHaveStrays())
	if err := writeRecord(dir, recorded); err != nil {
		t.Fatal(err)
	}
	h.covered = previous
	say("awaited", release(dir, backend{fence: h, network: h, routeWriter: &fakeRoutes{}}) != nil)
	say("removed", !h.has(c.address))
	return strings.Join(words, " ")
}

func TestRulesForLeftovers(t *testing.T) {
	const end = maxAddressLifetime + lifetimeMargin
	const subnet, anycast = "10.9.0.100/24@eth0", "10.9.0.100/32@" + host.GroupLink
	for name, tt := range map[string]struct {
		leftoverCase
		want string
	}{
		"in the record":            {leftoverCase{address: vip4, recorded: true, covered: true, listed: true}, "guessed fenced removed"},
		"only in the record":       {leftoverCase{address: vip4, recorded: true, age: end}, "guessed fenced removed"},
		"made permanent":           {leftoverCase{address: vip4, recorded: true, covered: true, permanent: true}, ""},
		"a permanent VIP":          {leftoverCase{address: vip4, covered: true, listed: true, permanent: true}, "fenced"},
		"unknown":                  {leftoverCase{address: vip4}, "guessed"},
		"covered":                  {leftoverCase{address: vip4, covered: true}, "guessed fenced awaited"},
		"listed":                   {leftoverCase{address: vip4, listed: true}, "guessed stray"},
		"covered and listed":       {leftoverCase{address: vip4, covered: true, listed: true}, "guessed fenced stray awaited"},
		"with a subnet":            {leftoverCase{address: subnet, covered: true}, "fenced awaited"},
		"listed, with a subnet":    {leftoverCase{address: subnet, listed: true}, "stray"},
		"anycast":                  {leftoverCase{address: anycast, covered: true}, "fenced awaited"},
		"listed, anycast":          {leftoverCase{address: anycast, listed: true}, "stray"},
		"covered, before the end":  {leftoverCase{address: vip4, covered: true, age: end - 1}, "guessed fenced awaited"},
		"covered, at the end":      {leftoverCase{address: vip4, covered: true, age: end}, "guessed awaited"},
		"listed, before the end":   {leftoverCase{address: vip4, listed: true, age: end - 1}, "guessed stray"},
		"listed, at the end":       {leftoverCase{address: vip4, listed: true, age: end}, "guessed"},
		"covered, after a rebuild": {leftoverCase{address: vip4, covered: true, age: end, rebuilt: true}, "guessed fenced awaited"},
		"listed, after a rebuild":  {leftoverCase{address: vip4, covered: true, listed: true, age: end, rebuilt: true}, "guessed fenced awaited"},
		"covered, and back":        {leftoverCase{address: vip4, covered: true, wasGone: true}, "guessed awaited"},
		"listed, and back":         {leftoverCase{address: vip4, listed: true, wasGone: true}, "guessed fenced stray"},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := tt.answers(t); got != tt.want {
				t.Errorf("%s: %q, want %q", name, got, tt.want)
			}
		})
	}
}
