package fence

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/ipvs-ha/ipvs-ha/internal/nft"
)

// NFT is the fence in nftables, in the network namespace of the calling thread. The zero value is
// ready to use, by one goroutine at a time. Each call ends within a few seconds. Errors match
// os.ErrNotExist if the fence is missing or incomplete.
type NFT struct {
	nft      nft.Client
	content  *content // nil: another process built the fence, if anybody
	owner    bool     // Permit was called, and neither Shut nor Build since
	receives bool     // Receive was called, and Shut has not been called since
}

// content is what the sets of a fence hold.
type content struct {
	covered []netip.Addr
	server  RealServer
}

// Close closes the sockets. The next call opens new ones.
func (f *NFT) Close() { f.nft.Close() }

// Covered returns the addresses that the fence covers.
func (f *NFT) Covered() (addrs []netip.Addr, err error) {
	there := false
	_, err = f.nft.Read(inetTable, func(c *nftables.Conn) (err error) {
		if there, err = hasSet(c, vips4); there {
			addrs, err = readAddresses(c, vips4, vips6)
		}
		return err
	})
	if err == nil && !there {
		err = fmt.Errorf("read table %s: %w", inetTable.Name, os.ErrNotExist)
	}
	return addrs, err
}

func hasSet(c *nftables.Conn, want *nftables.Set) (bool, error) {
	there, err := c.GetSets(want.Table)
	if err != nil {
		return false, fmt.Errorf("read the sets of table %s: %w", want.Table.Name, err)
	}
	return slices.ContainsFunc(there, func(s *nftables.Set) bool { return s.Name == want.Name }), nil
}

// Build replaces the fence with a new one that is shut, covers exactly these addresses and admits the
// packets that r describes, in one transaction.
func (f *NFT) Build(addrs []netip.Addr, r RealServer) error {
	build := func(c *nftables.Conn) error {
		for _, t := range fenceTables {
			nft.RemoveTable(c, t)
			c.AddTable(t)
		}
		return addFence(c, addrs, r)
	}
	err := f.nft.Commit(build)
	if errors.Is(err, os.ErrDeadlineExceeded) { // the kernel made it wait, and its reply is lost; a stopping agent has no later chance
		err = f.nft.Commit(build)
	}
	if IsUnsupported(err) || isGone(err) {
		return fmt.Errorf("build the fence: requires nftables with nft_fib_inet, and Linux 5.4 or newer (vip.fence: off works without them): %w", err)
	}
	if errors.Is(err, os.ErrPermission) {
		return fmt.Errorf("build the fence: requires CAP_NET_ADMIN, and a container or security module that allows nftables (vip.fence: off needs no rules): %w", err)
	}
	if err != nil {
		return fmt.Errorf("build the fence: %w", err)
	}
	f.content, f.owner = &content{slices.Clone(addrs), r}, false
	return nil
}

// known returns the content of the fence, which it reads if another process built it.
func (f *NFT) known() (*content, error) {
	if f.content == nil {
		addrs, err := f.Covered()
		if err != nil {
			return nil, err
		}
		r, err := f.Admitted()
		if err != nil {
			return nil, err
		}
		f.content = &content{addrs, r}
	}
	return f.content, nil
}

// Change adds addresses to the fence and removes others from it.
func (f *NFT) Change(cover, uncover []netip.Addr) error {
	now, err := f.known()
	if err != nil {
		return fmt.Errorf("change the addresses of the fence: %w", err)
	}
	next := map[netip.Addr]bool{}
	for _, a := range now.covered {
		next[a] = true
	}
	for _, a := range uncover {
		delete(next, a)
	}
	for _, a := range cover {
		next[a] = true
	}
	covered := slices.Collect(maps.Keys(next))
	err = f.nft.Commit(func(c *nftables.Conn) error {
		if err := vipKeys(uncover).Remove(c); err != nil {
			return err
		}
		if err := vipKeys(cover).Add(c, 0); err != nil {
			return err
		}
		c.FlushChain(advertisements)
		return addAdvertisements(c, covered)
	})
	if err != nil {
		return fmt.Errorf("change the addresses of the fence: %w", err)
	}
	now.covered = covered
	return nil
}

// Permit replaces the permit. Packets pass until the wall clock reaches end, and for at most d from
// now; d limits the permit if the clock is set back. If d is below MinPermit, the error matches
// os.ErrInvalid.
func (f *NFT) Permit(end time.Time, d time.Duration) error {
	if d < MinPermit {
		return fmt.Errorf("permit for %s: %w", d, os.ErrInvalid)
	}
	err := f.nft.Commit(func(c *nftables.Conn) error {
		err := permitUntil(c, end, d)
		if !f.owner {
			setRouting(c, true)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("open the fence: %w", err)
	}
	f.owner = true
	return nil
}

// Shut ends the permit, and admits no relayed packets.
func (f *NFT) Shut() error {
	err := f.nft.Commit(func(c *nftables.Conn) error {
		revokePermits(c)
		if f.owner {
			setRouting(c, false)
		}
		if f.receives { // the fence of an older release lacks these sets
			stopReceiving(c)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("shut the fence: %w", err)
	}
	f.owner, f.receives = false, false
	f.nft.Forget() // the transaction changes the generation only if there was a permit, which may have expired
	return nil
}

// Remove removes the fence. It returns nil if there is none.
func (f *NFT) Remove() error {
	if err := f.nft.Remove(fenceTables...); err != nil {
		return fmt.Errorf("remove the fence: %w", err)
	}
	f.content = nil
	f.nft.Forget()
	return nil
}

// Check returns nil if the fence is complete, and has nothing from a saved ruleset. It reads the rules
// only if another program has changed the ruleset since the last call.
func (f *NFT) Check() error {
	now, err := f.known()
	if err != nil {
		return err
	}
	return f.nft.Verify(func() nft.Layout {
		l := now.server.layout()
		l.Tables = fenceTables
		maps.Copy(l.Contents, vipKeys(now.covered))
		chunks := (len(l.Contents[vips6]) + nft.MaxElements - 1) / nft.MaxElements
		l.Chains = slices.Concat(l.Chains, fenceChains, routing(f.owner), permitChains(time.Time{}), []nft.Chain{{Chain: advertisements, Rules: make([][]expr.Any, chunks)}})
		return l
	})
}

// Generation returns a number that changes with each change of the host's ruleset. It does not wait for
// other programs' transactions.
func (f *NFT) Generation() (_ uint32, err error) {
	defer f.nft.CloseAfter(&err)
	return f.nft.Generation()
}
