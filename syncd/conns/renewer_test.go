package conns

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A timedKernel has the entries of one persistent client, and their timers. TestKernelTemplates has the facts.
type timedKernel struct {
	template  *Connection
	entries   map[uint16]*Connection // by the client's port
	standby   *timedKernel           // gets the sync records
	silent    int                    // seconds until the template may be sent again
	reprieved bool
}

func newTimedKernel() *timedKernel { return &timedKernel{entries: map[uint16]*Connection{}} }

func (k *timedKernel) Each(_ context.Context, each func(*Connection) error) error {
	var all fixed
	if k.template != nil {
		all = append(all, *k.template)
	}
	for _, c := range k.entries {
		all = append(all, *c)
	}
	return all.Each(context.Background(), each)
}

func (*timedKernel) Ready(context.Context, int) error { return nil }
func (*timedKernel) Close() error                     { return nil }

func (k *timedKernel) Send(message []byte) error {
	s := snapshot{records: pad(bytes.Clone(message[messageHeader:]))}
	return s.each(func(_ int, r record) error { k.receive(decode(r)); return nil })
}

func (k *timedKernel) receive(c Connection) {
	c.Left = c.Timeout
	if c.Flags&Template != 0 {
		k.template = &c
		return
	}
	old := k.entries[c.Client.Port()]
	c.Local = old != nil && old.Local
	k.entries[c.Client.Port()] = &c
}

// packet gives a connection that timeout. A new one restarts the template with its own timeout, or makes one.
func (k *timedKernel) packet(port uint16, timeout, persistence uint32) {
	if k.entries[port] == nil {
		if k.template == nil {
			k.template = new(template(1, serverA))
			k.template.Timeout = persistence
		}
		k.template.Left = k.template.Timeout
		k.reprieved = k.reprieved || k.template.Timeout == reprieve
		c := tcp(1, serverA)
		c.Client = netip.AddrPortFrom(c.Client.Addr(), port)
		c.Local = true
		k.entries[port] = &c
	}
	c := k.entries[port]
	c.Timeout, c.Left = timeout, timeout
	if k.standby == nil {
		return
	}
	k.standby.receive(*c)
	if c.Local && k.silent <= 0 {
		k.standby.receive(*k.template)
		k.silent = refresh
	}
}

// tick lets a second pass.
func (k *timedKernel) tick() {
	k.silent--
	held := false
	for port, c := range k.entries {
		if c.Left--; c.Left == 0 {
			delete(k.entries, port)
		} else {
			held = held || c.Local
		}
	}
	switch {
	case k.template == nil:
	case k.template.Left > 1:
		k.template.Left--
	case !held:
		k.template = nil
	default:
		k.template.Timeout, k.template.Left = reprieve, reprieve
		k.reprieved = true
		if k.standby != nil {
			k.standby.receive(*k.template)
		}
	}
}

// A timedDirector is a timedKernel with a Renewer.
type timedDirector struct {
	*timedKernel
	renewer *Renewer
	next    int64 // the time of its next look
}

func newTimedDirector(table ipvs.Table) *timedDirector {
	k := newTimedKernel()
	sites := func() func(*Connection) Site {
		site := Elsewhere
		if k.standby != nil {
			site = Here
		}
		return func(*Connection) Site { return site }
	}
	return &timedDirector{timedKernel: k, renewer: &Renewer{
		Table: k, Services: func() ipvs.Table { return table }, Sites: sites,
		Backup: func(context.Context) (ipvs.Daemon, error) { return backup, nil },
		Open:   func(ipvs.Daemon) (Daemon, error) { return k, nil },
	}}
}

