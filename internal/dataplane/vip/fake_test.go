package vip

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/goleak"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/neighbor"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/arplimit"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var errRefused = errors.New("refused")

// fakeHost is a host with interfaces, addresses, a fence and neighbours. It logs the operations of
// a keeper. It uses the clock of the test.
type fakeHost struct {
	arp *arplimit.Budget // of its keepers

	born time.Time

	mu        sync.Mutex
	links     map[string]host.Link
	addresses map[Address]time.Time // end of the lifetime; zero = forever
	hops      map[netip.Addr]bool
	readings  int  // reads of the routes
	stores    bool // a permit is a store to memory, as with BPF
	scans     int  // reads of the interfaces and addresses
	checks    int  // of the fence
	glances   int
	fenceless bool        // the fence is switched off in the configuration
	covered   fence.Slots // nil: no fence
	admitted  RealServer
	hidden    map[string]bool                                    // interfaces that hide the addresses of lo
	permits   [slot.Waiting + 1]struct{ timeout, end time.Time } // end is by the wall clock
	early     time.Duration                                      // how much sooner a permit of 128 ms or more times out
	stepped   time.Duration                                      // how far the wall clock was stepped
	ops       []string
	refuse    map[string]error         // errors by the first word of an operation
	delay     map[string]time.Duration // delays by the first word of an operation
	changed   func()
	reroute   func()
	heard     neighbor.OnAnnouncement
	receiving bool          // reception is on
	permitted func(slot.ID) // called before a permit is granted; may be nil
	relays    relayer       // nil: the kernel cannot relay
	delivers  time.Time     // packets to new addresses are lost until then
}

func newHost() *fakeHost {
	h := &fakeHost{
		born: time.Now().Add(-time.Hour), links: map[string]host.Link{}, addresses: map[Address]time.Time{},
		hops: map[netip.Addr]bool{}, refuse: map[string]error{}, delay: map[string]time.Duration{}, hidden: map[string]bool{},
	}
	for i, name := range []string{"eth0", "eth1"} {
		h.links[name] = host.Link{Name: name, Index: i + 2, MAC: net.HardwareAddr{2, 0, 0, 0, 0, byte(i + 2)}, Up: true, Carrier: true}
	}
	h.links[loopback] = host.Link{Name: loopback, Index: 1, Up: true, Carrier: true, NoARP: true}
	h.byHand("10.9.0.11/24@eth0")
	h.byHand("2001:db8::11/64@eth0")
	return h
}

func address(s string) Address {
	a, err := ParseAddress(s)
	if err != nil {
		panic(err)
	}
	return a
}

func addresses(list ...string) []Address {
	var all []Address
	for _, s := range list {
		all = append(all, address(s))
	}
	return all
}

// byHand adds an address without a lifetime, as an operator would.
func (h *fakeHost) byHand(s string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.addresses[address(s)] = time.Time{}
}

func (h *fakeHost) now() time.Duration { return time.Since(h.born) }

// do logs an operation and returns its error.
func (h *fakeHost) do(format string, args ...any) error {
	op := fmt.Sprintf(format, args...)
	word, _, _ := strings.Cut(op, " ")
	if d := h.delay[word]; d > 0 {
		h.mu.Unlock()
		time.Sleep(d)
		h.mu.Lock()
	}
	h.ops = append(h.ops, op)
	return h.refuse[word]
}

func (h *fakeHost) Read() (host.Snapshot, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if d := h.delay["scan"]; d > 0 {
		h.mu.Unlock()
		time.Sleep(d)
		h.mu.Lock()
	}
	if err := h.refuse["scan"]; err != nil {
		return host.Snapshot{}, err
	}
	h.scans++
	seen := host.Snapshot{Links: map[string]host.Link{}}
	for name, l := range h.links {
		seen.Links[name] = l
	}
	for a, end := range h.addresses {
		valid := host.Forever
		if !end.IsZero() {
			if valid = time.Until(end).Truncate(time.Second); valid <= 0 {
				delete(h.addresses, a)
				continue
			}
		}
		seen.Addresses = append(seen.Addresses, host.Address{Prefix: a.Prefix, Index: h.links[a.Interface].Index, Lifetime: valid})
	}
	slices.SortFunc(seen.Addresses, func(a, b host.Address) int { // the host's own come first
		if a.Prefix.Bits() != b.Prefix.Bits() {
			return a.Prefix.Bits() - b.Prefix.Bits()
		}
		return a.Prefix.Compare(b.Prefix)
	})
	return seen, nil
}

