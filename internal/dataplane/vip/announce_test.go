package vip

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/model/voice"
)

func TestAnnouncements(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		start := h.now() - time.Hour
		own(h, k, time.Hour, addresses(vip4)...)
		time.Sleep(30 * time.Second)
		var times []string
		for _, op := range h.take("build", "cover", "add", "renew", "permit") {
			at, err := time.ParseDuration(op[strings.LastIndex(op, " ")+1:])
			if err != nil {
				t.Fatal(err)
			}
			times = append(times, (at - start).String())
		}
		var want []string
		for _, at := range []string{"0s", "200ms", "400ms", "600ms", "800ms", "5.8s", "6s", "6.2s", "6.4s", "6.6s", "16.6s", "26.6s"} {
			want = append(want, at, at) // a request and a reply
		}
		if fmt.Sprint(times) != fmt.Sprint(want) {
			t.Errorf("announced at %v, want %v", times, want)
		}

		if !h.receiving {
			t.Error("an owner does not hear of others")
		}
		a, mac := netip.MustParseAddr("10.9.0.100"), net.HardwareAddr{2, 0, 0, 0, 0, 99}
		h.heard(2, a, mac)
		h.heard(2, netip.MustParseAddr("10.9.0.101"), mac) // not a VIP
		h.heard(2, a, h.links["eth0"].MAC)                 // an echo of this host's announcement
		h.heard(3, a, mac)                                 // on another link
		if got := h.take(); len(got) != 2 {
			t.Errorf("answer to a foreign announcement: %v", got)
		}
		for range 100 {
			h.heard(2, a, mac)
			time.Sleep(time.Millisecond)
		}
		if got := h.take(); len(got) > 2 {
			t.Errorf("100 foreign announcements in 0.1 s: %v", got)
		}
		if got := k.Status().ForeignAnnouncements; got != 101 {
			t.Errorf("%d foreign announcements, want 101", got)
		}
		k.Set(addresses(vip4), 0)
		h.take()
		h.heard(2, a, mac)
		time.Sleep(time.Second)
		if got := h.take(); len(got) != 0 || k.Status().ForeignAnnouncements != 101 || h.receiving {
			t.Errorf("a standby answers: %v; it hears: %t", got, h.receiving)
		}
	})
}

// TestAnnouncementsArePaced checks that hundreds of VIPs are announced in bursts, and that each has
// its first frame before any has its second.
func TestAnnouncementsArePaced(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		const count = 200
		var all []Address
		for i := range count {
			all = append(all, address(fmt.Sprintf("10.9.0.%d/32@eth0", 20+i)))
		}
		own(h, k, time.Hour, all...)
		time.Sleep(20 * time.Second)
		frames := map[string]int{}
		bursts := map[string]int{}
		most, total := 0, 0
		var start time.Duration
		for _, op := range h.take("build", "cover", "add", "renew", "permit") {
			word := strings.Fields(op) // announce ADDRESS at TIME
			frames[word[1]]++
			bursts[word[3]]++
			most, total = max(most, bursts[word[3]]), total+1
			at, err := time.ParseDuration(word[3])
			if err != nil {
				t.Fatal(err)
			}
			if total == 1 {
				start = at
			}
			if took := at - start; total == count && (len(frames) != count || took > count*burstPause/maxBurst) { // the first burst may be cut short
				t.Errorf("the first %d frames were about %d addresses and took %s", count, len(frames), took)
			}
		}
		if most != maxBurst || total != 2*11*count {
			t.Errorf("%d announcements, up to %d at once; want %d, %d", total, most, 2*11*count, maxBurst)
		}
		var times []time.Duration
		for at := range bursts {
			d, err := time.ParseDuration(at)
			if err != nil {
				t.Fatal(err)
			}
			times = append(times, d)
		}
		slices.Sort(times)
		for i := range times[1:] {
			if full := bursts[times[i].String()] == maxBurst; full && times[i+1]-times[i] < burstPause {
				t.Errorf("bursts at %s and %s", times[i], times[i+1])
			}
		}
	})
}

// TestAddressesBeforeAnnouncements checks that announcements do not delay the next batch of
// addresses.
func TestAddressesBeforeAnnouncements(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		var all []Address
		for i := range 3 * maxBatch {
			all = append(all, address(fmt.Sprintf("10.9.0.%d/32@eth0", 20+i)))
		}
		h.mu.Lock()
		h.delay["announce"] = time.Millisecond
		h.mu.Unlock()
		k.Set(all, 0)
		synctest.Wait()
		h.take()
		k.Set(all, h.now()+time.Hour)
		time.Sleep(time.Second)
		added, announced := 0, 0
		for _, op := range h.take("permit") {
			switch word, _, _ := strings.Cut(op, " "); {
			case word == "add":
				added++
			case added < len(all):
				announced++
			}
		}
		if added != len(all) || announced > 2 {
			t.Errorf("%d addresses were added, and %d announced before the last", added, announced)
		}
	})
}

