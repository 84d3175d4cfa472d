package natsync

import (
	"bytes"
	"context"
	"io"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var (
	vip, groupVIP = netip.MustParseAddr("10.9.0.100"), netip.MustParseAddr("10.9.0.101")
	server        = netip.MustParseAddrPort("10.9.0.21:80")
	slots         = slot.NewMap([slot.Count]string{group: "web"}, map[netip.Addr]slot.ID{groupVIP: group}, nil, 0)
	ordinary      = slot.Of(slot.Default)
)

const group slot.ID = 1

// tableWith returns a table with a port list at each address, of which these have source NAT.
func tableWith(t testing.TB, snat ...netip.Addr) ipvs.Table {
	var services []ipvs.Service
	for _, a := range []netip.Addr{vip, groupVIP} {
		key, err := ipvs.ParseServiceKey("tcp+udp://" + a.String() + ":80")
		must(t, err)
		services = append(services, ipvs.Service{Key: key, SNAT: ipvs.SNAT{Auto: slices.Contains(snat, a)}})
	}
	return ipvs.TableOf(services...)
}

// tcp returns an established connection from a client's port, which has got that port of the VIP.
func tcp(client, port int) conntrack.Translation {
	return conntrack.Translation{
		Protocol: unix.IPPROTO_TCP, State: 3, Assured: true, Timeout: 9000, Server: server,
		Client:  netip.AddrPortFrom(netip.MustParseAddr("10.9.0.51"), uint16(client)),
		Service: netip.AddrPortFrom(vip, 80), Source: netip.AddrPortFrom(vip, uint16(port)),
	}
}

func udp(client, port int) conntrack.Translation {
	t := tcp(client, port)
	t.Protocol, t.State, t.Assured, t.Timeout = unix.IPPROTO_UDP, 0, false, 300
	return t
}

func closed(t conntrack.Translation) conntrack.Translation { t.State, t.Timeout = 7, 120; return t }

func grouped(t conntrack.Translation) conntrack.Translation {
	t.Service, t.Source = netip.AddrPortFrom(groupVIP, 80), netip.AddrPortFrom(groupVIP, t.Source.Port())
	return t
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func await(t testing.TB, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out: %s", what)
		}
	}
}

// A director is a Keeper with a network namespace.
type director struct {
	*Keeper
	t       testing.TB
	packets *conntrack.Table // changes the kernel as traffic would
	table   ipvs.Table
	skipped *atomic.Int64 // time, for all directors
	stop    func()

	leases  atomic.Uint64
	deaf    atomic.Bool  // the stream does not reach it
	limit   atomic.Int64 // of its table; 0 = the kernel's
	hurried atomic.Int64
	floods  atomic.Int64
	opens   atomic.Int64
	passes  atomic.Int64
	used    atomic.Bool // its entries seem to have carried packets
}

// limited is a kernel with the limit of a director, because all namespaces share nf_conntrack_max.
type limited struct {
	*conntrack.Table
	limit, passes *atomic.Int64
	used          *atomic.Bool
}

func (l limited) Each(each func(conntrack.Translation) error) error {
	l.passes.Add(1)
	return l.Table.Each(func(t conntrack.Translation) error { t.Used = l.used.Load(); return each(t) })
}

func (l limited) Count() (entries, limit int, err error) {
	if entries, limit, err = l.Table.Count(); l.limit.Load() != 0 {
		limit = int(l.limit.Load())
	}
	return entries, limit, err
}

func (l limited) Apply(changes []conntrack.Change) {
	if l.limit.Load() == 0 {
		l.Table.Apply(changes)
		return
	}
	for i, c := range changes {
		if entries, limit, _ := l.Count(); entries >= limit && c.Action != conntrack.Remove && c.Action != conntrack.Evict {
			changes[i].Err = conntrack.ErrFull
		} else {
			l.Table.Apply(changes[i : i+1])
		}
	}
}

