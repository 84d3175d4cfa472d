// Package twin decides which of two processes with one node id is the copy. Both compare the same two values, so
// exactly one of them stops. The package does no I/O, and reads no clock.
package twin

import (
	"cmp"
	"slices"
)

// maxAddresses limits Home.Addresses.
const maxAddresses = 8

// A Home says where a data directory has been used. It is stored in that directory, so a copy knows its origin.
type Home struct {
	// Addresses begins with the one at which the other voters last accepted the node, and ends with that of its last run.
	Addresses []string `json:"addresses,omitempty"`
	Host      string   `json:"host,omitempty"`  // the node's name and hardware address
	Moves     uint64   `json:"moves,omitempty"` // changes of address that other voters have accepted
}

// At returns the home of a node that starts at that address. A return to an earlier address undoes the later ones.
func (h Home) At(address, host string) Home {
	h.Host = cmp.Or(h.Host, host)
	keep := slices.Index(h.Addresses, address)
	if keep < 0 {
		keep = min(len(h.Addresses), maxAddresses-1)
	}
	h.Addresses = append(slices.Clone(h.Addresses[:keep]), address)
	return h
}

// Former returns the addresses at which the original may run, if this node is a copy.
func (h Home) Former() []string { return h.Addresses[:max(0, len(h.Addresses)-1)] }

// Accepted returns the home after other voters have accepted the node at its present address.
func (h Home) Accepted() Home {
	if moved := len(h.Former()); moved > 0 {
		h.Addresses, h.Moves = h.Addresses[moved:], h.Moves+1
	}
	return h
}

// Equal reports whether the two are the same.
func (h Home) Equal(o Home) bool {
	return slices.Equal(h.Addresses, o.Addresses) && h.Host == o.Host && h.Moves == o.Moves
}

// A Run is one process of a node, with its claim to be the original. That claim can only improve.
type Run struct {
	ID      uint64 `json:"id"`    // random; 0: its release tells none of this
	Began   int64  `json:"began"` // Unix time in nanoseconds
	Moves   uint64 `json:"moves,omitempty"`
	Hops    uint8  `json:"hops,omitempty"`     // changes of address that nobody has accepted
	NewHost bool   `json:"new_host,omitempty"` // its name or hardware address is not that of its Home
}

// From returns r for a node with that home.
func (r Run) From(h Home) Run {
	r.Moves, r.Hops = h.Moves, uint8(len(h.Former()))
	return r
}

// Beats reports whether r is the original, and o the copy. A move that the voters have accepted comes first: what
// stayed behind lacks the votes and entries that the node has promised since.
func (r Run) Beats(o Run) bool {
	return cmp.Or(r.comparePlaces(o), cmp.Compare(r.Began, o.Began), cmp.Compare(r.ID, o.ID)) < 0
}

// SamePlace reports whether only the times of their starts tell the two apart.
func (r Run) SamePlace(o Run) bool { return r.comparePlaces(o) == 0 }

func (r Run) comparePlaces(o Run) int {
	host := 0
	if r.NewHost != o.NewHost {
		if host = -1; r.NewHost {
			host = 1
		}
	}
	return cmp.Or(cmp.Compare(o.Moves, r.Moves), cmp.Compare(r.Hops, o.Hops), host)
}
