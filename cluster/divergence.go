package cluster

import "slices"

// A Divergence says that members have different states at the same log index.
type Divergence struct {
	Others []string // names of the members whose state differs from this node's, sorted
	// Wrong means that this node has skipped entries, or that a majority of the voters agrees on
	// another state. Otherwise only an operator can tell which state is right.
	Wrong   bool
	Source  string // name of the member from which this node repairs itself; "": an operator must choose
	Failure string // why the last attempt to repair has failed
}

// A relation is the result of comparing another state with one's own. The zero value means that they
// could not be compared.
type relation struct {
	index   uint64
	same    bool
	differs bool
	fuller  bool // it differs, and has entries that one's own has skipped
}

// relate compares at the newest index that both lists have.
func relate(own, other []Digest) relation {
	for _, a := range slices.Backward(own) {
		if i := slices.IndexFunc(other, func(b Digest) bool { return b.Index == a.Index }); i >= 0 {
			same := other[i].Sum == a.Sum
			return relation{index: a.Index, same: same, differs: !same, fuller: !same && other[i].Progress > a.Progress}
		}
	}
	return relation{}
}

// A sample is one member's part in a round of comparisons.
type sample struct {
	id, name string
	voter    bool
	digests  []Digest // nil: it does not answer, or its release has no digests
}

// relations holds the newest result for each other member, by id. A difference does not end because a
// member falls silent, or agrees on an earlier state.
type relations map[string]relation

// after returns the relations after a round.
func (r relations) after(own sample, others []sample) relations {
	next := relations{}
	for _, o := range others {
		found := relate(own.digests, o.digests)
		if former := r[o.id]; former.differs && found.index < former.index {
			found = former
		}
		next[o.id] = found
	}
	return next
}

// judge returns nil if no state is known to differ from this node's, or if this node's is right. The
// members that are wrong then report themselves.
func (r relations) judge(own sample, others []sample) *Divergence {
	all := append([]sample{own}, others...)
	var d Divergence
	right := true
	for _, o := range others {
		if !r[o.id].differs {
			continue
		}
		d.Others, d.Wrong = append(d.Others, o.name), d.Wrong || r[o.id].fuller
		right = right && own.outvotes(r[o.id].index, o, all) && !r[o.id].fuller
		if relate(own.digests, o.digests).differs && o.outvotes(r[o.id].index, own, all) {
			d.Source, d.Wrong = o.name, true
		}
	}
	if right {
		return nil
	}
	slices.Sort(d.Others)
	return &d
}

// outvotes reports whether a majority of all voters has the state of s and not that of rival, and no
// member has a fuller one. Without the second condition, two nodes that have skipped the same entries
// would overwrite the only good copy. s and rival are known to differ at index.
func (s sample) outvotes(index uint64, rival sample, all []sample) bool {
	lead := 0
	for _, o := range all {
		switch found := relate(s.digests, o.digests); {
		case found.fuller:
			return false
		case o.voter && found.same && (found.index >= index || relate(rival.digests, o.digests).differs):
			lead++
		case o.voter:
			lead--
		}
	}
	return lead > 0
}