// newLab returns three running directors. The first has the lease of the default group, and the second the other one.
func newLab(t testing.TB) (d1, d2, d3 *director) {
	testenv.Need(t, testenv.Netns)
	all, skipped := []*director{{}, {}, {}}, &atomic.Int64{}
	for i, d := range all {
		testenv.Isolate(t)
		ns, err := netns.Get()
		must(t, err)
		d.t, d.skipped, d.table = t, skipped, tableWith(t, vip, groupVIP)
		d.packets, err = conntrack.Open(int(ns))
		must(t, err)
		t.Cleanup(func() { d.packets.Close(); ns.Close() })
		d.Keeper = New(Config{
			Open: func() (Kernel, error) {
				d.opens.Add(1)
				table, err := conntrack.Open(int(ns))
				return limited{table, &d.limit, &d.passes, &d.used}, err
			},
			Local: func() (map[netip.Addr]bool, error) {
				return map[netip.Addr]bool{netip.AddrFrom4([4]byte{10, 9, 0, byte(11 + i)}): true}, nil
			},
			Holds: func(id slot.ID) bool { return slot.Set(d.leases.Load()).Has(id) },
			Send: func(records []byte) {
				for _, other := range all {
					if other != d && !other.deaf.Load() {
						other.Take(records)
					}
				}
			},
			Gap: func() {}, Flood: func() { d.floods.Add(1) }, Hurry: func() { d.hurried.Add(1) },
		})
		d.gather = time.Hour // a drain must end it
		d.now = func() time.Duration { return boottime.Now() + time.Duration(skipped.Load()) }
	}
	all[0].hold(ordinary)
	all[1].hold(slot.Of(group))
	all[2].hold(0)
	for _, d := range all {
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		running.Go(func() { _ = d.Run(ctx) })
		d.stop = func() { cancel(); running.Wait() }
		t.Cleanup(d.stop)
		await(t, "the first pass", func() bool { return d.Status() != nil })
	}
	all[0].skip(moveTime)
	return all[0], all[1], all[2]
}

func (d *director) skip(by time.Duration) { d.skipped.Add(int64(by)) }

func (d *director) hold(ids slot.Set) {
	d.leases.Store(uint64(ids))
	d.Set(d.table, slots, ids)
}

// drain waits until the other directors have all changes.
func (d *director) drain() {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(d.t.Context(), time.Minute)
	defer cancel()
	if !d.Drain(ctx) {
		d.t.Fatal("the events were not drained")
	}
}

func (d *director) open(list ...conntrack.Translation) {
	d.t.Helper()
	for _, t := range list {
		must(d.t, d.packets.Put(t, true))
	}
	d.drain()
}

func (d *director) end(t conntrack.Translation) {
	d.t.Helper()
	must(d.t, d.packets.Remove(t))
	d.drain()
}

// compare compares these slots with owner, and calls meanwhile when that has written its list.
func (d *director) compare(owner *director, ids slot.Set, meanwhile ...func()) error {
	return d.Compare(d.t.Context(), "owner", ids, func() (io.ReadCloser, error) {
		var list bytes.Buffer
		err := owner.Write(d.t.Context(), &list, ids)
		for _, f := range meanwhile {
			f()
		}
		return io.NopCloser(&list), err
	})
}

func (d *director) entries() map[conntrack.Translation]conntrack.Translation {
	entries := map[conntrack.Translation]conntrack.Translation{}
	must(d.t, d.packets.Each(func(t conntrack.Translation) error { entries[t.Identity()] = t; return nil }))
	return entries
}

// has fails unless the kernel has just these translations, in their states.
func (d *director) has(step string, want ...conntrack.Translation) {
	d.t.Helper()
	got := d.entries()
	lacks := func(t conntrack.Translation) bool {
		one, found := got[t.Identity()]
		return !found || one.State != t.State || one.Timeout > t.Timeout
	}
	if len(got) != len(want) || slices.ContainsFunc(want, lacks) {
		d.t.Fatalf("%s: the kernel has\n%+v, want\n%+v", step, got, want)
	}
}

// pass waits for a pass over the kernel's table that begins after the call.
func (d *director) pass() {
	for range 2 {
		last := d.report.Load()
		await(d.t, "a pass", func() bool { d.skip(time.Minute); d.wake.Send(); return d.report.Load() != last })
	}
}
