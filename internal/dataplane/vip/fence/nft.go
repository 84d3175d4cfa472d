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

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// NFT is the fence in nftables, in the network namespace of the calling thread. The zero value is
// ready to use, by one goroutine at a time. Each call ends within a few seconds. Errors match
// os.ErrNotExist if the fence is missing or incomplete.
type NFT struct {
	nft        nft.Client
	content    *content // nil: another process built the fence, if anybody
	grants     grants
	opening    opening                // in the kernel
	unsure     bool                   // the last change of opening failed, and the kernel may have made it all the same
	receptions [slot.Count]*reception // since the slot was last shut

	lacksEgress bool // the kernel has refused a relay with the hook egress, and accepted it without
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
func (f *NFT) Build(addrs []netip.Addr, r RealServer) error { return f.BuildSlots(inDefault(addrs), r) }

// BuildSlots is Build for addresses in any slots.
func (f *NFT) BuildSlots(vips Slots, r RealServer) error {
	next := newContent(vips, r)
	build := func(c *nftables.Conn) error { return addFence(c, next) }
	f.grants = grants{}
	f.doubt() // until it has succeeded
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
	*f = NFT{nft: f.nft, content: next}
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
		f.content = newContent(inDefault(addrs), r)
		f.content.stale = true
	}
	return f.content, nil
}

// Change adds addresses to the fence and removes others from it.
func (f *NFT) Change(cover, uncover []netip.Addr) error {
	now, err := f.known()
	if err != nil {
		return fmt.Errorf("change the addresses of the fence: %w", err)
	}
	next := maps.Clone(now.vips)
	for _, a := range uncover {
		delete(next, a)
	}
	maps.Copy(next, inDefault(cover))
	return f.Cover(next)
}

// Cover makes the fence cover exactly these addresses, all at once. The slots keep their permits, and go on
// admitting relayed packets.
func (f *NFT) Cover(vips Slots) error {
	was, err := f.known()
	switch {
	case err != nil, maps.Equal(was.vips, vips):
	case was.grouped() || vips.Used().Groups() != 0:
		err = f.replace(newContent(vips, was.server))
	default:
		err = f.amend(newContent(vips, was.server))
	}
	if err != nil {
		return fmt.Errorf("change the addresses of the fence: %w", err)
	}
	return nil
}

// amend changes the addresses of a fence without groups.
func (f *NFT) amend(next *content) error {
	err := f.nft.Commit(func(c *nftables.Conn) error {
		chains, anonymous := next.chains()
		err := errors.Join(vipKeys(f.content.vips.without(next.vips)).Remove(c), vipKeys(next.vips.without(f.content.vips)).Add(c, 0), anonymous.add(c))
		chains[len(chains)-1].Rewrite(c)
		return err
	})
	if err == nil {
		f.content.vips = next.vips
	}
	return err
}

// replace builds the fence again, as open as it was. Older kernels cannot remove a chain together with the map that leads to it,
// except with the whole table.
func (f *NFT) replace(next *content) error {
	if err := f.prepareRemoval(); err != nil && !isGone(err) {
		f.doubt()
		return err
	}

	now := time.Now()
	open := f.grants.opening(next, now)
	err := f.nft.Commit(func(c *nftables.Conn) error {
		err := errors.Join(addFence(c, next), open.write(c, next, &opening{}, 0, now))
		for id, r := range f.receptions {
			err = errors.Join(err, r.add(c, next.door(slot.ID(id)), now))
		}
		return err
	})
	if err != nil {
		f.doubt()
		return err
	}
	f.content, f.opening, f.unsure = next, open, false
	return nil
}

// prepareRemoval keeps the open slots open while a transaction removes the tables. The kernel empties their maps at
// once, but runs their rules a little longer. An owner of every VIP uses no map.
func (f *NFT) prepareRemoval() error {
	var open slot.Set
	for id := range f.content.doors().All() {
		open = open.With(id, f.grants[id] != grant{} || f.receptions[id] != nil)
	}
	if open == 0 || f.opening.owner() || f.content.stale {
		return nil
	}

	return f.nft.Commit(func(c *nftables.Conn) error { return f.content.bypassMaps(c, open) })
}

// doubt notes that the kernel may have replaced the fence, although the transaction failed.
func (f *NFT) doubt() {
	if f.unsure = true; f.content != nil {
		f.content.stale = true
	}
}

// Remove removes the fence. It returns nil if there is none.
func (f *NFT) Remove() error {
	if err := f.nft.Remove(fenceTables...); err != nil {
		return fmt.Errorf("remove the fence: %w", err)
	}
	*f = NFT{nft: f.nft}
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
		maps.Copy(l.Contents, vipKeys(now.covered()))
		chains, _ := now.chains()
		l.Chains = slices.Concat(l.Chains, chains, routing(f.opening.owner()), mainDoor.permitChains(time.Time{}))
		return l
	})
}

// Generation returns a number that changes with each change of the host's ruleset. It does not wait for
// other programs' transactions.
func (f *NFT) Generation() (_ uint32, err error) {
	defer f.nft.CloseAfter(&err)
	return f.nft.Generation()
}
