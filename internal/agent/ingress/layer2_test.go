package ingress

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// A fakeKeeper records what it is told. It has only the methods that the tests need.
type fakeKeeper struct {
	Keeper
	status      vip.Status
	all         []vip.Address
	until       time.Duration
	real        vip.RealServer
	own, others []vip.Uplink
}

func (k *fakeKeeper) Place(all []vip.Address, _ uint64)   { k.all = all }
func (k *fakeKeeper) Hold(_ slot.ID, until time.Duration) { k.until = until }
func (k *fakeKeeper) SetRealServer(r vip.RealServer)      { k.real = r }
func (k *fakeKeeper) Status() vip.Status                  { return k.status }
func (k *fakeKeeper) SlotUplinks(slot.ID) []vip.Uplink    { return k.own }

func (k *fakeKeeper) RelayTranslated(_ context.Context, _ slot.ID, to []vip.Uplink, _ []netip.Addr) error {
	k.others = to
	return nil
}

func (k *fakeKeeper) ReceiveSlot(_ context.Context, _ slot.ID, from []vip.Uplink) ([]vip.Uplink, error) {
	k.others = from
	return k.own, nil
}

var (
	fenced  = configs.VIP{Interface: "eth0", Networks: map[string]string{"inside": "eth1"}, Fence: configs.NFT}
	discard = slog.New(slog.DiscardHandler)
)

func TestPlaceAndServe(t *testing.T) {
	doc, err := configs.ParseTable([]byte(`{services: [], vips: [
		{address: 10.1.0.1/32}, {address: 10.2.0.1/32, network: inside}, {address: 10.3.0.1/32, network: dmz}]}`), "table")
	if err != nil {
		t.Fatal(err)
	}
	table, err := doc.Table()
	if err != nil {
		t.Fatal(err)
	}
	k := &fakeKeeper{}
	path := NewLayer2(fenced, k, nil, discard)
	p := path.Place(table, nil)
	path.Set(p)
	path.Serve(slot.Default, time.Second)
	if len(k.all) != 2 || k.all[0].Interface != "eth0" || k.all[1].Interface != "eth1" || k.until != time.Second {
		t.Errorf("the keeper has %v until %s", k.all, k.until)
	}
	if !p.Unfit || len(p.Refused) != 1 || p.Refused[0].Object != "vip 10.3.0.1/32" || p.Refused[0].Address.String() != "10.3.0.1" || p.Refused[0].Since.IsZero() {
		t.Fatalf("%+v", p)
	}
	if again := path.Place(table, p); !again.Refused[0].Since.Equal(p.Refused[0].Since) {
		t.Error("a fault that lasts begins anew")
	}
}

func TestPrepared(t *testing.T) {
	for _, tt := range []struct {
		name   string
		cfg    configs.VIP
		status vip.Status
		want   bool
	}{
		{"without the VIPs", fenced, vip.Status{}, false},
		{"VIPs behind the fence", fenced, vip.Status{Prepared: true}, true},
		{"owner", fenced, vip.Status{Owner: true}, true},
		{"no fence", configs.VIP{}, vip.Status{}, true},
	} {
		if got := NewLayer2(tt.cfg, &fakeKeeper{status: tt.status}, nil, discard).Prepared(slot.Default); got != tt.want {
			t.Errorf("%s: prepared: %t", tt.name, got)
		}
	}
}

// TestRelay checks that two directors exchange their hardware addresses, and that nothing is relayed without a fence
// or a receiver.
func TestRelay(t *testing.T) {
	from, to := &fakeKeeper{own: []vip.Uplink{{MAC: fence.MAC{2, 1}}}}, &fakeKeeper{own: []vip.Uplink{{MAC: fence.MAC{2, 2}}}}
	paths := map[string]Path{"d2": NewLayer2(fenced, to, nil, discard), "d3": None{}}
	node := nodetest.New(func(id, _ string, body []byte) ([]byte, error) {
		return peers.Answer(t.Context(), peers.Receive, body, func(ctx context.Context, from []vip.Uplink) ([]vip.Uplink, error) {
			return paths[id].Receive(ctx, slot.Default, from)
		})
	})
	if NewLayer2(configs.VIP{}, from, node, discard).Relay(t.Context(), slot.Default, "d2", nil) || from.others != nil {
		t.Error("relays without a fence")
	}
	path := NewLayer2(fenced, from, node, discard)
	if path.Relay(t.Context(), slot.Default, "d3", nil) || from.others != nil {
		t.Error("relays to a director that takes no VIPs")
	}
	if !path.Relay(t.Context(), slot.Default, "d2", nil) || !slices.Equal(from.others, to.own) || !slices.Equal(to.others, from.own) {
		t.Errorf("relays to %v, which receives from %v", from.others, to.others)
	}
}

// TestServeLocally checks that a real server admits the hardware addresses that the other members publish.
func TestServeLocally(t *testing.T) {
	other, k := &fakeKeeper{status: vip.Status{MACs: []fence.MAC{{2, 1}, {2, 2}}}}, &fakeKeeper{}
	members := []cluster.Member{{MACs: MACs(NewLayer2(fenced, other, nil, discard))}, {MACs: "02:03:00:00:00:00", Local: true}}
	NewLayer2(fenced, k, nil, discard).ServeLocally([]netip.Addr{netip.MustParseAddr("10.1.0.1")}, members)
	if len(k.real.VIPs) != 1 || !slices.Equal(k.real.Directors, other.status.MACs) {
		t.Errorf("%+v", k.real)
	}
}
