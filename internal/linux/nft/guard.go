package nft

import (
	"cmp"

	"github.com/google/nftables"
)

// A Guard builds one table as a whole, and remembers it. Each call must name the same table. The zero value is ready
// to use, by one goroutine at a time.
type Guard struct {
	Client
	want *Layout // of the last Build; nil = no table
}

// Build replaces the table in one transaction.
func (g *Guard) Build(t *nftables.Table, sets []*nftables.Set, chains []Chain, keys Contents) error {
	g.want = &Layout{Tables: []*nftables.Table{t}, Chains: chains, Contents: keys}
	return g.Commit(func(c *nftables.Conn) error {
		RemoveTable(c, t)
		c.AddTable(t)
		for _, s := range sets {
			if err := c.AddSet(s, nil); err != nil {
				return err
			}
		}
		for _, ch := range chains {
			ch.Add(c)
		}
		return keys.Add(c, 0)
	})
}

// Update is Build for the same sets and chains as before. If the table is intact, the sets without keys keep their elements.
func (g *Guard) Update(t *nftables.Table, sets []*nftables.Set, chains []Chain, keys Contents) error {
	if g.want == nil || g.Check(t) != nil {
		return g.Build(t, sets, chains, keys)
	}
	g.want.Contents = keys
	return g.Commit(func(c *nftables.Conn) error {
		for s := range keys {
			c.FlushSet(s)
		}
		return keys.Add(c, 0)
	})
}

// Check returns nil if the kernel has what the last call asked for, and nothing from a saved ruleset.
func (g *Guard) Check(t *nftables.Table) error {
	return g.Verify(func() Layout { return *cmp.Or(g.want, &Layout{Absent: []*nftables.Table{t}}) })
}

// Remove removes the table. It returns nil if there is none.
func (g *Guard) Remove(t *nftables.Table) error {
	g.want = nil
	return g.Client.Remove(t)
}
