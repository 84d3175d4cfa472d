package nft

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// MaxElements bounds the set elements in one message, whose attribute cannot exceed 64 KiB.
const MaxElements = 500

// signature is the user data of each rule: an empty attribute of a type that nft does not know, and so
// does not print. Rules from a saved ruleset lack it.
var signature = []byte{0xf5, 0}

// A Chain is a chain and the expressions of each of its rules.
type Chain struct {
	*nftables.Chain
	Rules [][]expr.Any
}

// BaseChain returns a filter chain on a hook, which accepts by default.
func BaseChain(t *nftables.Table, name string, hook *nftables.ChainHook, priority nftables.ChainPriority) *nftables.Chain {
	policy := nftables.ChainPolicyAccept
	return &nftables.Chain{Table: t, Name: name, Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: &priority, Policy: &policy}
}

// AddRule appends a rule that Verify recognizes.
func AddRule(c *nftables.Conn, to *nftables.Chain, exprs []expr.Any) {
	c.AddRule(&nftables.Rule{Table: to.Table, Chain: to, Exprs: exprs, UserData: signature})
}

// Add adds the chain and its rules.
func (ch Chain) Add(c *nftables.Conn) {
	c.AddChain(ch.Chain)
	for _, exprs := range ch.Rules {
		AddRule(c, ch.Chain, exprs)
	}
}

// Replace replaces the rules of the chain, and adds the chain if there is none.
func (ch Chain) Replace(c *nftables.Conn) {
	c.AddChain(ch.Chain)
	ch.Rewrite(c)
}

// Rewrite replaces the rules of a chain that exists.
func (ch Chain) Rewrite(c *nftables.Conn) {
	c.FlushChain(ch.Chain)
	for _, exprs := range ch.Rules {
		AddRule(c, ch.Chain, exprs)
	}
}

// Prepend puts the rules before those that the chain has.
func (ch Chain) Prepend(c *nftables.Conn) {
	for _, exprs := range slices.Backward(ch.Rules) {
		c.InsertRule(&nftables.Rule{Table: ch.Table, Chain: ch.Chain, Exprs: exprs, UserData: signature})
	}
}

// Remove removes the chain, if there is one.
func (ch Chain) Remove(c *nftables.Conn) {
	c.AddChain(ch.Chain)
	c.FlushChain(ch.Chain)
	c.DelChain(ch.Chain)
}

// RemoveTable removes the table, if there is one.
func RemoveTable(c *nftables.Conn, t *nftables.Table) {
	c.AddTable(t)
	c.DelTable(t)
}

// Contents are the keys of some sets.
type Contents map[*nftables.Set][][]byte

// Elements returns set elements that expire after timeout; 0 = never.
func Elements(keys [][]byte, timeout time.Duration) []nftables.SetElement {
	list := make([]nftables.SetElement, len(keys))
	for i, key := range keys {
		list[i] = nftables.SetElement{Key: key, Timeout: timeout}
	}
	return list
}

// AddKeys adds elements that expire after timeout; 0 = never.
func AddKeys(c *nftables.Conn, s *nftables.Set, keys [][]byte, timeout time.Duration) error {
	for chunk := range slices.Chunk(keys, MaxElements) {
		if err := c.SetAddElements(s, Elements(chunk, timeout)); err != nil {
			return err
		}
	}
	return nil
}

// Add adds the keys to their sets, like AddKeys.
func (all Contents) Add(c *nftables.Conn, timeout time.Duration) error {
	for s, keys := range all {
		if err := AddKeys(c, s, keys, timeout); err != nil {
			return err
		}
	}
	return nil
}

// Remove removes the keys from their sets.
func (all Contents) Remove(c *nftables.Conn) error {
	for s, keys := range all {
		for chunk := range slices.Chunk(keys, MaxElements) {
			if err := c.SetDeleteElements(s, Elements(chunk, 0)); err != nil {
				return err
			}
		}
	}
	return nil
}

