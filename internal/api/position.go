package api

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// A Position is a place in the events of all nodes: it holds the number of the last event that a reader got from
// each node. The numbers of different nodes are comparable, because they are timestamps. Position makes a reader
// independent of the order in which the events of different nodes arrive.
//
// Its text form is a list of event ids, separated by commas. One id is enough to begin with.
type Position map[string]int64

// maxPositions is the number of nodes that the text form of a Position may name.
const maxPositions = 100

// maxEventNumber is the limit for JSON numbers. Events reach it in the year 2255.
const maxEventNumber = 1 << 53

// EventNumber returns the number at the end of an event id, which increases with each event of a node. It returns 0
// for an invalid id.
func EventNumber(id string) int64 {
	n, err := strconv.ParseInt(id[strings.LastIndexByte(id, '-')+1:], 10, 64)
	if err != nil || n > maxEventNumber {
		return 0
	}
	return n
}

// ParsePosition parses the text form. An empty string yields an empty position.
func ParsePosition(text string) (Position, error) {
	p := Position{}
	if text == "" {
		return p, nil
	}
	for id := range strings.SplitSeq(text, ",") {
		if len(p) == maxPositions {
			return nil, fmt.Errorf("more than %d event ids", maxPositions)
		}
		n := EventNumber(id)
		if n <= 0 || strings.LastIndexByte(id, '-') < 1 {
			return nil, fmt.Errorf("%q: want an event id, such as d1-1766511353000000", id)
		}
		p[id[:strings.LastIndexByte(id, '-')]] = n
	}
	return p, nil
}

// String returns the text form, sorted by node.
func (p Position) String() string {
	ids := make([]string, 0, len(p))
	for _, node := range slices.Sorted(maps.Keys(p)) {
		ids = append(ids, fmt.Sprintf("%s-%d", node, p[node]))
	}
	return strings.Join(ids, ",")
}

// Of returns the number of the last event that the reader got from node. For a node that p does not name,
// it is the lowest number in p.
func (p Position) Of(node string) int64 {
	if n, ok := p[node]; ok || len(p) == 0 {
		return n
	}
	return slices.Min(slices.Collect(maps.Values(p)))
}

// Add advances p past e.
func (p Position) Add(e Event) { p[e.Node] = max(p[e.Node], EventNumber(e.ID)) }
