package api

import (
	"fmt"
	"strings"
)

// ServerCounts counts destinations by their state. Each is in exactly one field.
type ServerCounts struct {
	Up        int `json:"up"`        // pass their checks, and get new connections
	Unchecked int `json:"unchecked"` // have no checks, and get new connections
	New       int `json:"new"`       // have no result yet
	Idle      int `json:"idle"`      // do not fail, but get no new connections, such as a backup or a server with weight 0
	Drained   int `json:"drained"`
	Ignored   int `json:"ignored"` // fail their checks, but get new connections
	Down      int `json:"down"`
}

// Add counts a destination. serving is its weight in the kernel.
func (c *ServerCounts) Add(state string, serving int32) {
	switch {
	case state == ServerDrained:
		c.Drained++
	case state == ServerNew:
		c.New++
	case state == ServerDown && serving > 0:
		c.Ignored++
	case state == ServerDown:
		c.Down++
	case serving == 0:
		c.Idle++
	case state == ServerUnchecked:
		c.Unchecked++
	default:
		c.Up++
	}
}

// String returns a text such as "1 up, 1 drained, 1 down", or "none".
func (c ServerCounts) String() string {
	var parts []string
	for _, one := range []struct {
		count int
		state string
	}{
		{c.Up, ServerUp},
		{c.Unchecked, ServerUnchecked},
		{c.New, ServerStateText(ServerNew, 0)},
		{c.Idle, "idle"},
		{c.Drained, ServerDrained},
		{c.Down, ServerDown},
		{c.Ignored, ServerStateText(ServerDown, 1)},
	} {
		if one.count > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", one.count, one.state))
		}
	}
	if len(parts) == 0 {
		return "none"
	}
	return strings.Join(parts, ", ")
}

// ServerStateText returns the state of a destination for people. serving is its weight in the kernel.
func ServerStateText(state string, serving int32) string {
	switch {
	case state == ServerNew:
		return "not checked yet"
	case state == ServerDown && serving > 0:
		return "failing, ignored"
	}
	return state
}
