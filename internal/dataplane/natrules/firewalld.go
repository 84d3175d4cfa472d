package natrules

import (
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// beforeFirewalld is the last priority before firewalld's filter chains, so other firewalls see no difference.
	beforeFirewalld = 9
	// maxExempt is the number of elements that fit into a transaction beside those of snat and port lists.
	maxExempt = 100_000
)

var firewalldTable = &nftables.Table{Name: "firewalld", Family: nftables.TableFamilyINet}

// noticeFirewalld reports whether it has found firewalld for the first time. The writer never forgets that, because
// each reload of firewalld removes its table for a moment.
func (w *writer) noticeFirewalld(t ipvs.Table) bool {
	if w.firewalld || t.Len() == 0 || time.Since(w.searched) < interval {
		return false
	}
	w.searched = time.Now()
	w.firewalld, _ = w.nft.Exists(firewalldTable) // after an error, the next round asks again
	return w.firewalld
}

// exemptChains turn the invalid packets of services into untracked ones. firewalld drops the first before it looks at
// any setting, and judges the second like new connections. After conntrack, notrack affects only invalid packets. The
// rules do not test for that state, which would keep conntrack running when firewalld has stopped.
func (f *family) exemptChains(s shape) (all []nft.Chain) {
	e, notrack := f.ends(), rule{&expr.Notrack{}}
	if s.has(f.requests) || s[f.requestMarks] {
		all = append(all, f.hook("invalid-requests", nftables.ChainHookInput, beforeFirewalld,
			f.requests.rules(nil, e.to, notrack), one(in(f.requestMarks, mark), notrack)))
	}
	if s.has(f.replies) {
		all = append(all, f.hook("invalid-replies", nftables.ChainHookForward, beforeFirewalld, f.replies.rules(nil, e.from, notrack)))
	}
	return all
}