// compare is one round of the standby d.
func (d *timedDirector) compare(t *testing.T, owner *timedDirector, clock func() time.Duration) {
	var table Reader = owner
	if l := owner.renewer.ledger.Load(); l != nil {
		table = corrected{owner, l, clock}
	}
	told, own := &snapshot{}, &snapshot{}
	_ = table.Each(t.Context(), func(c *Connection) error { told.add(c); return nil })
	_ = d.Each(t.Context(), func(c *Connection) error { own.add(c); return nil })
	d.renewer.learn(teller{}, told, seconds(clock()), seconds(clock()))
	c := comparison{active: told, own: own, age: 1, interval: 2}
	_, err := c.run(func(r ...record) error {
		if r[0].template() {
			d.renewer.noteCopy(new(owners).of(d.renewer.Services()), r[0], seconds(clock()))
		}
		d.receive(decode(r[0]))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// After a takeover, the former owner's last list grows too old to show that the client has stayed away.
func TestOldListProlongsNoIdleTemplate(t *testing.T) {
	const start = 1000
	table := ipvs.TableOf(service("tcp://192.0.2.1:80", serverA, ipvs.DRoute, 15))
	former, heir := newTimedDirector(table), newTimedDirector(table)
	former.template = new(template(1, serverA))
	former.template.Timeout, former.template.Left = reprieve, reprieve
	now := int64(start)
	clock := func() time.Duration { return time.Duration(now) * time.Second }
	heir.compare(t, former, clock)
	heir.standby = former.timedKernel
	for ; heir.template != nil; now++ {
		if now >= heir.next {
			pause, _, err := heir.renewer.renew(t.Context(), clock)
			if err != nil {
				t.Fatal(err)
			}
			heir.next = now + seconds(pause)
		}
		heir.tick()
	}
	if lasted := now - start; lasted < reprieve || lasted > reprieve+rounding {
		t.Errorf("the template has lasted %d s, want %d", lasted, reprieve)
	}
}

// TestTemplatesLastAsOnOneDirector gives a client's sessions to a pair with moves and reboots, and to a single kernel.
func TestTemplatesLastAsOnOneDirector(t *testing.T) {
	seeds := []uint64{215} // a connection ends between the last comparison and a move
	for seed := range uint64(150) {
		seeds = append(seeds, seed)
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { playTemplate(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

func playTemplate(t *testing.T, random *rand.Rand) {
	const start, busy, established = 1000, 700, 900
	persistence := []uint32{5, 30, 50, 120, 300, 900}[random.IntN(6)]
	table := ipvs.TableOf(service("tcp://192.0.2.1:80", serverA, ipvs.DRoute, ipvs.Seconds(persistence)))
	single, owner, standby := newTimedKernel(), newTimedDirector(table), newTimedDirector(table)
	owner.standby = standby.timedKernel
	type session struct {
		from, to int64
		idle     bool
	}
	var sessions []session
	for range 1 + random.IntN(4) {
		from := start + random.Int64N(busy)
		sessions = append(sessions, session{from, from + []int64{0, 40, 400}[random.IntN(3)], random.IntN(2) == 0})
	}
	now := int64(start)
	clock := func() time.Duration { return time.Duration(now) * time.Second }
	var lastNew, lastEntry, booted, early, late int64
	for ; now < start+busy+established+2*reprieve; now++ {
		for _, k := range []*timedKernel{single, standby.timedKernel, owner.timedKernel} {
			k.tick()
		}
		// The kernel's own reprieves end anywhere in the minute after the last connection.
		inOtherPhase := owner.reprieved && now >= lastNew+int64(persistence)
		if single.template != nil && owner.template == nil && !inOtherPhase {
			early++
		}
		if len(single.entries) > 0 {
			lastEntry = now
			if owner.template == nil {
				t.Fatalf("at %d, the template has ended before its connections; timeout %d, %v", now, persistence, sessions)
			}
		}
		for i, s := range sessions {
			timeout := uint32(established)
			if now == s.to {
				timeout = []uint32{resetTimeout, 120}[i%2]
			}
			if now == s.from {
				lastNew = now
			}
			if now == s.from || now == s.to || now > s.from && now < s.to && !s.idle {
				single.packet(uint16(1+i), timeout, persistence)
				owner.packet(uint16(1+i), timeout, persistence)
			}
		}
		if owner.template != nil {
			late = max(late, now-max(lastNew+int64(persistence), lastEntry+reprieve))
		}
		switch draw := random.IntN(300); {
		case now < booted+3:
		case draw < 2:
			owner, standby = standby, owner
			owner.standby, standby.standby = standby.timedKernel, nil
			owner.next, standby.next = 0, 0
			booted = now
		case draw == 2:
			standby = newTimedDirector(table)
			owner.standby = standby.timedKernel
			booted = now
		}
		for _, d := range []*timedDirector{owner, standby} {
			if now >= d.next {
				pause, _, err := d.renewer.renew(t.Context(), clock)
				if err != nil {
					t.Fatal(err)
				}
				d.next = now + seconds(pause)
			}
		}
		if now%2 == 0 {
			standby.compare(t, owner, clock)
		}
	}
	if early > rounding || late > 3*refresh {
		t.Errorf("the template ended %d s early, %d s late; timeout %d, %v", early, late, persistence, sessions)
	}
	if _, settled, _ := owner.renewer.renew(t.Context(), clock); !settled {
		t.Error("the owner goes on looking at its table")
	}
}

// TestCopyEndsWithItsOriginal: a comparison must give a copy the whole timeout, and no list may follow before a takeover.
func TestCopyEndsWithItsOriginal(t *testing.T) {
	table := ipvs.TableOf(service("tcp://192.0.2.1:80", serverA, ipvs.DRoute, 300))
	d := newTimedDirector(table)
	f := &Follower{Open: d.renewer.Open, Renewer: d.renewer, Services: func() (_, _ ipvs.Table) { return table, table }}
	original := with(template(1, serverA), func(c *Connection) { c.Left = 5 })
	if err := f.Take(t.Context(), backup, snapshotOf(t, original).records); err != nil || d.template.Left != 300 {
		t.Fatalf("%+v, %v", d.template, err)
	}
	var taken time.Duration
	for _, l := range d.renewer.copied {
		taken = time.Duration(l.set-300) * time.Second
	}
	clock := func() time.Duration { return taken }
	inTransit := d.template
	d.template = nil
	_, _, _ = d.renewer.renew(t.Context(), clock)
	d.template = inTransit
	if _, _, err := d.renewer.renew(t.Context(), clock); err != nil || d.template.Left != 5 {
		t.Errorf("%+v, %v", d.template, err)
	}
}

// TestRenewerInDoubt: nothing but the end of its time takes a template from a client.
func TestRenewerInDoubt(t *testing.T) {
	var d *timedDirector
	var now int64
	begin := func(owner bool) {
		d = newTimedDirector(ipvs.TableOf(service("tcp://192.0.2.1:80", serverA, ipvs.DRoute, 300)))
		now = 1000
		if owner {
			d.standby = newTimedKernel()
		}
	}
	look := func(after int) (settled bool) {
		for range after {
			d.tick()
			now++
		}
		_, settled, _ = d.renewer.renew(t.Context(), func() time.Duration { return time.Duration(now) * time.Second })
		return settled
	}
	ending := snapshotOf(t, with(template(1, serverA), func(c *Connection) { c.Left = 5 }))

	begin(true)
	d.receive(template(1, serverA))
	d.renewer.learn(teller{}, ending, now, now)
	if look(0); d.template.Left != 300 {
		t.Errorf("another director's copy has cut the owner's template: %+v", d.template)
	}

	begin(false)
	d.packet(1, resetTimeout, 300)
	look(0)
	look(100)
	d.renewer.learn(teller{}, ending, now, now)
	if look(0); d.template.Left != 200 {
		t.Errorf("the template of a standby's own client was cut: %+v", d.template)
	}

	begin(true)
	d.receive(tcp(1, serverA))
	if look(0) {
		t.Error("a list that skips the template ends the renewals")
	}

	begin(false)
	d.receive(template(1, serverA))
	d.renewer.learn(teller{}, ending, now, now)
	look(0)
	d.standby = newTimedKernel()
	d.packet(1, 900, 300)
	working := d.renewer.Backup
	d.renewer.Backup = func(context.Context) (ipvs.Daemon, error) { return ipvs.Daemon{}, context.DeadlineExceeded }
	look(1)
	d.renewer.Backup = working
	if look(20); d.template.Timeout != 300 {
		t.Errorf("a client that has returned in time lacks its timeout: %+v", d.template)
	}
}
