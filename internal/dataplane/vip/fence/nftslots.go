package fence

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// A door has the sets and chains that let packets pass: a permit, and the reception of relayed packets.
//
// The main door is for all packets, so an owner of every VIP looks no address up. Without groups it is the only one. With
// groups its permit is the earliest of all slots, and a packet that it refuses tries the door of its VIP's slot.
type door struct {
	permit, arpPermit               *nftables.Set
	relays, receiving, arpReceiving *nftables.Set
	lease, arpLease                 *nftables.Chain
	entry, arpEntry                 *nftables.Chain // the main door has none
}

var (
	mainDoor = newDoor("", 10)
	doors    = func() (all [slot.Count]*door) {
		for id := range all {
			all[id] = newDoor(fmt.Sprint("-", id), uint32(100+5*id))
		}
		return all
	}()
)

func newDoor(suffix string, firstID uint32) *door {
	set := func(n uint32, t *nftables.Table, name string, of nftables.SetDatatype, order binaryutil.ByteOrder) *nftables.Set {
		return &nftables.Set{ID: firstID + n, Table: t, Name: name + suffix, KeyType: of, KeyByteOrder: order, HasTimeout: true}
	}
	return &door{
		permit:       set(0, inetTable, "permit", nftables.TypeNFProto, nil),
		arpPermit:    set(1, arpTable, "permit", nftables.TypeEtherType, binaryutil.BigEndian),
		relays:       set(2, inetTable, "relays", nftables.TypeEtherAddr, binaryutil.BigEndian),
		receiving:    set(3, inetTable, "receiving", nftables.TypeNFProto, nil),
		arpReceiving: set(4, arpTable, "receiving", nftables.TypeEtherType, binaryutil.BigEndian),
		lease:        &nftables.Chain{Table: inetTable, Name: "lease" + suffix},
		arpLease:     &nftables.Chain{Table: arpTable, Name: "lease" + suffix},
		entry:        &nftables.Chain{Table: inetTable, Name: "group" + suffix},
		arpEntry:     &nftables.Chain{Table: arpTable, Name: "group" + suffix},
	}
}

func (d *door) sets() []*nftables.Set {
	return []*nftables.Set{d.permit, d.arpPermit, d.relays, d.receiving, d.arpReceiving}
}

// entries returns the chains that a slot's packets enter, in both directions. They use the permit of the door with.
func (d *door) entries(with *door) []nft.Chain {
	leaving := rule(meta(expr.MetaKeyOIF), compare(expr.CmpOpNeq, native32(0)))
	// A saved ruleset appends its rules, which may lead to the permit of a slot that has another owner by now.
	end := []expr.Any{&expr.Verdict{Kind: expr.VerdictReturn}}
	return []nft.Chain{
		{Chain: d.entry, Rules: [][]expr.Any{jump(with.lease), d.relayed(), rule(leaving, d.answered()), rule(leaving, d.solicited()), end}},
		{Chain: d.arpEntry, Rules: [][]expr.Any{jump(with.arpLease), d.asked(), end}},
	}
}

// content is what the sets of a fence hold.
type content struct {
	vips   Slots
	used   slot.Set // vips.Used()
	server RealServer
	stale  bool // the kernel may have other slots, as in the fence of another process
}

func newContent(vips Slots, r RealServer) *content {
	return &content{vips: maps.Clone(vips), used: vips.Used(), server: r}
}

// doors returns the slots that have a door of their own.
func (c *content) doors() slot.Set {
	if !c.grouped() {
		return 0
	}
	return c.used & everySlot
}

func (c *content) grouped() bool { return c != nil && c.used.Groups() != 0 }

// door returns the door of a slot, or nil if the slot has no address.
func (c *content) door(id slot.ID) *door {
	switch {
	case c.doors().Has(id):
		return doors[id]
	case !c.grouped() && id == slot.Default:
		return mainDoor
	}
	return nil
}

// chains returns the chains that depend on the addresses, and the sets that must be added before them. The last chain is
// advertisements.
func (c *content) chains() ([]nft.Chain, constants) {
	var (
		sets             constants
		via              lookups
		all              []nft.Chain
		advertised       [][]expr.Any
		of4, of6, every6 []nftables.SetElement
		targets          [slot.Count][]nftables.SetElement
	)
	for a, id := range c.vips {
		key := a.AsSlice()
		if a.Is6() {
			every6 = append(every6, nftables.SetElement{Key: key})
		}
		if !c.doors().Has(id) {
			continue
		}
		to := nftables.SetElement{Key: key, VerdictData: &expr.Verdict{Kind: expr.VerdictJump, Chain: doors[id].entry.Name}}
		if a.Is4() {
			of4 = append(of4, to)
		} else {
			of6, targets[id] = append(of6, to), append(targets[id], nftables.SetElement{Key: key})
		}
	}
	for id := range c.doors().All() {
		all = slices.Concat(all, doors[id].permitChains(time.Unix(0, 0)), doors[id].entries(doors[id]))
		advertised = append(advertised, sets.lookUpTarget(inetTable, nil, targets[id], jump(doors[id].entry))...)
	}
	advertised = append(advertised, sets.lookUpTarget(inetTable, nil, every6, nft.Drop)...)
	if c.grouped() {
		via = sets.lookUpVIPs(of4, of6, nil, nil)
	}
	return slices.Concat(all, fenceChains(via), []nft.Chain{{Chain: advertisements, Rules: advertised}}), sets
}

