package vip

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/model/voice"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// An announcement says where and for which slot an owner announces a VIP.
type announcement struct {
	host.Link
	slot slot.ID
}

// A rivalry has the announcements of a VIP by other hosts.
type rivalry struct {
	mac   net.HardwareAddr // in the last one
	count uint64
}

// planAnnouncements makes the schedule have exactly the VIPs that this host has and owns. New ones are due at now.
func (k *Keeper) planAnnouncements(now time.Duration) {
	for a := range k.schedule.frames {
		if _, held := k.held[a]; !held || !k.owns(a) {
			k.schedule.stop(a)
		}
	}
	for a := range k.held {
		if k.schedule.frames[a] == nil && k.owns(a) {
			k.schedule.restart(a, now)
		}
	}
}

// trackForeign selects the addresses whose announcements by other hosts count: the VIPs of an
// owner.
func (k *Keeper) trackForeign() {
	if err := k.announcer.Receive(k.owned != 0); err != nil {
		k.failures.set(fault.VIPAnnouncements, err)
	}
	k.planAnnouncements(k.now())
	var announced map[netip.Addr]announcement
	if k.owned != 0 {
		announced = make(map[netip.Addr]announcement, len(k.held))
		for a := range k.schedule.frames {
			announced[a] = announcement{k.host.Links[k.held[a].Interface], k.slotOf(a)}
		}
	}
	k.mu.Lock()
	k.announced = announced
	for a := range k.foreign {
		if _, ours := announced[a]; !ours { // its next owner may have been quicker than this call
			delete(k.foreign, a)
		}
	}
	k.mu.Unlock()
}

// announceRewired announces the VIPs again whose interface is wired differently than before.
func (k *Keeper) announceRewired(before host.Snapshot) {
	rewired := map[string]bool{}
	for a, on := range k.held {
		if !k.owns(a) {
			continue
		}
		name := on.Interface
		if _, known := rewired[name]; !known {
			l := k.host.Links[name]
			rewired[name] = l.Carrier && !slices.Equal(k.host.Wiring(l), before.Wiring(before.Links[name]))
			if rewired[name] {
				k.log.Info("the link of a VIP interface has changed; announcing its VIPs", "interface", name, "mac", l.MAC.String())
				k.trackForeign() // an echo from the new address is not foreign
			}
		}
		if rewired[name] {
			k.schedule.restart(a, k.now())
		}
	}
}

// defend repeats the announcement of each VIP that another host has announced, so that neighbours
// hear the owner last, and of all VIPs if the Prompter asks for it.
func (k *Keeper) defend() {
	if k.prompter.again.Swap(false) {
		for a := range k.held {
			if k.owns(a) {
				k.schedule.prompt(a, k.now())
			}
		}
	}
	k.mu.Lock()
	foreign := maps.Collect(maps.All(k.foreign))
	clear(k.foreign)
	k.mu.Unlock()
	now := k.now()
	for a, r := range foreign {
		if _, held := k.held[a]; !held || !k.owns(a) {
			continue
		}
		k.foreignCount += r.count
		k.lastForeign = Foreign{a, r.mac.String()}
		switch v := k.prompter.voice(k.slotOf(a)); {
		case v.Restrained():
			k.log.Warn("another host is announcing a VIP of this host, which may have to yield", "address", a, "mac", r.mac.String())
			continue
		case k.prompter.answerAll.Load():
			k.schedule.restart(a, now)
		default:
			k.schedule.answer(a, now, k.timing, v.Answers())
		}
		k.log.Warn("another host is announcing a VIP of this host; announcing it again", "address", a, "mac", r.mac.String())
	}
}

// announce sends the frames that are due, at most maxBurst. It returns early when done is closed,
// because adding the remaining addresses is more urgent. Packet sockets bypass nftables, so
// announce checks the end of the permit before each frame.
func (k *Keeper) announce(done <-chan struct{}) {
	now := k.now()
	if now < k.nextBurst {
		return
	}
	for range maxBurst {
		t := k.schedule.due(now)
		if t == nil {
			return
		}
		select {
		case <-done:
			return
		default:
		}
		if _, held := k.held[t.a]; !held || !k.owns(t.a) {
			k.schedule.stop(t.a)
			continue
		}
		k.nextBurst = max(k.nextBurst, now) + burstPause/maxBurst
		v := k.prompter.voice(k.slotOf(t.a))
		if l := k.host.Links[k.held[t.a].Interface]; l.Carrier && v.Allows(t.announcements) {
			// In a full queue each frame waits, and the renewal of the permit must not.
			if at := k.now(); at >= k.guard.permits[k.slotOf(t.a)].end || at >= now+burstPause {
				return
			}
			if wait := k.roomFor(t, v); wait > 0 {
				k.schedule.postpone(t, now, wait)
				continue
			}
			if err := k.announcer.Announce(l, t.a, t.framesSent > 0); err != nil {
				k.log.Debug("announce", "address", t.a, "interface", l.Name, "error", err)
			}
		}
		k.schedule.frameSent(t, now, k.timing)
	}
}

// A Prompter tells a Keeper when its neighbours may have learned another host's hardware address for the VIPs. It
// serves one Keeper; see Config. The zero value is ready. Its methods are safe for concurrent use, and do not block.
type Prompter struct {
	again, answerAll atomic.Bool
	voices           [slot.Count]atomic.Uint32
	wake             atomic.Pointer[notify.Ping] // nil: there is no Keeper yet
}

// Announce makes an owner announce all its VIPs again.
func (p *Prompter) Announce() {
	p.again.Store(true)
	if wake := p.wake.Load(); wake != nil {
		wake.Send()
	}
}

// AnswerAll sets whether an owner answers every announcement of its VIPs by another host, and not only the first of a
// series. That host must be deaf, or the two answer each other without end.
func (p *Prompter) AnswerAll(on bool) { p.answerAll.Store(on) }

// SetVoice sets how freely an owner announces the VIPs of a slot, from the next frame on. What it leaves out is not made
// up for without a call of Announce.
func (p *Prompter) SetVoice(id slot.ID, v voice.Voice) {
	if id < slot.Count {
		p.voices[id].Store(uint32(v))
	}
}

func (p *Prompter) voice(id slot.ID) voice.Voice { return voice.Voice(p.voices[id].Load()) }
