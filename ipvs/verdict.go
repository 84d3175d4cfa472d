package ipvs

import (
	"iter"
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/go-immutable-radix/v2"
)

// Verdict is what the health checks say about one service. The zero value means that every
// destination is healthy.
type Verdict struct {
	Down   bool    `json:"down,omitzero"`    // the healthy destinations are below the quorum; see Health.IsUp
	Shares []Share `json:"shares,omitempty"` // of the destinations that get less than their weight, or another one, sorted by address
}

// Share is the part of its weight that a destination gets.
type Share struct {
	Address netip.AddrPort `json:"address"`
	Percent uint8          `json:"share"` // 0 to 99, or to 100 with a Weight; 0 = the destination fails its checks
	// Dead means that the destination has failed its checks for Health.RemoveAfter or, without that, has answered no
	// probe at all for DeadAfter. For a drained or weightless one, see also Service.RemovesDead.
	Dead bool `json:"dead,omitzero"`
	// Weight is what a command has reported instead of the weight in the table; 0 = nothing. Percent applies to it.
	Weight int32 `json:"weight,omitzero"`
}

// MaxReportedWeight limits Share.Weight.
const MaxReportedWeight = 65535

// DeadAfter is the time that a drained destination gets for a graceful shutdown, during which it fails its checks.
// A destination that answers nothing gets as long.
const DeadAfter = 30 * time.Second

// Healthy reports whether v is the zero value.
func (v Verdict) Healthy() bool { return !v.Down && len(v.Shares) == 0 }

// Equal reports whether v and o are equal.
func (v Verdict) Equal(o Verdict) bool { return v.Down == o.Down && slices.Equal(v.Shares, o.Shares) }

// Share returns the percentage of its weight that the destination at addr gets, 0 to 100.
func (v Verdict) Share(addr netip.AddrPort) uint8 { return v.of(addr).Percent }

// Dead reports whether the destination at addr is dead; see Share.Dead.
func (v Verdict) Dead(addr netip.AddrPort) bool { return v.of(addr).Dead }

// Weight returns the weight that a command has reported for the destination at addr, or 0.
func (v Verdict) Weight(addr netip.AddrPort) int32 { return v.of(addr).Weight }

// of returns the share of the destination at addr. One that v does not mention is healthy.
func (v Verdict) of(addr netip.AddrPort) Share {
	i, found := slices.BinarySearchFunc(v.Shares, addr, compareShare)
	if !found {
		return Share{Address: addr, Percent: 100}
	}
	return v.Shares[i]
}

func compareShare(s Share, addr netip.AddrPort) int { return compareAddrPort(s.Address, addr) }

// Validate reports why v is not in its canonical form.
func (v Verdict) Validate() error {
	if limit := MaxServiceDestinations + MaxDeletedServers; len(v.Shares) > limit {
		return invalidf("%d shares, the limit is %d", len(v.Shares), limit)
	}
	for i, s := range v.Shares {
		if s.Weight < 0 || s.Weight > MaxReportedWeight {
			return invalidf("the weight of %s is %d, not from 0 to %d", s.Address, s.Weight, MaxReportedWeight)
		}
		if s.Percent > 100 || s.Percent == 100 && s.Weight == 0 {
			return invalidf("the share of %s is %d, not from 0 to 99", s.Address, s.Percent)
		}
		if i > 0 && compareAddrPort(v.Shares[i-1].Address, s.Address) >= 0 {
			return invalidf("%s: the shares are not in the order of their addresses", s.Address)
		}
	}
	return nil
}

// within returns v without destinations that s lacks or that have no checks. s may be nil.
func (v Verdict) within(s *Service) Verdict {
	if s == nil || v.Healthy() || !s.Checked() {
		return Verdict{}
	}
	gone := func(share Share) bool {
		d, ok := s.Destination(share.Address)
		return !ok || len(s.ChecksOf(d).List()) == 0
	}
	if slices.ContainsFunc(v.Shares, gone) {
		v.Shares = slices.DeleteFunc(slices.Clone(v.Shares), gone)
	}
	return v
}

// ServiceVerdict is the verdict for one service.
type ServiceVerdict struct {
	Key ServiceKey `json:"service"`
	Verdict
}

// Verdicts are the verdicts for the services of a table. The value is immutable and cheap to
// copy. The zero value means that every destination is healthy.
type Verdicts struct {
	services *iradix.Tree[ServiceVerdict] // by ServiceKey.sortable; without those that are Healthy
}

// Len returns the number of services whose verdict is not Healthy.
func (v Verdicts) Len() int {
	if v.services == nil {
		return 0
	}
	return v.services.Len()
}

// Of returns the verdict for the service with key k.
func (v Verdicts) Of(k ServiceKey) Verdict {
	if v.services == nil {
		return Verdict{}
	}
	var buffer [maxSortable]byte
	one, _ := v.services.Get(k.sortable(buffer[:0]))
	return one.Verdict
}

// All yields the verdicts that are not Healthy, sorted by service.
func (v Verdicts) All() iter.Seq[ServiceVerdict] {
	return func(yield func(ServiceVerdict) bool) {
		if v.services != nil {
			v.services.Root().Walk(func(_ []byte, one ServiceVerdict) bool { return !yield(one) })
		}
	}
}

// With returns v with new verdicts for some services.
func (v Verdicts) With(changed ...ServiceVerdict) Verdicts {
	if len(changed) == 0 {
		return v
	}
	if v.services == nil {
		v.services = iradix.New[ServiceVerdict]()
	}
	services := v.services.Txn()
	for _, one := range changed {
		if key := one.Key.sortable(nil); one.Healthy() {
			services.Delete(key)
		} else {
			services.Insert(key, one)
		}
	}
	v.services = services.CommitOnly()
	return v
}

// Same reports whether v and o are the same object, without comparing their contents.
func (v Verdicts) Same(o Verdicts) bool { return v.services == o.services || v.Len()+o.Len() == 0 }

// Difference returns the verdicts that turn v into o, sorted by service:
// v.With(v.Difference(o)...) equals o.
func (v Verdicts) Difference(o Verdicts) []ServiceVerdict {
	if v.Same(o) {
		return nil
	}
	var changed []ServiceVerdict
	next, stop := iter.Pull(v.All())
	defer stop()
	old, more := next()
	for one := range o.All() {
		for ; more && old.Key.Compare(one.Key) < 0; old, more = next() {
			changed = append(changed, ServiceVerdict{Key: old.Key})
		}
		if more && old.Key == one.Key {
			equal := old.Equal(one.Verdict)
			if old, more = next(); equal {
				continue
			}
		}
		changed = append(changed, one)
	}
	for ; more; old, more = next() {
		changed = append(changed, ServiceVerdict{Key: old.Key})
	}
	return changed
}