// TestAnnouncementsWhileTheKernelWorks checks that announcements continue while a kernel request is
// in progress.
func TestAnnouncementsWhileTheKernelWorks(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		var all []Address
		for i := range 3 * maxBatch {
			all = append(all, address(fmt.Sprintf("10.9.0.%d/32@eth0", 20+i)))
		}
		const each = 100 * time.Microsecond // a batch takes 6.4 ms
		h.mu.Lock()
		h.delay["add"] = each
		h.mu.Unlock()
		k.Set(all, 0)
		synctest.Wait()
		h.take()
		k.Set(all, h.now()+time.Hour)
		time.Sleep((3*maxBatch - 1) * each)
		announced, added := 0, 0
		for _, op := range h.take() {
			switch word, _, _ := strings.Cut(op, " "); word {
			case "announce":
				announced++
			case "add":
				added++
			}
		}
		if announced != 2*maxBatch || added >= len(all) {
			t.Errorf("of the first %d addresses %d are announced before all %d are added", 2*maxBatch, announced, added)
		}
	})
}

func TestPeriodicAnnouncementsShareTheirTimes(t *testing.T) {
	var s schedule
	timing, last, times := Announce{}.withDefaults(), map[netip.Addr]time.Duration{}, map[time.Duration]bool{}
	for i := range 30 {
		s.restart(netip.AddrFrom16([16]byte{15: byte(i)}), time.Duration(i)*timing.Every/30)
	}
	for now := time.Duration(0); now < 5*timing.Every; now, _ = s.next() {
		f := s.due(now)
		if pause := now - last[f.a]; f.announcements >= 2*timing.Count && (pause > timing.Every || pause < timing.Every/2) {
			t.Errorf("%s is announced after %v", f.a, pause)
		}
		if last[f.a] = now; now >= 4*timing.Every {
			times[now] = true
		}
		s.frameSent(f, now, timing)
	}
	if len(times) == 0 || len(times) > 2 {
		t.Errorf("%d wake-ups in one period, want 1 or 2", len(times))
	}
}

// quarrel lets two owners of a hear each other's frames after delay. It returns how many each sends in the last minute.
func quarrel(a netip.Addr, answers int, delay time.Duration) (frames int) {
	var (
		owners   [2]schedule
		arrivals [2][]time.Duration
	)
	timing := Announce{}.withDefaults()
	owners[0].restart(a, 0)
	owners[1].restart(a, 70*time.Millisecond)
	for now := time.Duration(0); now < 65*time.Second; now += time.Millisecond {
		for i := range owners {
			s := &owners[i]
			for ; len(arrivals[i]) > 0 && arrivals[i][0] <= now; arrivals[i] = arrivals[i][1:] {
				s.answer(a, now, timing, answers)
			}
			for f := s.due(now); f != nil; f = s.due(now) {
				s.frameSent(f, now, timing)
				arrivals[1-i] = append(arrivals[1-i], now+delay)
				if now >= 5*time.Second {
					frames++
				}
			}
		}
	}
	return frames / 2
}

// Switches may shut a port that sends 15 ARP frames a second. The usual voice is that of 0.6.0.
func TestTwoFirmOwnersCalmDown(t *testing.T) {
	a := netip.MustParseAddr("10.9.0.100")
	for _, delay := range []time.Duration{time.Millisecond, 5 * time.Millisecond, 30 * time.Millisecond} {
		usual, firm := quarrel(a, voice.Usual.Answers(), delay), quarrel(a, voice.Firm.Answers(), delay)
		if oneAnnouncement := 2; firm > usual+oneAnnouncement || firm > 13*60 { // the minute cuts the series anywhere
			t.Errorf("with a delay of %v, each sends %d frames a minute, and %d with the usual voice", delay, firm, usual)
		}
	}
}

func TestAnswersReturnAfterAQuietSpell(t *testing.T) {
	var s schedule
	a, timing := netip.MustParseAddr("2001:db8::100"), Announce{}.withDefaults()
	now := time.Hour
	for _, c := range []struct {
		quiet time.Duration
		want  int
	}{{0, 5}, {timing.Every / 2, 0}, {2 * timing.Every, 4}} {
		now += c.quiet
		answered := 0
		for range 10 {
			s.answer(a, now, timing, voice.Firm.Answers())
			if f := s.due(now); f != nil && f.announcements == 0 {
				s.frameSent(f, now, timing)
				answered++
			}
		}
		if answered != c.want {
			t.Errorf("after %v of quiet, it answers %d times, want %d", c.quiet, answered, c.want)
		}
	}
}

