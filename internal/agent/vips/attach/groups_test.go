package attach

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

func TestFaultsOfGroupsAreApart(t *testing.T) {
	w := newWorld(t, vip1, vip2)
	w.claims[1].slot = 1
	w.denied[vip1], w.denied[vip2] = true, true
	w.own(true)
	w.pass(time.Second)
	w.want(fault.Attaching, fault.Attaching)
	w.denied[vip1] = false
	w.pass(timeout + 2*offerTime)
	w.want(fault.Attaching, fault.AttachFailed) // the other group's address neither hides it, nor pins it here
	w.claims[1].owned = false
	w.pass(time.Second)
	if got := w.want(fault.AttachFailed); !strings.Contains(got, "192.0.2.2: was not attached within 1m30s when this director was its owner") {
		t.Error(got)
	}
}

func TestOnlyTheOwnerOfAGroupAttaches(t *testing.T) {
	vip3 := vip2.Next()
	var current role.Current
	current.Set(role.Role{
		Slots: slot.NewMap([slot.Count]string{1: "a"}, map[netip.Addr]slot.ID{vip2: 1, vip3: 1}, []netip.Addr{vip3}, 9),
		VIPs: &ingress.Placement{Addresses: []vip.Address{
			{Prefix: netip.PrefixFrom(vip1, 32)}, {Prefix: netip.PrefixFrom(vip2, 32), Slot: 1}, {Prefix: netip.PrefixFrom(vip3, 32), Slot: slot.Waiting},
		}},
	})
	s := vip.Status{Held: []netip.Addr{vip1, vip2, vip3}, HeldCount: 3, Groups: map[slot.ID]vip.SlotStatus{1: {Owner: true, HeldCount: 2}}}
	list := claims(current.Get(), s)
	if want := []claim{{vip1, false, 0}, {vip2, true, 1}, {vip3, false, 1}}; !slices.Equal(list, want) {
		t.Errorf("claims %v, want %v", list, want)
	}
	a := New(settings(), fixedHost(s), &current, nil, nil)
	if got := a.Faults(); len(got) != 1 || got[0].Code != fault.Attaching || got[0].Address != vip2 {
		t.Errorf("before Run has looked: %v", got)
	}
	terms := map[string]bool{}
	a.checker = checkerFunc(func(_ string, env []string) (int, error) {
		terms[env[0]] = slices.Contains(env, "IPVS_HA_TERM=7")
		return 0, nil
	})
	r := newRules(timeout, nil)
	r.set(time.Now(), list[:2], 7)
	for _, j := range r.step(time.Now()) {
		a.execute(t.Context(), j)
	}
	if got := fmt.Sprint(terms); got != "map[IPVS_HA_VIP=192.0.2.1:true IPVS_HA_VIP=192.0.2.2:false]" {
		t.Errorf("with a term: %s", got)
	}
}
