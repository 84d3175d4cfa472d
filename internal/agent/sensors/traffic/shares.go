package traffic

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// shareTimeout is how long another director may take to report its share.
	shareTimeout = 2 * sampleTimeout
	// ratesTimeout is how long a status report waits for the kernel. A late report counts as none.
	ratesTimeout = 200 * time.Millisecond
)

// A Question asks a director for its share of the groups' traffic.
type Question struct {
	Service *ipvs.ServiceKey `json:"service,omitempty"` // for the destinations of this service; nil: for all services
}

// A Share is the groups' traffic on one director. It leaves out idle services.
type Share struct {
	Age          time.Duration           `json:"age,omitempty"` // of the counters
	Services     []part[ipvs.ServiceKey] `json:"services,omitempty"`
	Destinations []part[netip.AddrPort]  `json:"destinations,omitempty"`
	Owns         slot.Set                `json:"owns,omitempty"` // the groups with one owner that are there
}

// A part is the traffic of one service or destination. The names are short, because a table may be large.
type part[Key any] struct {
	Key Key `json:"k"`
	figures
}

type figures struct {
	Connections uint64 `json:"c,omitempty"` // per second, like the bytes
	In          uint64 `json:"i,omitempty"`
	Out         uint64 `json:"o,omitempty"`
	Active      uint32 `json:"a,omitempty"` // connections
	Inactive    uint32 `json:"n,omitempty"`
	Templates   uint32 `json:"t,omitempty"`

	// Only a destination that is in the kernel has Totals.
	Totals api.ServerTotals `json:"s,omitzero"`
}

func ofService(t ipvs.ServiceTraffic) figures {
	f := figures{Connections: t.Rates.Connections, In: t.Rates.InBytes, Out: t.Rates.OutBytes}
	for _, d := range t.Destinations {
		f.Active, f.Inactive = f.Active+d.ActiveConnections, f.Inactive+d.InactiveConnections
	}
	return f
}

func ofDestination(e ipvs.DestinationEntry) figures {
	if !e.Addr.IsValid() {
		return figures{}
	}
	totals := api.ServerTotals{Known: true, Connections: e.Stats.Connections, IncomingBytes: e.Stats.InBytes, OutgoingBytes: e.Stats.OutBytes}
	return figures{e.Stats.Rates.Connections, e.Stats.Rates.InBytes, e.Stats.Rates.OutBytes, e.ActiveConnections, e.InactiveConnections, e.PersistentConnections, totals}
}

// plus returns the traffic of two directors together.
func (f figures) plus(o figures, synced bool) figures {
	return figures{
		f.Connections + o.Connections, f.In + o.In, f.Out + o.Out,
		peers.AddConnections(f.Active, o.Active, synced), peers.AddConnections(f.Inactive, o.Inactive, synced),
		peers.AddConnections(f.Templates, o.Templates, synced), addTotals(f.Totals, o.Totals),
	}
}

func addTotals(a, b api.ServerTotals) api.ServerTotals {
	return api.ServerTotals{
		Known:       a.Known || b.Known,
		Connections: a.Connections + b.Connections, IncomingBytes: a.IncomingBytes + b.IncomingBytes, OutgoingBytes: a.OutgoingBytes + b.OutgoingBytes,
	}
}

// OwnTraffic serves peers.OwnTraffic.
func (m *Meter) OwnTraffic(ctx context.Context, q Question) (share Share, err error) {
	var read time.Time
	share.Owns = m.owns()
	table := m.replica.State().Table()
	if q.Service != nil {
		var entries map[netip.AddrPort]ipvs.DestinationEntry
		entries, read = m.sampler.one(ctx, table.KernelKey(*q.Service))
		for address, e := range entries {
			share.Destinations = append(share.Destinations, part[netip.AddrPort]{address, ofDestination(e)})
		}
	} else {
		var traffic ipvs.Traffic
		traffic, read = m.all(ctx, table)
		for key, t := range traffic {
			key = table.WrittenKey(key)
			if f := ofService(t); f != (figures{}) && table.Spread(key) {
				share.Services = append(share.Services, part[ipvs.ServiceKey]{key, f})
			}
		}
	}
	if read.IsZero() {
		return Share{}, errors.New("the kernel has not reported its counters")
	}
	share.Age = time.Since(read)
	return share, nil
}

