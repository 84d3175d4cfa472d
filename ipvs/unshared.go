package ipvs

import (
	"bytes"
	"iter"
	"slices"

	"github.com/hashicorp/go-immutable-radix/v2"
)

// Limits of the history that a table keeps. The history keeps earlier tables in memory.
const (
	maxEdits    = 64
	maxEditKeys = 1000
)

// edit records how a table was made from an earlier one. It is immutable.
type edit struct {
	from  *iradix.Tree[*Service]
	keys  []ServiceKey // of the services that are not the same object
	prev  *edit        // the previous edit; nil = unknown
	depth int          // number of edits before this one
}

// then returns the edit that follows e. e may be nil.
func (e *edit) then(from *iradix.Tree[*Service], keys []ServiceKey) *edit {
	next := &edit{from: from, keys: keys}
	if len(keys) > maxEditKeys {
		return nil
	}
	if e != nil && e.depth < maxEdits {
		next.prev, next.depth = e, e.depth+1
	}
	return next
}

// origins yields the services of t and of the earlier tables in its history, newest first.
func (t Table) origins() iter.Seq[*iradix.Tree[*Service]] {
	return func(yield func(*iradix.Tree[*Service]) bool) {
		more := yield(t.services)
		for e := t.last; more && e != nil; e = e.prev {
			more = yield(e.from)
		}
	}
}

// since returns the keys of the services that may be different objects in from and t. from must be
// one of the origins of t.
func (t Table) since(from *iradix.Tree[*Service]) (keys []ServiceKey) {
	for services, e := t.services, t.last; services != from; services, e = e.from, e.prev {
		keys = append(keys, e.keys...)
	}
	return keys
}

// changedBetween returns the sorted keys of the services that may be different objects in a and b.
// It returns false if the tables have no common origin in their histories.
func changedBetween(a, b Table) (keys []ServiceKey, known bool) {
	for x := range a.origins() {
		for y := range b.origins() {
			if x == y {
				keys = append(a.since(x), b.since(x)...)
				slices.SortFunc(keys, ServiceKey.Compare)
				return slices.Compact(keys), true
			}
		}
	}
	return nil, false
}

// Unshared yields the services that are not the same object in a and b, in key
// order, as a pair from a and b. nil means that the table lacks the service. Unshared compares
// only pointers. If both tables were made from the same table, or one from the other, by a few calls
// to Apply, it visits only the changed services.
func Unshared(a, b Table) iter.Seq2[*Service, *Service] {
	return func(yield func(*Service, *Service) bool) {
		if a.services == b.services {
			return
		}
		if keys, known := changedBetween(a, b); known {
			for _, k := range keys {
				if x, y := a.Service(k), b.Service(k); x != y && !yield(x, y) {
					return
				}
			}
			return
		}
		left, right := a.cursor(), b.cursor()
		for left.service != nil || right.service != nil {
			order := left.compare(right)
			var x, y *Service
			if order <= 0 {
				x = left.service
				left.next()
			}
			if order >= 0 {
				y = right.service
				right.next()
			}
			if x != y && !yield(x, y) {
				return
			}
		}
	}
}

// cursor iterates over the services of a table.
type cursor struct {
	iterator *iradix.Iterator[*Service]
	key      []byte
	service  *Service // nil at the end
}

func (t Table) cursor() *cursor {
	c := &cursor{}
	if t.services != nil {
		c.iterator = t.services.Root().Iterator()
		c.next()
	}
	return c
}

func (c *cursor) next() { c.key, c.service, _ = c.iterator.Next() }

// compare orders cursors by the key of their service. The end of a table comes last.
func (c *cursor) compare(o *cursor) int {
	switch {
	case c.service == nil:
		return 1
	case o.service == nil:
		return -1
	}
	return bytes.Compare(c.key, o.key)
}
