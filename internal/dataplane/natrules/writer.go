package natrules

import (
	"maps"
	"slices"
	"time"

	"github.com/google/nftables"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
	"github.com/ipvs-ha/ipvs-ha/internal/model/natsets"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxVerified is the size of the largest set whose elements are compared. Reading more would hold up the converge loop.
const maxVerified = 1000

// A writer keeps the nftables tables. Each write is one transaction with the differences. The zero value is ready to use.
type writer struct {
	nft nft.Client

	table    ipvs.Table
	tally    natsets.Tally    // its elements
	repeated []element        // those beside tally
	touched  map[element]bool // whether table needs each element, where contents may not show that yet

	// exempt has further elements once firewalld was found. searched is the last time that it was looked for.
	exempt    natsets.Tally
	firewalld bool
	searched  time.Time

	contents map[*nftables.Set]map[string]string // what the kernel should have, by key; no set is empty
	version  uint64                              // counts the changes of contents
	shapes   map[*family]shape                   // what it has; nil: unknown, so the next write replaces the tables

	allowance allowance
	share     Share

	missing   missingModules
	explained time.Time // when they were found
}

// An edit has the elements that a transaction removes from each set, and those that it adds afterwards.
type edit struct {
	remove, add map[*nftables.Set][]nftables.SetElement
}

// plan brings contents up to date. Elements that the table no longer needs stay, unless trim is set.
func (w *writer) plan(trim bool) edit {
	ed := edit{map[*nftables.Set][]nftables.SetElement{}, map[*nftables.Set][]nftables.SetElement{}}
	for e, needed := range w.touched {
		value, there := w.contents[e.set][e.key]
		if !needed && !trim {
			continue
		}
		delete(w.touched, e)
		if needed == (there && value == e.value) {
			continue
		}
		w.version++
		if there {
			ed.remove[e.set] = append(ed.remove[e.set], nftables.SetElement{Key: []byte(e.key)})
			delete(w.contents[e.set], e.key)
		}
		if needed {
			if w.contents[e.set] == nil {
				w.contents[e.set] = map[string]string{}
			}
			w.contents[e.set][e.key] = e.value
			ed.add[e.set] = append(ed.add[e.set], nftables.SetElement{Key: []byte(e.key), Val: []byte(e.value)})
		}
	}
	maps.DeleteFunc(w.contents, func(_ *nftables.Set, values map[string]string) bool { return len(values) == 0 })
	return ed
}

// shape returns the shape that contents gives a family.
func (w *writer) shape(f *family) shape {
	s := shape{}
	for _, set := range f.sets {
		if w.contents[set] != nil {
			s[set] = true
		}
	}
	if s.has(f.snat) {
		for _, set := range []*nftables.Set{f.stale, f.full, f.flooded, f.clashes, f.ended, f.awaited, f.missed, f.settled, f.firstFlows} {
			s[set] = true
		}
	}
	return s
}

// translating returns the families for which the kernel has the rules of source NAT.
func (w *writer) translating() (list []*family) {
	for f, s := range w.shapes {
		if s.has(f.snat) {
			list = append(list, f)
		}
	}
	return list
}

// write gives the kernel what the table needs, and with trim takes away the rest.
func (w *writer) write(trim bool) error {
	ed := w.plan(trim)
	if w.shapes != nil && len(ed.add)+len(ed.remove) > 0 && w.commit(ed) != nil {
		w.shapes = nil // another program may have changed the tables
	}
	switch {
	case w.shapes != nil, len(w.contents) == 0 && !trim:
		return nil
	case len(w.contents) == 0:
		if err := w.nft.Remove(family4.table, family6.table); err != nil {
			return err
		}
		w.shapes = map[*family]shape{}
		return nil
	}
	ed = edit{add: map[*nftables.Set][]nftables.SetElement{}}
	for set, values := range w.contents {
		for key, value := range values {
			ed.add[set] = append(ed.add[set], nftables.SetElement{Key: []byte(key), Val: []byte(value)})
		}
	}
	return w.explain(w.commit(ed))
}

func (w *writer) commit(ed edit) error {
	next := map[*family]shape{}
	err := w.nft.CommitCorrected(func(c *nftables.Conn) error {
		for _, f := range families {
			have, want := w.shapes[f], w.shape(f)
			if next[f] = want; w.shapes == nil || len(have) > 0 && len(want) == 0 {
				nft.RemoveTable(c, f.table)
			}
			if len(want) == 0 {
				continue
			}
			if err := f.reshape(c, have, want, w.allowance, w.share); err != nil {
				return err
			}
			for set := range want {
				if err := nft.EditSet(c, set, ed.remove[set], ed.add[set]); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err == nil {
		w.shapes = next
	}
	return err
}

// reshape changes the sets and chains of a table, or adds it.
func (f *family) reshape(c *nftables.Conn, have, want shape, a allowance, own Share) error {
	if maps.Equal(have, want) {
		return nil
	}
	c.AddTable(f.table)
	for _, set := range f.sets {
		if want[set] && !have[set] {
			if err := c.AddSet(set, nil); err != nil {
				return err
			}
		}
	}
	before, after := f.chains(have, a, own), f.chains(want, a, own)
	for _, ch := range after {
		ch.Replace(c)
	}
	for _, ch := range slices.Backward(before) {
		if !slices.ContainsFunc(after, func(other nft.Chain) bool { return other.Name == ch.Name }) {
			ch.Remove(c)
		}
	}
	for set := range have {
		if !want[set] {
			c.DelSet(set)
		}
	}
	return nil
}

// findStrays reports whether the kernel has one of the tables, for a writer that wants none. The next write removes it.
func (w *writer) findStrays() bool {
	for _, f := range families {
		if exists, _ := w.nft.Exists(f.table); exists { // after an error, the next round asks again
			w.shapes = nil
			return true
		}
	}
	return false
}

// verify returns how another program has changed the tables, which the next write then replaces.
func (w *writer) verify() error {
	if w.shapes == nil {
		return nil
	}
	err := w.nft.Verify(func() nft.Layout {
		l := nft.Layout{Contents: nft.Contents{}}
		for _, f := range families {
			if s := w.shapes[f]; len(s) == 0 {
				l.Absent = append(l.Absent, f.table)
			} else {
				l.Tables, l.Chains = append(l.Tables, f.table), append(l.Chains, f.chains(s, w.allowance, w.share)...)
			}
		}
		for set, values := range w.contents {
			if len(values) <= maxVerified {
				for key := range values {
					l.Contents[set] = append(l.Contents[set], []byte(key))
				}
			}
		}
		return l
	})
	if err != nil {
		w.shapes = nil
	}
	return err
}