// EditSet removes elements from a set or map, and then adds others.
func EditSet(c *nftables.Conn, s *nftables.Set, remove, add []nftables.SetElement) error {
	for chunk := range slices.Chunk(remove, MaxElements) {
		if err := c.SetDeleteElements(s, chunk); err != nil {
			return err
		}
	}
	for chunk := range slices.Chunk(add, MaxElements) {
		if err := c.SetAddElements(s, chunk); err != nil {
			return err
		}
	}
	return nil
}

// ReadKeys returns the keys of a set, sorted.
func ReadKeys(c *nftables.Conn, s *nftables.Set) ([][]byte, error) {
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

// A Layout is what some tables should hold.
type Layout struct {
	Tables, Absent []*nftables.Table
	Chains         []Chain // only the number of rules counts
	Contents       Contents
}

// verify returns an error that matches os.ErrNotExist if another program has changed the tables.
func (l Layout) verify(c *nftables.Conn, socket *netlink.Conn) error {
	for _, t := range slices.Concat(l.Tables, l.Absent) {
		found, err := FindTable(c, t)
		switch wanted := slices.Contains(l.Tables, t); {
		case err != nil:
			return err
		case wanted && (found == nil || found.Flags != 0):
			return fmt.Errorf("table %s is missing or dormant: %w", t.Name, os.ErrNotExist)
		case !wanted && found != nil:
			return fmt.Errorf("table %s is left over: %w", t.Name, os.ErrNotExist)
		}
	}
	for _, ch := range l.Chains {
		ours, others, err := countRules(socket, ch.Chain)
		if err != nil {
			return fmt.Errorf("read chain %s: %w", ch.Name, err)
		}
		if others > 0 || ours != len(ch.Rules) {
			return fmt.Errorf("chain %s %s lacks the agent's rules, or has others: %w", ch.Table.Name, ch.Name, os.ErrNotExist)
		}
	}
	for s, want := range l.Contents {
		keys, err := ReadKeys(c, s)
		if err != nil {
			return err
		}
		if !slices.EqualFunc(keys, slices.CompactFunc(slices.SortedFunc(slices.Values(want), bytes.Compare), bytes.Equal), bytes.Equal) {
			return fmt.Errorf("set %s %s has other elements: %w", s.Table.Name, s.Name, os.ErrNotExist)
		}
	}
	return nil
}

// countRules counts the rules of a chain with and without the signature. The library would decode their expressions, and
// fails at those that name a direction of a conntrack entry.
func countRules(socket *netlink.Conn, ch *nftables.Chain) (ours, others int, err error) {
	names := netlink.NewAttributeEncoder()
	names.String(unix.NFTA_RULE_TABLE, ch.Table.Name)
	names.String(unix.NFTA_RULE_CHAIN, ch.Name)
	request, err := names.Encode()
	if err != nil {
		return 0, 0, err
	}
	rules, err := socket.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETRULE, Flags: netlink.Request | netlink.Dump},
		Data:   append([]byte{byte(ch.Table.Family), 0, 0, 0}, request...), // struct nfgenmsg
	})
	for _, r := range rules {
		attributes, _ := netlink.UnmarshalAttributes(r.Data[min(4, len(r.Data)):])
		if slices.ContainsFunc(attributes, func(a netlink.Attribute) bool {
			return a.Type == unix.NFTA_RULE_USERDATA && bytes.Equal(a.Data, signature)
		}) {
			ours++
		}
	}
	return ours, len(rules) - ours, err
}

// FindTable returns the kernel's table, or nil if there is none.
func FindTable(c *nftables.Conn, t *nftables.Table) (*nftables.Table, error) {
	found, err := c.ListTableOfFamily(t.Name, t.Family)
	switch {
	case errors.Is(err, os.ErrNotExist) || IsUnsupported(err):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read table %s: %w", t.Name, err)
	}
	return found, nil
}
