package pair

import (
	"fmt"
	"slices"
	"time"
)

// series is the number of announcements before the long pause.
const series = 5

// A keeper announces the VIP as package vip does. Its times grow with the lease, so that all profiles meet them.
type keeper struct {
	owns          bool
	at            time.Duration // of the next announcement
	sent, answers int
	heard         time.Duration // the other host's last announcement
}

func (k *keeper) restart(now time.Duration) { k.at, k.sent = now, 0 }

// A frame is an announcement on its way to the other host.
type frame struct {
	at time.Duration
	to *host
}

// clients are the neighbours of a world, with one cache for the VIP. The path link says whom they hear.
type clients struct {
	*world
	cache  *host
	frames []frame
	chat   time.Duration // when a kernel next answers a question for the VIP, or asks one from it

	// loser must announce nothing once it hears its peer, and may be nil.
	loser *host
	// owner must keep the cache, and may be nil. Its peer has taken it until due at the latest.
	owner     *host
	due       time.Duration
	announced int // by the owner's peer, and heard
}

func (c *clients) fail(format string, args ...any) {
	if c.err == nil {
		c.err = fmt.Errorf(format+" at %v", append(args, c.now)...)
	}
}

// follow passes on what a tick has decided.
func (c *clients) follow(h *host) {
	owns := h.Until() != 0
	if h.Announce() {
		h.keeper.restart(c.now)
	}
	if owns && !h.keeper.owns {
		h.keeper = keeper{at: c.now}
	}
	if h.keeper.owns && !owns {
		h.breaks++
	}
	h.keeper.owns = owns
}

func (c *clients) nextAnnouncement(h *host) time.Duration {
	if !h.keeper.owns || h.dead {
		return forever
	}
	return max(h.keeper.at, h.paused)
}

func (c *clients) next() time.Duration {
	next := min(c.nextAnnouncement(c.hosts[0]), c.nextAnnouncement(c.hosts[1]), c.chat, c.due)
	for _, f := range c.frames {
		next = min(next, f.at)
	}
	return next
}

// step does one thing that is due.
func (c *clients) step() {
	if i := slices.IndexFunc(c.frames, func(f frame) bool { return f.at <= c.now }); i >= 0 {
		to := c.frames[i].to
		c.frames = slices.Delete(c.frames, i, i+1)
		c.answer(to)
		return
	}
	for _, h := range c.hosts {
		if c.nextAnnouncement(h) <= c.now {
			c.announce(h)
			return
		}
	}
	if c.due <= c.now {
		c.due = forever
		c.fail("the owner has not won the clients back")
		return
	}
	// The owner does not see such a frame, so it must announce when its peer has stopped.
	c.chat = c.now + c.upTo(c.longest)
	if h := c.owner.peer; c.now < h.fence && h.out[link] == works && c.owner.out[link] == works {
		c.learn(h, 2*c.longest)
	}
}

func (c *clients) announce(h *host) {
	k, l := &h.keeper, c.longest
	speaks := h.Voice().Allows(k.sent) && c.now < h.fence && h.out[link] != broken
	switch k.sent++; {
	case k.sent == series:
		k.at = c.now + 17*l
	case k.sent < 2*series:
		k.at = c.now + 2*l/3
	default:
		k.at = c.now + 33*l
	}
	if !speaks {
		return
	}
	if h.peer == c.owner {
		c.announced++
	}
	if h == c.loser && h.wary && h.own.HearsPeer {
		c.fail("a director that is about to yield announces")
	}
	if h.out[link] == works {
		c.frames = append(c.frames, frame{c.travel(works), h.peer})
	}
	c.learn(h, c.delay)
}

// learn points the cache to h. Unless that is the owner, it must be corrected within patience.
func (c *clients) learn(h *host, patience time.Duration) {
	c.cache = h
	if h.peer == c.owner {
		c.due = min(c.due, c.now+patience)
	} else {
		c.due = forever
	}
}

// answer lets h hear the announcement of its peer.
func (c *clients) answer(h *host) {
	k := &h.keeper
	if !k.owns || h.dead || h.Voice().Restrained() {
		return
	}
	if h.PeerIsDeaf() {
		k.restart(c.now)
		return
	}
	if c.now-k.heard > 33*c.longest {
		k.answers = 0
	}
	k.heard = c.now
	switch {
	case k.sent >= series:
		k.restart(c.now)
	case k.answers < h.Voice().Answers():
		k.restart(c.now)
		k.answers++
	}
}