// owns returns the groups with one owner that are on this host.
func (m *Meter) owns() slot.Set { return role.Owned(m.role, boottime.Now()).Groups() }

// others is the groups' traffic on all other directors together.
type others struct {
	synced       bool // all directors have entries for all connections
	slots        *slot.Map
	here         slot.Set
	owned        slot.Set // by one of them
	services     map[ipvs.ServiceKey]figures
	destinations map[netip.AddrPort]figures
	age          time.Duration // of the oldest counters
	unknown      []string      // directors that did not answer
	// lacksTotals means that one of them has reported a destination without its totals.
	lacksTotals bool
}

// with returns the traffic of a service or of one of its destinations, given that of this kernel and that of the others. The
// kernel of a standby has only copies, and what it gets as a real server.
func (o others) with(key ipvs.ServiceKey, own, theirs figures) figures {
	home := o.slots.Home(key.Addr)
	switch {
	case o.here.Has(home):
		return own
	case o.owned.Has(home):
		return theirs
	}
	sum := own.plus(theirs, o.synced)
	// Neither a part nor the counters of a standby must pass for the total.
	partial := !own.Totals.Known || o.lacksTotals || len(o.unknown) > 0
	ownerless := home != slot.Default
	if partial || ownerless {
		sum.Totals = api.ServerTotals{}
	}
	return sum
}

// askOthers collects the shares of the other directors. here are the groups on this host. Without groups it asks nobody.
func askOthers(ctx context.Context, node peers.Node, t ipvs.Table, slots *slot.Map, here slot.Set, q Question) (o others) {
	if len(t.Groups()) == 0 || q.Service != nil && !t.Spread(*q.Service) {
		return o
	}
	o = others{synced: !t.Sync().Disabled, slots: slots, here: here, services: map[ipvs.ServiceKey]figures{}, destinations: map[netip.AddrPort]figures{}}
	ctx, cancel := context.WithTimeout(ctx, shareTimeout)
	defer cancel()
	directors := slices.DeleteFunc(peers.Directors(node.State()), func(m cluster.Member) bool { return m.Local })
	anycast := len(t.Anycast()) > 0
	for _, r := range peers.AskAll[Share](ctx, node, directors, peers.OwnTraffic, q) {
		if r.Err != nil {
			o.unknown = append(o.unknown, r.Node)
			continue
		}
		owns := r.Result.Owns &^ here
		if owns == 0 && !anycast {
			continue
		}
		carries := func(key ipvs.ServiceKey) bool {
			id := slots.Home(key.Addr)
			return id == slot.Default || owns.Has(id)
		}
		o.age, o.owned = max(o.age, r.Result.Age), o.owned|owns
		for _, p := range r.Result.Services {
			if carries(p.Key) {
				o.services[p.Key] = o.services[p.Key].plus(p.figures, o.synced)
			}
		}
		for _, p := range r.Result.Destinations {
			if q.Service != nil && carries(*q.Service) {
				o.lacksTotals = o.lacksTotals || !p.Totals.Known
				o.destinations[p.Key] = o.destinations[p.Key].plus(p.figures, o.synced)
			}
		}
	}
	if !anycast && slots.Usable().Groups()&^(here|o.owned) == 0 { // the silent ones carry nothing
		o.unknown = nil
	}
	return o
}

// qualify tells the reader of report how complete and how old the shares are.
func (o others) qualify(report *api.ServicesReport) {
	report.Unknown = o.unknown
	if read := time.Now().Add(-o.age); read.Before(report.Time) {
		report.Time = read
	}
}

// AddRates adds to groups what their services receive on this director.
func (m *Meter) AddRates(ctx context.Context, groups []api.GroupStatus) {
	table := m.replica.State().Table()
	if len(groups) == 0 || table.Len() == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, ratesTimeout)
	defer cancel()
	traffic, read := m.all(ctx, table)
	rates := table.GroupRates(traffic)
	for i, g := range groups {
		if r, found := rates[g.Name]; found {
			groups[i].Traffic = &api.GroupTraffic{PacketsPerSecond: r.InPackets, ConnectionsPerSecond: r.Connections, AgeSeconds: int64(time.Since(read) / time.Second)}
		}
	}
}