func (h *fakeHost) Apply(changes []change) []error {
	h.mu.Lock()
	defer h.mu.Unlock()
	errs := make([]error, len(changes))
	for i, c := range changes {
		name := ""
		for n, l := range h.links {
			if l.Index == c.index {
				name = n
			}
		}
		a := Address{Prefix: c.prefix, Interface: name}
		if errs[i] = h.do("%s %s", [...]string{"add", "renew", "remove", "reach"}[c.kind], a); errs[i] != nil {
			continue
		}
		_, there := h.addresses[a]
		switch {
		case c.kind == addSubnetRoute:
			if _, there := h.addresses[a.withoutSubnet()]; !there {
				errs[i] = os.ErrInvalid
			}
		case c.kind == addAddress && there:
			errs[i] = os.ErrExist
		case c.kind == removeAddress && !there:
			errs[i] = os.ErrNotExist
		case c.kind == removeAddress:
			delete(h.addresses, a)
		case c.lifetime == host.Forever:
			h.addresses[a] = time.Time{}
		default:
			h.addresses[a] = time.Now().Add(c.lifetime)
		}
	}
	return errs
}

func (h *fakeHost) NextHops(ctx context.Context) (map[netip.Addr]bool, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.readings++
	hops, err := maps.Clone(h.hops), h.refuse["hops"]
	if d := h.delay["hops"]; d > 0 {
		h.mu.Unlock()
		notify.Sleep(ctx, d)
		h.mu.Lock()
	}
	return hops, err
}

// route sets the next hops of the host's routes.
func (h *fakeHost) route(through ...string) {
	h.mu.Lock()
	h.hops = map[netip.Addr]bool{}
	for _, a := range through {
		h.hops[netip.MustParseAddr(a)] = true
	}
	h.mu.Unlock()
	if h.reroute != nil {
		h.reroute()
	}
}

func (h *fakeHost) Covered() ([]netip.Addr, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.covered == nil {
		return nil, os.ErrNotExist
	}
	var addrs []netip.Addr
	for a := range h.covered {
		addrs = append(addrs, a)
	}
	return addrs, nil
}

func (h *fakeHost) Delivers(netip.Addr, int) bool { return !time.Now().Before(h.delivers) }

func (h *fakeHost) HideLoopback(name string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.hidden[name] {
		return nil
	}
	if err := h.do("hide %s", name); err != nil {
		return err
	}
	h.hidden[name] = true
	return nil
}

func (h *fakeHost) Admitted() (RealServer, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.admitted, nil
}

func (h *fakeHost) Admit(r RealServer) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.do("admit %v", r.VIPs); err != nil {
		return err
	}
	h.admitted = r
	return nil
}

func (h *fakeHost) BuildSlots(vips fence.Slots, r RealServer) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.do("build %v", slices.SortedFunc(maps.Keys(vips), netip.Addr.Compare)); err != nil {
		return err
	}
	h.covered, h.admitted = maps.Collect(maps.All(vips)), r
	clear(h.permits[:])
	return nil
}

func (h *fakeHost) Cover(vips fence.Slots) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.covered == nil {
		return os.ErrNotExist
	}
	only := func(in, notIn fence.Slots) []netip.Addr {
		return slices.DeleteFunc(slices.SortedFunc(maps.Keys(in), netip.Addr.Compare), func(a netip.Addr) bool { _, ok := notIn[a]; return ok })
	}
	op := "move"
	if more, less := only(vips, h.covered), only(h.covered, vips); len(more)+len(less) > 0 {
		op = fmt.Sprintf("cover %v not %v", more, less)
	}
	if err := h.do("%s", op); err != nil {
		return err
	}
	h.covered = maps.Collect(maps.All(vips))
	return nil
}

// ofSlots names the slots in an operation, unless it concerns only the default one.
func ofSlots(ids slot.Set) string {
	if ids.Groups() == 0 || ids == allSlots {
		return ""
	}
	return fmt.Sprintf(" for %v", slices.Collect(ids.All()))
}

func (h *fakeHost) PermitSlots(permits ...fence.Permit) error {
	var ids slot.Set
	for _, p := range permits {
		if ids |= slot.Of(p.Slot); h.permitted != nil {
			h.permitted(p.Slot)
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.do("permit %s%s", permits[0].Lasts, ofSlots(ids)); err != nil {
		return err
	}
	if h.covered == nil {
		return os.ErrNotExist
	}
	for _, p := range permits {
		h.grant(p)
	}
	return nil
}

// grant replaces a permit. The caller holds mu.
func (h *fakeHost) grant(p fence.Permit) {
	h.permits[p.Slot].timeout, h.permits[p.Slot].end = time.Now().Add(h.Holds(p.Lasts)), p.End
}

func (h *fakeHost) Holds(d time.Duration) time.Duration {
	if d < 128*time.Millisecond {
		return d
	}
	return d - h.early
}

func (h *fakeHost) Shut() error { return h.ShutSlots(allSlots) }

func (h *fakeHost) ShutSlots(ids slot.Set) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.do("shut%s", ofSlots(ids)); err != nil {
		return err
	}
	if h.covered == nil {
		return os.ErrNotExist
	}
	for id := range ids.All() {
		h.permits[id].timeout = time.Time{}
	}
	return nil
}

func (h *fakeHost) Remove() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.covered == nil {
		return nil
	}
	if err := h.do("unfence"); err != nil {
		return err
	}
	h.covered = nil
	return nil
}

