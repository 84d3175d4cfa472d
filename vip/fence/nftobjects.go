package fence

import (
	"bytes"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// maxElements bounds the set elements in one message, whose attribute cannot exceed 64 KiB.
const maxElements = 500

// signature is the user data of each rule: an empty attribute of a type that nft does not know, and so
// does not print. Rules from a saved ruleset lack it.
var signature = []byte{0xf5, 0}

// A chain is a chain and the expressions of each of its rules.
type chain struct {
	*nftables.Chain
	rules [][]expr.Any
}

func baseChain(t *nftables.Table, name string, hook *nftables.ChainHook, priority nftables.ChainPriority) *nftables.Chain {
	policy := nftables.ChainPolicyAccept
	return &nftables.Chain{Table: t, Name: name, Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: &priority, Policy: &policy}
}

func addRule(c *nftables.Conn, to *nftables.Chain, exprs []expr.Any) {
	c.AddRule(&nftables.Rule{Table: to.Table, Chain: to, Exprs: exprs, UserData: signature})
}

func (ch chain) add(c *nftables.Conn) {
	c.AddChain(ch.Chain)
	for _, exprs := range ch.rules {
		addRule(c, ch.Chain, exprs)
	}
}

// replace replaces the rules of the chain, and adds the chain if there is none.
func (ch chain) replace(c *nftables.Conn) {
	c.AddChain(ch.Chain)
	ch.rewrite(c)
}

// rewrite replaces the rules of a chain that exists.
func (ch chain) rewrite(c *nftables.Conn) {
	c.FlushChain(ch.Chain)
	for _, exprs := range ch.rules {
		addRule(c, ch.Chain, exprs)
	}
}

// remove removes the chain, if there is one.
func (ch chain) remove(c *nftables.Conn) {
	c.AddChain(ch.Chain)
	c.FlushChain(ch.Chain)
	c.DelChain(ch.Chain)
}

// removeTable removes the table, if there is one.
func removeTable(c *nftables.Conn, t *nftables.Table) {
	c.AddTable(t)
	c.DelTable(t)
}

// contents are the keys of some sets.
type contents map[*nftables.Set][][]byte

// addressKeys sorts addresses into a set for each family.
func addressKeys(addrs []netip.Addr, v4, v6 *nftables.Set) contents {
	keys := contents{v4: nil, v6: nil}
	for _, a := range addrs {
		s := v6
		if a.Is4() {
			s = v4
		}
		keys[s] = append(keys[s], a.AsSlice())
	}
	return keys
}

func macKeys(macs []MAC) (keys [][]byte) {
	for _, m := range macs {
		keys = append(keys, m[:])
	}
	return keys
}

func elements(keys [][]byte, timeout time.Duration) []nftables.SetElement {
	list := make([]nftables.SetElement, len(keys))
	for i, key := range keys {
		list[i] = nftables.SetElement{Key: key, Timeout: timeout}
	}
	return list
}

// addKeys adds elements that expire after timeout; 0 = never.
func addKeys(c *nftables.Conn, s *nftables.Set, keys [][]byte, timeout time.Duration) error {
	for chunk := range slices.Chunk(keys, maxElements) {
		if err := c.SetAddElements(s, elements(chunk, timeout)); err != nil {
			return err
		}
	}
	return nil
}

func (all contents) add(c *nftables.Conn, timeout time.Duration) error {
	for s, keys := range all {
		if err := addKeys(c, s, keys, timeout); err != nil {
			return err
		}
	}
	return nil
}

func (all contents) remove(c *nftables.Conn) error {
	for s, keys := range all {
		for chunk := range slices.Chunk(keys, maxElements) {
			if err := c.SetDeleteElements(s, elements(chunk, 0)); err != nil {
				return err
			}
		}
	}
	return nil
}

// readKeys returns the keys of a set, sorted.
func readKeys(c *nftables.Conn, s *nftables.Set) ([][]byte, error) {
	list, err := c.GetSetElements(s)
	if err != nil {
		return nil, fmt.Errorf("read set %s: %w", s.Name, err)
	}
	keys := make([][]byte, len(list))
	for i, e := range list {
		keys[i] = e.Key
	}
	slices.SortFunc(keys, bytes.Compare)
	return keys, nil
}

// readAddresses returns the addresses in sets.
func readAddresses(c *nftables.Conn, sets ...*nftables.Set) (addrs []netip.Addr, err error) {
	for _, s := range sets {
		keys, err := readKeys(c, s)
		if err != nil {
			return nil, err
		}
		for _, key := range keys {
			if a, ok := netip.AddrFromSlice(key); ok {
				addrs = append(addrs, a)
			}
		}
	}
	return addrs, nil
}

// A layout is what some tables should hold.
type layout struct {
	tables, absent []*nftables.Table
	chains         []chain // only the number of rules counts
	contents       contents
}

// verify returns an error that matches os.ErrNotExist if another program has changed the tables.
func (l layout) verify(c *nftables.Conn) error {
	for _, t := range slices.Concat(l.tables, l.absent) {
		found, err := findTable(c, t)
		switch wanted := slices.Contains(l.tables, t); {
		case err != nil:
			return err
		case wanted && (found == nil || found.Flags != 0):
			return fmt.Errorf("table %s is missing or dormant: %w", t.Name, os.ErrNotExist)
		case !wanted && found != nil:
			return fmt.Errorf("table %s is left over: %w", t.Name, os.ErrNotExist)
		}
	}
	for _, ch := range l.chains {
		rules, err := c.GetRules(ch.Table, ch.Chain)
		if err != nil {
			return fmt.Errorf("read chain %s: %w", ch.Name, err)
		}
		foreign := slices.ContainsFunc(rules, func(r *nftables.Rule) bool { return !bytes.Equal(r.UserData, signature) })
		if foreign || len(rules) != len(ch.rules) {
			return fmt.Errorf("chain %s %s lacks the agent's rules, or has others: %w", ch.Table.Name, ch.Name, os.ErrNotExist)
		}
	}
	for s, want := range l.contents {
		keys, err := readKeys(c, s)
		if err != nil {
			return err
		}
		if !slices.EqualFunc(keys, slices.CompactFunc(slices.SortedFunc(slices.Values(want), bytes.Compare), bytes.Equal), bytes.Equal) {
			return fmt.Errorf("set %s %s has other elements: %w", s.Table.Name, s.Name, os.ErrNotExist)
		}
	}
	return nil
}

// findTable returns the kernel's table, or nil if there is none.
func findTable(c *nftables.Conn, t *nftables.Table) (*nftables.Table, error) {
	found, err := c.ListTableOfFamily(t.Name, t.Family)
	switch {
	case isGone(err) || IsUnsupported(err):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read table %s: %w", t.Name, err)
	}
	return found, nil
}
