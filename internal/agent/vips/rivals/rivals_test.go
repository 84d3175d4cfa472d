package rivals

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

var (
	plain, grouped, elsewhere = netip.MustParseAddr("10.9.0.100"), netip.MustParseAddr("2001:db8::101"), netip.MustParseAddr("10.9.0.102")
	stranger                  = net.HardwareAddr{2, 0, 0, 0, 0, 9}
)

// A network has an owner of the default group and of slot 1, but not of slot 2.
type network struct {
	*Watcher
	t *testing.T

	mu      sync.Mutex
	status  vip.Status
	answers map[netip.Addr]bool
	err     error
	asked   int
}

func watch(t *testing.T, more int, test func(*network)) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{t: t, answers: map[netip.Addr]bool{}, status: vip.Status{Owner: true, Groups: map[slot.ID]vip.SlotStatus{1: {Owner: true}}}}
		p, current := &ingress.Placement{}, &role.Current{}
		place := func(a netip.Addr, id slot.ID) {
			p.Addresses = append(p.Addresses, vip.Address{Prefix: netip.PrefixFrom(a, a.BitLen()), Slot: id})
		}
		for i := range more {
			place(netip.AddrFrom4([4]byte{10, 10, byte(i >> 8), byte(i)}), slot.Default)
		}
		for id, a := range []netip.Addr{plain, grouped, elsewhere} {
			place(a, slot.ID(id))
		}
		current.Set(role.Role{VIPs: p})
		n.Watcher = New(Config{Role: current, Ask: n.ask, Logger: slog.New(slog.DiscardHandler), Status: func() (s vip.Status) {
			n.do(func() { s = n.status })
			return s
		}})
		go func() { _ = n.Run(t.Context()) }()
		time.Sleep(time.Second) // off the beat
		test(n)
	})
}

func (n *network) do(change func()) { n.mu.Lock(); defer n.mu.Unlock(); change() }

func (n *network) ask(_ context.Context, all []vip.Address, _ func(netip.Addr) bool) (map[netip.Addr]net.HardwareAddr, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	found := map[netip.Addr]net.HardwareAddr{}
	for _, a := range all {
		if n.asked++; n.answers[a.Addr()] && n.err == nil {
			found[a.Addr()] = stranger
		}
	}
	return found, n.err
}

func (n *network) severity() fault.Severity {
	if f := n.Fault(); f != nil {
		return f.Severity(time.Now(), true)
	}
	return ""
}

func (n *network) after(d time.Duration, want fault.Severity) {
	n.t.Helper()
	time.Sleep(d)
	if got := n.severity(); got != want {
		n.t.Fatalf("the severity is %q, want %q: %+v", got, want, n.Fault())
	}
}

func TestSilentHost(t *testing.T) {
	for _, a := range []netip.Addr{plain, grouped} {
		watch(t, 0, func(n *network) {
			n.after(time.Hour, "")
			n.do(func() { n.answers[a], n.answers[elsewhere] = true, true })
			n.after(time.Minute, fault.Note)
			n.after(25*time.Second, fault.Attention)
			f := n.Fault()
			if rule := f.Code.Rule(); f.Address != a || f.More != 0 || !strings.Contains(f.Message, stranger.String()) || rule.Class != 0 || rule.Hinders || rule.Bars {
				t.Errorf("%+v, %+v", f, rule)
			}
			n.do(func() { n.err = errors.New("no socket") })
			n.after(time.Minute, fault.Attention)
			n.do(func() { n.answers[a], n.err = false, nil })
			n.after(10*time.Second, fault.Attention) // frames get lost
			n.after(5*time.Second, "")
		})
	}
}

func TestTakeoverRaisesNoAlarm(t *testing.T) {
	watch(t, 0, func(n *network) {
		for range 3 {
			n.do(func() { n.answers[plain] = true })
			for second := range 120 {
				n.do(func() { n.answers[plain] = second < 59 })
				if time.Sleep(time.Second); n.severity() == fault.Attention {
					t.Fatalf("an alarm after %d s", second)
				}
			}
		}
	})
}

func TestHostThatOnlyAnnounces(t *testing.T) {
	watch(t, 0, func(n *network) {
		announce := func() {
			n.status.ForeignAnnouncements, n.status.Foreign = n.status.ForeignAnnouncements+1, vip.Foreign{Address: plain, MAC: stranger.String()}
		}
		n.do(announce) // as the next or the former owner may
		n.after(10*time.Second, "")
		n.after(time.Minute, "")
		for range 7 {
			n.do(announce)
			time.Sleep(10 * time.Second)
		}
		n.after(0, fault.Attention)
		n.do(func() { n.status.Owner = false })
		n.after(beat, "")
	})
}

func TestQuestionsAreFew(t *testing.T) {
	for more, limit := range map[int]int{0: 2 * 3, 1000: maxAsked * 3} {
		watch(t, more, func(n *network) {
			n.after(10*time.Minute, "")
			n.do(func() { n.asked = 0 })
			n.after(time.Minute, "")
			n.do(func() {
				if n.answers[plain] = true; n.asked > limit {
					t.Errorf("%d questions in a minute", n.asked)
				}
			})
			n.after(7*time.Minute, fault.Attention)
		})
	}
}