// flush removes the fence, as another program would.
func (h *fakeHost) flush() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.covered = nil
}

func (h *fakeHost) Check() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.checks++
	missing := h.covered == nil
	if d := h.delay["check"]; d > 0 {
		h.mu.Unlock()
		time.Sleep(d)
		h.mu.Lock()
	}
	if missing {
		return os.ErrNotExist
	}
	return h.refuse["check"]
}

func (h *fakeHost) Close() {}

func (h *fakeHost) Listen([]neighbor.Link) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.refuse["listen"]
}

func (h *fakeHost) Receive(on bool) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.receiving = on
	return h.refuse["hear"]
}

func (h *fakeHost) Announce(_ host.Link, a netip.Addr, _ bool) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.do("announce %s at %s", a, time.Until(h.born).Abs()-time.Hour)
}

// open reports whether a packet to a would pass.
func (h *fakeHost) open(a string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	id, covered := h.covered[netip.MustParseAddr(a)]
	return !covered || time.Now().Before(h.permits[id].timeout) && h.clock().Before(h.permits[id].end)
}

// step sets the wall clock.
func (h *fakeHost) step(by time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stepped += by
}

// clock returns the wall clock. The caller holds mu.
func (h *fakeHost) clock() time.Time { return time.Now().Round(0).Add(h.stepped) }

func (h *fakeHost) has(s string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	end, ok := h.addresses[address(s)]
	return ok && (end.IsZero() || time.Now().Before(end))
}

// recordOf returns addresses as the ownership record stores them.
func recordOf(all []Address) map[Address]bool {
	m := map[Address]bool{}
	for _, a := range all {
		m[a] = true
	}
	return m
}

// take returns and clears the log, without operations that begin with one of the given words.
func (h *fakeHost) take(without ...string) []string {
	synctest.Wait()
	h.mu.Lock()
	defer h.mu.Unlock()
	var ops []string
	for _, op := range h.ops {
		if word, _, _ := strings.Cut(op, " "); !slices.Contains(without, word) {
			ops = append(ops, op)
		}
	}
	h.ops = nil
	return ops
}

func (h *fakeHost) expect(t *testing.T, ops ...string) {
	t.Helper()
	if diff := cmp.Diff(ops, h.take("announce")); diff != "" {
		t.Errorf("ops (-want +got):\n%s", diff)
	}
}

// keeper starts a keeper as a new process would. stop ends it.
func (h *fakeHost) keeper(t *testing.T, dir string) (k *Keeper, stop func()) {
	t.Helper()
	k, err := New(Config{Fence: !h.fenceless, DataDir: dir, Now: h.now, ARP: h.arp})
	if err != nil {
		t.Fatal(err)
	}
	k.guard.deadline.wall = func() time.Time {
		h.mu.Lock()
		now, d := h.clock(), h.delay["wall"]
		h.mu.Unlock()
		time.Sleep(d)
		return now
	}
	k.open = func(hd neighbor.OnAnnouncement) (backend, error) {
		h.heard = hd
		fired := notify.NewPing()
		timer := time.AfterFunc(time.Hour, fired.Send)
		return backend{
			alarm: alarm{fired, func(d time.Duration) { timer.Reset(d) }}, untilBeat: func(d time.Duration) time.Duration { return d },
			glance: func() { h.mu.Lock(); h.glances++; h.mu.Unlock() },
			fence:  h, relays: h.relays, network: h, routes: h, routeWriter: &fakeRoutes{}, announcer: h, close: func() { timer.Stop() },
			watchLinks:  func(ctx context.Context, changed func()) { h.changed = changed; <-ctx.Done() },
			watchRoutes: func(ctx context.Context, read func()) { h.reroute = read; <-ctx.Done() },
		}, nil
	}
	h.permitted = func(id slot.ID) {
		if !k.Status().Slot(id).MayServe() {
			t.Error("a permit is granted while the status says that this host does not serve")
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- k.Run(ctx) }()
	synctest.Wait()
	return k, func() {
		t.Helper()
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}
