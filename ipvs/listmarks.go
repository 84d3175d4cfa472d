package ipvs

import (
	"iter"
	"maps"
	"net/netip"
	"slices"
)

// Firewall marks of port lists. IPVS has no such lists, so a director marks their packets, and gives its kernel a
// firewall-mark service for each.
const (
	FirstListMark = 0x69710000 // 1769013248
	LastListMark  = 0x6971ffff // 1769078783
)

func isListMark(mark uint32) bool { return mark >= FirstListMark && mark <= LastListMark }

// ListMarks are the firewall marks of a table's port lists. They follow from the table's past, not from its document:
// a list keeps its mark while its ports are edited, because the kernel's connections and persistence depend on it.
type ListMarks struct {
	Marks map[ServiceKey]uint32 `json:"marks,omitempty"`
	// Last is the newest mark. The next list gets the one after it, because connections may still carry a freed mark.
	Last uint32 `json:"last,omitempty"`
}

// IsZero reports whether m belongs to a table that has never had a list.
func (m ListMarks) IsZero() bool { return m.Equal(ListMarks{}) }

// Equal reports whether m and o are the same.
func (m ListMarks) Equal(o ListMarks) bool { return m.Last == o.Last && maps.Equal(m.Marks, o.Marks) }

// listIndex finds the port lists of a table. It is immutable. nil belongs to a table that has never had one.
type listIndex struct {
	ListMarks
	keys      []ServiceKey // sorted
	byMark    map[uint32]ServiceKey
	byAddress map[netip.Addr][]ServiceKey
	spans     map[portSpace][]span // see disjointSpans
}

func (x *listIndex) at(a netip.Addr) []ServiceKey {
	if x == nil {
		return nil
	}
	return x.byAddress[a]
}

// UsesPortLists reports whether a service of t is a port list.
func (t Table) UsesPortLists() bool { return t.lists != nil && len(t.lists.keys) > 0 }

// ListMarks returns the marks of all port lists. They must not be modified.
func (t Table) ListMarks() ListMarks {
	if t.lists == nil {
		return ListMarks{}
	}
	return t.lists.ListMarks
}

// ListMark returns the firewall mark of a port list, or 0 if t has no list with that key.
func (t Table) ListMark(k ServiceKey) uint32 { return t.ListMarks().Marks[k] }

// Lists yields the port lists in key order, each with its mark.
func (t Table) Lists() iter.Seq2[ServiceKey, uint32] {
	return func(yield func(ServiceKey, uint32) bool) {
		if t.lists == nil {
			return
		}
		for _, k := range t.lists.keys {
			if !yield(k, t.lists.Marks[k]) {
				return
			}
		}
	}
}

// KernelKey returns the key under which a kernel has the service k. It differs only for a port list of t.
func (t Table) KernelKey(k ServiceKey) ServiceKey {
	if mark := t.ListMark(k); mark != 0 {
		return ServiceMarked(k.Family, mark)
	}
	return k
}

// WrittenKey is the inverse of KernelKey.
func (t Table) WrittenKey(k ServiceKey) ServiceKey {
	if t.lists != nil {
		if list, found := t.lists.byMark[k.FWMark]; found && list.Family == k.Family {
			return list
		}
	}
	return k
}

// ForKernel returns t with each port list under its KernelKey. The result still translates keys, but must not be edited.
// It is t itself if there are no lists, and otherwise takes time proportional to their number.
func (t Table) ForKernel() Table {
	if t.counts.lists == 0 {
		return t
	}
	var changed []touched
	for k := range t.Lists() {
		list := t.Service(k)
		marked := *list
		marked.Key = t.KernelKey(k)
		if list.SNAT.Auto {
			marked.SNAT = SNAT{Address: k.Addr}
		}
		changed = append(changed, touched{list, nil}, touched{nil, &marked})
	}
	return t.withServices(changed)
}

// WithListMarks returns t as the successor of a table that had the marks in before. A list keeps its own mark, or
// inherits that of a former one; see EditedLists. It visits all services if t has lists.
func (t Table) WithListMarks(before ListMarks) Table { return t.withListMarks(before, Table{}) }

// withListMarks is WithListMarks for a caller that has the former services too.
func (t Table) withListMarks(before ListMarks, services Table) Table {
	if t.counts.lists == 0 && t.lists == nil && before.IsZero() {
		return t
	}
	next := &listIndex{ListMarks{map[ServiceKey]uint32{}, before.Last}, nil, map[uint32]ServiceKey{}, map[netip.Addr][]ServiceKey{}, nil}
	if t.counts.lists > 0 {
		for s := range t.Services() {
			if k := s.Key; k.IsList() {
				next.keys, next.byAddress[k.Addr] = append(next.keys, k), append(next.byAddress[k.Addr], k)
			}
		}
		former := slices.SortedFunc(maps.Keys(before.Marks), ServiceKey.Compare)
		next.assign(before.Marks, heirs(services, t, former, next.keys), t.ownMarks())
	}
	if !next.Equal(t.ListMarks()) {
		t.lists, next.spans = next, disjointSpans(next.keys)
	}
	return t
}

// assign gives each list a mark that is not reserved.
func (x *listIndex) assign(before map[ServiceKey]uint32, heirs map[ServiceKey]ServiceKey, reserved map[uint32]bool) {
	give := func(k ServiceKey, mark uint32) {
		if _, taken := x.byMark[mark]; !taken && !reserved[mark] && isListMark(mark) && x.Marks[k] == 0 {
			x.Marks[k], x.byMark[mark] = mark, k
		}
	}
	for _, k := range x.keys {
		give(k, before[k])
	}
	for _, k := range slices.SortedFunc(maps.Keys(before), ServiceKey.Compare) {
		if heir, found := heirs[k]; found {
			give(heir, before[k])
		}
		reserved[before[k]] = true
	}
	for _, k := range x.keys {
		for tries := LastListMark - FirstListMark; x.Marks[k] == 0 && tries >= 0; tries-- {
			if x.Last++; !isListMark(x.Last) {
				x.Last = FirstListMark
			}
			give(k, x.Last)
		}
	}
}

// ownMarks returns the firewall marks that the operator has written in t.
func (t Table) ownMarks() map[uint32]bool {
	marks := map[uint32]bool{}
	for s := range t.Services() {
		marks[s.Key.FWMark] = true
	}
	for _, c := range t.checks {
		marks[c.Mark] = true
	}
	for _, v := range t.WithoutServices().AllVIPs() {
		for _, r := range v.Rules.Items() {
			marks[r.FWMark] = true
		}
	}
	return marks
}

// movesMarks reports whether the changes may have changed the marks of port lists. before is the table before them.
func (e *editor) movesMarks(before Table) bool {
	if before.UsesPortLists() && !e.table.WithoutServices().Same(before.WithoutServices()) {
		return true
	}
	return slices.ContainsFunc(e.order, func(k ServiceKey) bool {
		s := e.touched[k]
		return (k.IsList() || isListMark(k.FWMark)) && (s.before == nil) != (s.now == nil)
	})
}
