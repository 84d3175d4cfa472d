package impact

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// oddAnycast warns of the services that work badly on several directors at once in next, but did not in old.
func oddAnycast(old, next ipvs.Table) []api.Warning {
	if len(next.Anycast()) == 0 {
		return nil
	}
	since := old
	if old.Sync() != next.Sync() || !old.Anycast().Equal(next.Anycast()) {
		since = ipvs.Table{} // unchanged services may suffer too
	}
	var w warnings
	rescheduled, marked := false, []ipvs.ServiceKey{}
	for _, want := range ipvs.Unshared(since, next) {
		if want == nil {
			continue
		}
		have := old.Service(want.Key)
		known := anycastOddities(old, have)
		for _, text := range anycastOddities(next, want) {
			if !slices.Contains(known, text) {
				w.add(want.Key, api.Warning{Code: OddAnycast, Message: text})
			}
		}
		fresh := have == nil || old.AnycastOf(want.Key.Addr) == nil
		rescheduled = rescheduled || next.AnycastOf(want.Key.Addr) != nil && (fresh || have.Scheduler != want.Scheduler)
		if translatesMark(want) && (!translatesMark(have) || len(old.Anycast()) == 0) {
			marked = append(marked, want.Key)
		}
	}
	if rescheduled {
		known := unhashed(old)
		for _, key := range unhashed(next) {
			if _, found := slices.BinarySearchFunc(known, key, ipvs.ServiceKey.Compare); !found {
				w.add(key, api.Warning{Code: OddAnycast, Message: "unless all TCP services of groups use mh, sloppy_tcp stays off, and even those with mh lose connections that change directors during their handshake; use mh here too"})
			}
		}
	}
	if len(marked) > 0 && len(next.OwnedVIPs()) == 0 { // the table does not say which packets get the mark
		for _, key := range marked {
			w.add(key, api.Warning{Code: OddAnycast, Message: "masq cannot work if the marked packets are for an anycast address, because replies may reach a director that does not know the connection; use tunnel or droute"})
		}
	}
	return w.list("service")
}

func translatesMark(s *ipvs.Service) bool {
	return s != nil && s.Key.FWMark != 0 && slices.ContainsFunc(s.Destinations, func(d ipvs.Destination) bool { return d.Forward == ipvs.Masq })
}

// unhashed returns the TCP services of groups that do not use mh, sorted, if another one does.
func unhashed(t ipvs.Table) (keys []ipvs.ServiceKey) {
	hashed := false
	for s := range t.Services() {
		switch {
		case s.Key.Protocol != ipvs.TCP || t.AnycastOf(s.Key.Addr) == nil:
		case s.Scheduler == "mh":
			hashed = true
		default:
			keys = append(keys, s.Key)
		}
	}
	if !hashed {
		return nil
	}
	return keys
}

// anycastOddities returns what speaks against s in its group. s may be nil, or in no group.
func anycastOddities(t ipvs.Table, s *ipvs.Service) (texts []string) {
	if s == nil || t.AnycastOf(s.Key.Addr) == nil {
		return nil
	}
	mh := s.Scheduler == "mh"
	switch {
	case t.AnycastOf(s.Key.Addr).ServeOne: // one director makes all choices
	case s.Persistence.Timeout > 0 && (!mh || s.Flags&ipvs.MHPort != 0):
		texts = append(texts, "persistence may split a client between servers, because its connections reach different directors; use mh without mh-port, or routers that hash only addresses")
	case s.Scheduler == "sh" || s.Scheduler == "dh" || s.Scheduler == "fo" && tied(s):
		texts = append(texts, "the choices of "+s.Scheduler+" depend on the order in which a director got the servers, so directors may disagree; use mh")
	case s.Scheduler == "lblc" || s.Scheduler == "lblcr":
		texts = append(texts, "with "+s.Scheduler+", each director remembers its own choices, so directors disagree; use mh")
	}
	switch sync := t.Sync(); {
	case mh:
		if full, uneven := mhWeights(s); full {
			texts = append(texts, mhFull+"; "+mhSmaller)
		} else if uneven {
			texts = append(texts, fmt.Sprintf("large weights make mh uneven, and directors more likely to disagree (with 99 and 100, 18 of 100 servers get no client); use weights up to %d", mhWeight))
		}
	case s.Flags&ipvs.OnePacket != 0: // it has no connections
	case sync.Disabled:
		texts = append(texts, "without sync, connections break whenever routers move them to another director; use mh, or enable sync")
	case sync.NoPrompt:
		texts = append(texts, "without sync.prompt, connections younger than 3 s break when routers move them to another director; use mh, or remove prompt: false")
	}
	return texts
}

// tied reports whether two servers of s have the highest weight.
func tied(s *ipvs.Service) bool {
	var top, count int32
	for _, d := range s.Destinations {
		switch {
		case d.Backup || d.Weight == 0 || d.Weight < top:
		case d.Weight == top:
			count++
		default:
			top, count = d.Weight, 1
		}
	}
	return count > 1
}

const (
	mhSlots   = 4093 // of a kernel with the default CONFIG_IP_VS_MH_TAB_INDEX
	mhRunBits = 6    // the kernel scales the weights down to this many bits
	mhWeight  = 20   // the largest that gives no warning

	mhFull    = "with these weights, mh has no room for all servers, and some get no client"
	mhSmaller = "use small weights such as 1 and 2, or equal ones"
)

// mhWeights reports whether the weights of an mh service leave servers without slots, and whether they are large. The kernel
// divides them by their greatest common divisor. Each server in turn then takes that many slots, until none is left.
func mhWeights(s *ipvs.Service) (full, uneven bool) {
	var divisor, top int32
	for _, d := range s.Destinations {
		top = max(top, d.Weight)
		for rest := d.Weight; rest > 0; {
			divisor, rest = rest, divisor%rest
		}
	}
	if top == divisor {
		return false, false
	}
	shift, round := max(0, bits.Len32(uint32(top/divisor))-mhRunBits), int32(0)
	for _, d := range s.Destinations {
		if d.Weight > 0 {
			round += max(1, d.Weight/divisor>>shift)
		}
	}
	return round > mhSlots+top/divisor>>shift, top/divisor > mhWeight
}
