package natrules

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Shares of nf_conntrack_max, in percent. A full table drops the host's own new connections too, such as those of health
// checks and of the cluster. So services with SNAT leave them the rest. Entries that the kernel would evict for a new
// connection, such as half-open ones, count as room.
const (
	crowded = 60 // the table grows, or else the count is read more often
	full    = 90
	ceiling = 95 // for a flood between two counts
)

func reaches(entries, limit, percent int) bool {
	return limit > 0 && int64(entries)*100 >= int64(limit)*int64(percent)
}

// Refuses reports whether services with SNAT refuse new connections when conntrack has that limit, and so many entries that are
// not evictable.
func Refuses(entries, limit int) bool { return reaches(entries, limit, full) }

// fullFor is how long the kernel refuses new connections without hearing from the agent again.
const fullFor = 2 * time.Second

// refuseNew makes services with SNAT refuse new connections for the time fullFor, or admit them.
func (w *writer) refuseNew(refuse bool) error {
	defer w.nft.Forget() // a transaction that changes nothing has no generation
	return w.nft.Commit(func(c *nftables.Conn) error {
		for f, s := range w.shapes {
			if s[f.full] {
				c.FlushSet(f.full)
			}
			if s[f.full] && refuse {
				if err := nft.AddKeys(c, f.full, [][]byte{{byte(ipvs.TCP)}, {byte(ipvs.UDP)}}, fullFor); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// keepRoom refuses new connections while the conntrack table is almost full.
func (k *Keeper) keepRoom() error {
	entries, limit, err := k.count()
	if err != nil {
		return err
	}
	if limit == 0 { // the count of an empty table comes without its size
		limit = k.size() // if this fails, the count after the first entry has it
	}
	if reaches(entries, limit, crowded) && !k.outgrown {
		limit = k.enlarge(limit)
	}

	evictable := min(k.cfg.Evictable(), entries)
	entries -= evictable
	if reaches(entries, limit, crowded) {
		k.timer.Reset(interval / 10)
	}
	switch refused := !k.refusing.IsZero(); {
	case Refuses(entries, limit) && time.Since(k.refusing) > fullFor/4:
		k.refusing = time.Now()
		err = k.rules.refuseNew(true)
	case !Refuses(entries, limit) && refused:
		k.refusing = time.Time{}
		err = k.rules.refuseNew(false)
	}
	flooded, unknown := k.rules.flooded()
	k.flooded = flooded
	return errors.Join(err, unknown, k.rules.allow(entries, evictable, k.growth.admits(limit)))
}

// size returns nf_conntrack_max, or 0.
func (k *Keeper) size() int {
	text, _ := k.notes.Sysctl(maxEntries)
	size, _ := strconv.Atoi(text)
	return size
}

// enlarge tries to give the conntrack table the limit that it has with a pool, and returns its limit afterwards.
func (k *Keeper) enlarge(before int) int {
	k.outgrown = true
	changed := k.tune()
	if len(changed) == 0 {
		return before
	}

	k.cfg.Logger.Info("set sysctls for snat", "sysctls", changed)
	after := k.size()
	if after <= before {
		return before
	}

	k.cfg.Enlarged(fmt.Sprintf("the conntrack table was %d %% full, so %s was raised from %d to %d for snat", crowded, maxEntries, before, after))
	return after
}

// An allowance is the token bucket for the new connections of one family. The kernel enforces it, because a flood
// can fill the table between two counts. The zero value limits nothing.
type allowance struct {
	burst, perSecond int
	onlyUDP          bool
}

// allowanceFor returns the largest allowance with which these families stay below ceiling until the next count.
func allowanceFor(entries, limit, families int) allowance {
	if limit == 0 {
		return allowance{}
	}
	room := int(int64(limit)*ceiling/100) - entries
	half := max(room/max(families, 1)/2, 2)
	if reaches(entries, limit, crowded) {
		return allowance{burst: half, perSecond: 4 * half} // the next count may be a little late
	}
	return allowance{burst: half, perSecond: half}
}

// follow returns a, unless it is above most or far below. The margin keeps the ruleset from changing with each count.
func (a allowance) follow(most allowance) allowance {
	if a.burst <= most.burst && a.perSecond <= most.perSecond && a.perSecond > most.perSecond/3*2 && a.burst > most.burst/3*2 {
		return a
	}
	return allowance{burst: most.burst - most.burst/8, perSecond: most.perSecond - most.perSecond/8}
}

// admitChain drops the new connections beyond an allowance. It comes after the host's firewall and IPVS, so that
// the packets that they refuse cost no tokens.
func (f *family) admitChain(a allowance) nft.Chain {
	if a == (allowance{}) {
		return f.chain("admit")
	}
	over := &expr.Limit{Type: expr.LimitTypePkts, Over: true, Rate: uint64(a.perSecond), Unit: expr.LimitTimeSecond, Burst: uint32(a.burst)}
	note := &expr.Dynset{SrcRegKey: nft.Register, SetName: f.flooded.Name, Operation: unix.NFT_DYNSET_OP_UPDATE}

	var limited rule
	if a.onlyUDP {
		limited = transport.is(unix.IPPROTO_UDP)
	}
	return f.chain("admit", one(limited, rule{over}, load(transport), rule{note}, nft.Drop))
}

// flooded reports whether the allowance has been exceeded in the last seconds.
func (w *writer) flooded() (bool, error) {
	for f, s := range w.shapes {
		if !s[f.flooded] {
			continue
		}
		if keys, err := w.keys(f.flooded); len(keys) > 0 || err != nil {
			return len(keys) > 0, err
		}
	}
	return false, nil
}

// allow adapts the allowance to a count of conntrack.
func (w *writer) allow(entries, evictable, limit int) error {
	translating := w.translating()
	next := w.allowance.follow(allowanceFor(entries, limit, len(translating)))

	// A flood of SYNs is about to use the allowance up, which would drop real clients with it.
	next.onlyUDP = evictable > next.burst/2 && limit > 0
	if next == w.allowance || len(translating) == 0 {
		return nil
	}
	err := w.nft.Commit(func(c *nftables.Conn) error {
		for _, f := range translating {
			f.admitChain(next).Rewrite(c)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("limit the new connections with snat: %w", w.explain(err))
	}
	w.allowance = next
	return nil
}