// bypassMaps adds rules that lead the packets of these slots to their doors without a verdict map.
func (c *content) bypassMaps(conn *nftables.Conn, ids slot.Set) error {
	var of4, of6 [slot.Count][]nftables.SetElement
	for a, id := range c.vips {
		switch key := (nftables.SetElement{Key: a.AsSlice()}); {
		case !ids.Has(id):
		case a.Is4():
			of4[id] = append(of4[id], key)
		default:
			of6[id] = append(of6[id], key)
		}
	}

	var sets constants
	var chains []nft.Chain
	for id := range ids.All() {
		via := sets.lookUpVIPs(of4[id], of6[id], jump(doors[id].entry), jump(doors[id].arpEntry))
		chains = append(chains, nft.Chain{Chain: unpermitted, Rules: via.arriving},
			nft.Chain{Chain: output, Rules: via.leaving}, nft.Chain{Chain: arpOutput, Rules: via.arp})
	}

	if err := sets.add(conn); err != nil {
		return err
	}
	for _, ch := range chains {
		ch.Prepend(conn)
	}
	return nil
}

func (c *content) covered() []netip.Addr { return c.vips.without(nil) }

// lookups are the rules that send a packet to the door of its VIP's slot.
type lookups struct{ arriving, leaving, arp [][]expr.Any }

// constants are anonymous sets and verdict maps. Unlike a map with a name, they take no elements from a saved ruleset.
type constants []constant

type constant struct {
	set      *nftables.Set
	elements []nftables.SetElement
}

// lookUp returns rules that look for a field among the elements, and go on with then. If that is nil, the elements have verdicts.
func (all *constants) lookUp(t *nftables.Table, field []expr.Any, of nftables.SetDatatype, elements []nftables.SetElement, then []expr.Any) (rules [][]expr.Any) {
	const firstID = 1000
	for chunk := range slices.Chunk(elements, nft.MaxElements) {
		s := &nftables.Set{ID: uint32(firstID + len(*all)), Table: t, Name: "__set%d", KeyType: of, Anonymous: true, Constant: true}
		if then == nil {
			s.Name, s.IsMap, s.DataType = "__map%d", true, nftables.TypeVerdict
		}
		*all = append(*all, constant{s, chunk})
		rules = append(rules, rule(field, []expr.Any{&expr.Lookup{SourceRegister: nft.Register, SetName: s.Name, SetID: s.ID, IsDestRegSet: s.IsMap}}, then))
	}
	return rules
}

// lookUpVIPs is lookUp for each place where a packet has a VIP.
func (all *constants) lookUpVIPs(of4, of6 []nftables.SetElement, then, arpThen []expr.Any) (via lookups) {
	byFamily := func(field4, field6 []expr.Any) [][]expr.Any {
		return append(all.lookUp(inetTable, rule(family(ipv4), field4), nftables.TypeIPAddr, of4, then),
			all.lookUp(inetTable, rule(family(ipv6), field6), nftables.TypeIP6Addr, of6, then)...)
	}

	via.arriving = byFamily(destination4, destination6)
	// The target decides first, because an open VIP may be the source of an advertisement for a shut one.
	via.leaving = append([][]expr.Any{rule(icmpv6(rawip.NeighbourAdvertisement), jump(advertisements))}, byFamily(source4, source6)...)
	via.arp = all.lookUp(arpTable, arpSender, nftables.TypeIPAddr, of4, arpThen)
	return via
}

// lookUpTarget is lookUp for the target of the neighbour solicitations or advertisements that match.
func (all *constants) lookUpTarget(t *nftables.Table, match []expr.Any, elements []nftables.SetElement, then []expr.Any) [][]expr.Any {
	number := nftables.TypeInteger // nft cannot read a rule that looks for the target in a set of addresses
	number.Bytes = 16
	return all.lookUp(t, rule(match, load(l4, 8, 16)), number, elements, then)
}

func (all constants) add(c *nftables.Conn) error {
	for _, s := range all {
		if err := c.AddSet(s.set, s.elements); err != nil {
			return err
		}
	}
	return nil
}
