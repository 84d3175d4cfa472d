package serverorder

import (
	"encoding/json"
	"math"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

var web = ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80"))

// ownWeb gives r the lease of a group that has only the address of web.
func ownWeb(r *role.Current) {
	slots := slot.NewMap([slot.Count]string{1: "web"}, map[netip.Addr]slot.ID{web.Addr: 1}, nil, 0)
	r.Set(role.Role{Slots: slots, Owns: slot.Set(0).With(1, true)})
	r.SetLease(1, math.MaxInt64)
}

func TestAsk(t *testing.T) {
	const soon, never = 100 * time.Millisecond, time.Minute
	const owner, standby = "d2", "d3"
	servers := map[string][]netip.AddrPort{
		owner:   {netip.MustParseAddrPort("10.8.0.2:80")},
		standby: {netip.MustParseAddrPort("10.8.0.3:80")},
	}
	for name, c := range map[string]struct {
		owner, standby, lease, took time.Duration
		silent                      bool
		want                        string
	}{
		"the owner answers last": {owner: soon, lease: never, took: soon, want: owner},
		"a standby is silent":    {standby: never, lease: never, want: owner},
		"the owner is silent":    {owner: never, lease: never, took: patience, want: standby},
		"no answers":             {silent: true, lease: never},
		"a takeover":             {owner: never, standby: never, lease: soon - 1, took: soon},
		"it serves already":      {owner: soon, standby: soon},
	} {
		synctest.Test(t, func(t *testing.T) {
			node := nodetest.New(func(id, method string, _ []byte) ([]byte, error) {
				if c.silent {
					return nil, peers.Unknown(method)
				}
				time.Sleep(map[string]time.Duration{owner: c.owner, standby: c.standby}[id])
				return json.Marshal([]Order{{web, servers[id], id == owner}})
			})
			current := &role.Current{}
			time.AfterFunc(c.lease, func() { ownWeb(current) })
			synctest.Wait()
			began := time.Now()
			got := Exchange{Node: node, Role: current}.Ask(t.Context(), []ipvs.ServiceKey{web})
			if took := time.Since(began); took != c.took || !slices.Equal(got[web], servers[c.want]) {
				t.Errorf("%s: %v after %s", name, got, took)
			}
			time.Sleep(2 * never)
		})
	}
}

func TestAnswerNamesTheOwnerOfAGroup(t *testing.T) {
	other := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.101:80"))
	missing := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.102:80"))
	table := ipvs.TableOf(ipvs.Service{Key: web, Scheduler: "sh"}, ipvs.Service{Key: other, Scheduler: "sh"})
	k := memkernel.New()
	if errs := k.Apply(t.Context(), ipvs.Diff(ipvs.Table{}, table)); errs != nil {
		t.Fatal(errs)
	}
	current := &role.Current{}
	ownWeb(current)
	e := Exchange{Role: current, Table: func() ipvs.Table { return table }, Kernel: k}
	got, err := e.Answer(t.Context(), []ipvs.ServiceKey{missing, web, other})
	if err != nil || len(got) != 2 || !got[0].Owner || got[1].Owner {
		t.Errorf("%+v, %v", got, err)
	}
}
