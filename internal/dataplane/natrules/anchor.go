package natrules

import (
	"maps"

	"github.com/google/nftables"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// anchorName is the name of the anchor's tables.
const anchorName = "ipvs-ha-anchor"

// An anchor protects connections from the moment at which another program flushes the ruleset until the Keeper has
// restored the rules. Its tables are owned, so a flush skips them. The rules themselves cannot be, because they must
// outlast the agent.
//
// The kernel tracks and translates packets only while some rule uses conntrack, and some chain has the type nat. Without
// either, the host would reset the servers' packets. The anchor has both. It also drops the first packets that the
// missing rules would have translated or marked, so that their clients try again.
//
// The zero value is ready to use.
type anchor struct {
	nft nft.Client

	keys        map[*nftables.Set]map[string]string // that the kernel has, by the anchor's sets; nil: it has no table
	version     uint64                              // of the writer's contents, from which they were copied
	unsupported bool                                // the kernel has no owned tables
}

// anchorSets are the anchor's table of one family, with copies of the keys of two sets.
type anchorSets struct {
	table       *nftables.Table
	snat, lists portSet
	originals   map[*nftables.Set]*nftables.Set // by their copies
}

func newAnchorSets(f *family) anchorSets {
	a := anchorSets{table: nft.OwnedTable(anchorName, f.table.Family), originals: map[*nftables.Set]*nftables.Set{}}
	copyOf := func(s *nftables.Set) *nftables.Set {
		c := &nftables.Set{ID: s.ID, Table: a.table, Name: s.Name, KeyType: s.KeyType, KeyByteOrder: s.KeyByteOrder}
		a.originals[c] = s
		return c
	}

	a.snat = portSet{copyOf(f.snat.single), copyOf(f.snat.blocks)}
	a.lists = portSet{copyOf(f.marks.single), copyOf(f.marks.blocks)}
	return a
}

// anchorChains returns the chains for these keys. They drop nothing while the rules exist.
func (f *family) anchorChains(keys map[*nftables.Set]map[string]string) (all []nft.Chain) {
	a, e := f.anchor, f.ends()
	used := func(s portSet) bool { return len(keys[s.single])+len(keys[s.blocks]) > 0 }

	// The kernel skips this chain for a packet that has got its source. An entry without one would never get it.
	if used(a.snat) {
		untranslated := f.hook("untranslated", nftables.ChainHookPostrouting, beforeOtherNAT+1,
			f.leftAsTheyAre(a.snat),
			forEachProtocol(a.snat.rules(nil, e.service, nft.Drop)),
		)
		untranslated.Type = nftables.ChainTypeNAT
		all = append(all, untranslated)
	}

	// IPVS finds an open connection without its mark, but the host would refuse a new one.
	if used(a.lists) {
		unmarked := f.chain("unmarked",
			one(markBetween(ipvs.FirstProbeMark, ipvs.LastListMark), accept),
			a.lists.rules(nil, e.to, nft.Drop),
		)
		all = append(all, unmarked, f.hook("opening", nftables.ChainHookInput, beforeIPVS+1, one(tcpFlags(syn|ack, syn), nft.GoTo(unmarked.Chain))))
	}

	for _, ch := range all {
		ch.Table = a.table
	}
	return all
}

// follow gives the anchor the services of w, whose last write must have succeeded. After an error there is no anchor.
func (a *anchor) follow(w *writer) error {
	if a.unsupported || a.version == w.version {
		return nil
	}

	want := map[*nftables.Set]map[string]string{}
	for _, f := range families {
		for set, original := range f.anchor.originals {
			if values := w.contents[original]; values != nil {
				want[set] = maps.Clone(values)
			}
		}
	}

	if !maps.EqualFunc(a.keys, want, maps.Equal) {
		if err := a.commit(want); err != nil {
			a.close()
			if a.unsupported = nft.IsUnsupported(err); a.unsupported {
				return nil
			}
			return err
		}
	}

	a.keys, a.version = want, w.version
	return nil
}

// commit sends the differences from a.keys in one transaction.
func (a *anchor) commit(want map[*nftables.Set]map[string]string) error {
	return a.nft.CommitCorrected(func(c *nftables.Conn) error {
		for _, f := range families {
			if err := f.editAnchor(c, a.keys, want); err != nil {
				return err
			}
		}
		return nil
	})
}

func (f *family) editAnchor(c *nftables.Conn, have, want map[*nftables.Set]map[string]string) error {
	before, after := f.anchorChains(have), f.anchorChains(want)

	// Each combination of source NAT and port lists has its own number of chains.
	if len(before) != len(after) {
		if len(before) > 0 {
			c.DelTable(f.anchor.table)
		}
		if len(after) == 0 {
			return nil
		}

		c.AddTable(f.anchor.table)
		for _, set := range []*nftables.Set{f.anchor.snat.single, f.anchor.snat.blocks, f.anchor.lists.single, f.anchor.lists.blocks} {
			if err := c.AddSet(set, nil); err != nil {
				return err
			}
		}
		for _, ch := range after {
			ch.Add(c)
		}
		have = nil
	}

	for set := range f.anchor.originals {
		if err := nft.EditSet(c, set, without(have[set], want[set]), without(want[set], have[set])); err != nil {
			return err
		}
	}
	return nil
}

// without returns the keys of all that others lacks.
func without(all, others map[string]string) (list []nftables.SetElement) {
	for key := range all {
		if _, there := others[key]; !there {
			list = append(list, nftables.SetElement{Key: []byte(key)})
		}
	}
	return list
}

// close removes the tables. The next call of follow adds them again.
func (a *anchor) close() {
	a.nft.Close()
	a.keys, a.version = nil, 0
}
