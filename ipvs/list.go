package ipvs

import (
	"cmp"
	"encoding/json"

	"github.com/ipvs-ha/ipvs-ha/internal/strictjson"
)

// List is an immutable list. Unlike a slice it is comparable. The zero value is empty.
type List[T Route | Rule] struct {
	text string // the document form; "" if empty
}

// ListOf returns a list of the items.
func ListOf[T Route | Rule](items ...T) List[T] {
	if len(items) == 0 {
		return List[T]{}
	}
	text, _ := json.Marshal(items) // cannot fail for these types
	return List[T]{string(text)}
}

// Items returns a copy of the items.
func (l List[T]) Items() []T {
	if l.IsZero() {
		return nil
	}
	var items []T
	_ = json.Unmarshal([]byte(l.text), &items) // ListOf wrote it
	return items
}

// IsZero reports whether l is empty.
func (l List[T]) IsZero() bool { return l.text == "" }

// Equal reports whether l and o have the same items in the same order.
func (l List[T]) Equal(o List[T]) bool { return l == o }

// MarshalJSON writes an array.
func (l List[T]) MarshalJSON() ([]byte, error) { return []byte(cmp.Or(l.text, "[]")), nil }

// UnmarshalJSON reads an array. Unknown fields are errors.
func (l *List[T]) UnmarshalJSON(b []byte) error {
	var items []T
	if err := strictjson.Decode(b, &items); err != nil {
		return err
	}
	*l = ListOf(items...)
	return nil
}