func TestScheduleOfOne(t *testing.T) {
	timing := Announce{Count: 1, Interval: time.Second, Again: 2 * time.Second, Every: 3 * time.Second}
	for n, want := range map[int]time.Duration{1: 2 * time.Second, 2: 3 * time.Second, 3: 3 * time.Second} {
		if got := timing.after(n); got != want {
			t.Errorf("after %d: %v, want %v", n, got, want)
		}
	}
}

// TestPrompter uses the first series of announcements, in which an owner otherwise answers no other host.
func TestPrompter(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		own(h, k, time.Hour, addresses(vip4)...)
		expect := func(what string, frames int, do func()) {
			t.Helper()
			time.Sleep(20 * time.Millisecond)
			h.take()
			do()
			time.Sleep(time.Millisecond)
			if got := h.take(); len(got) != frames {
				t.Errorf("%s: %v, want %d frames", what, got, frames)
			}
		}
		rival := func() { h.heard(2, netip.MustParseAddr("10.9.0.100"), net.HardwareAddr{2, 0, 0, 0, 0, 99}) }
		expect("prompted", 2, k.prompter.Announce)
		expect("a rival that hears", 0, rival)
		k.prompter.AnswerAll(true)
		expect("a deaf rival", 2, rival)
		expect("a deaf rival again", 2, rival)
		k.prompter.AnswerAll(false)
		expect("it hears again", 0, rival)
		k.Set(addresses(vip4), 0)
		expect("a standby is prompted", 0, k.prompter.Announce)
	})
}

// TestVoices counts the frames for one IPv4 VIP, two for each announcement.
func TestVoices(t *testing.T) {
	for v, want := range map[voice.Voice]struct{ scheduled, prompted, answers int }{
		voice.Usual:   {22, 10, 2},
		voice.Firm:    {22, 10, 10},
		voice.Sparing: {2, 2, 0},
		voice.Silent:  {0, 0, 0},
	} {
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			expect := func(what string, frames int, within time.Duration) {
				t.Helper()
				time.Sleep(within)
				if got := h.take("build", "cover", "add", "renew", "permit"); len(got) != frames {
					t.Errorf("voice %d, %s: %v, want %d frames", v, what, got, frames)
				}
			}
			k.prompter.SetVoice(slot.Default+1, voice.Silent) // that of another slot does not count
			k.prompter.SetVoice(slot.Default, v)
			own(h, k, time.Hour, addresses(vip4)...)
			expect("scheduled", want.scheduled, 20*time.Second)
			k.prompter.Announce()
			expect("prompted", want.prompted, time.Second)
			for range 20 {
				h.heard(2, netip.MustParseAddr("10.9.0.100"), net.HardwareAddr{2, 0, 0, 0, 0, 99})
				time.Sleep(2 * time.Millisecond)
			}
			expect("answers", want.answers, 0)
			k.prompter.SetVoice(slot.Default, voice.Silent)
			k.prompter.AnswerAll(true)
			h.heard(2, netip.MustParseAddr("10.9.0.100"), net.HardwareAddr{2, 0, 0, 0, 0, 99})
			expect("the rest of a series", 0, 20*time.Second)
		})
	}
}

// TestReceiveErrorIsReported checks that the status of a standby has the error, and that the keeper
// retries several times a second.
func TestReceiveErrorIsReported(t *testing.T) {
	for _, tc := range []struct {
		what  string
		owner bool
	}{{"listen", true}, {"hear", true}, {"listen", false}} {
		what := tc.what
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			if tc.owner {
				own(h, k, time.Hour, addresses(vip4)...)
			} else {
				k.Set(addresses(vip4), 0)
			}
			h.mu.Lock()
			h.refuse[what] = errRefused
			h.mu.Unlock()
			time.Sleep(maxScanInterval + minScanInterval)
			synctest.Wait()
			if got := messages(k); got != "announcements: refused" {
				t.Errorf("%s: errors: %s", what, got)
			}
			h.mu.Lock()
			delete(h.refuse, what)
			h.mu.Unlock()
			time.Sleep(scanRetry + minScanInterval)
			synctest.Wait()
			if got := messages(k); got != "" {
				t.Errorf("%s: errors: %s", what, got)
			}
		})
	}
}
