package track

import (
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// excuseOutsider turns the death of a unit's program into a doubt if the program seems to run outside the unit. A
// vendor's init script starts it there, if it is called without systemctl, and so does a database's own manager.
func (t *Tracker) excuseOutsider(e *entry, s sight, ports *host.Ports) sight {
	if s.idle != restDead && !s.unseen {
		return s
	}

	t.mu.Lock()
	sockets := e.past.sockets
	other := slices.IndexFunc(t.entries, func(o *entry) bool {
		asksPort := o.kind == "tcp" || o.kind == "http"
		return asksPort && o.Groups == e.Groups && !o.until.IsZero() && o.last.problem == ""
	})
	var sign string
	if other >= 0 {
		sign = t.entries[other].String() + " passes"
	}
	t.mu.Unlock()

	// Only an agent that has never seen the program does not know its ports.
	if len(sockets) > 0 {
		sign = fmt.Sprintf("another process listens on its port %d", sockets[0].Local.Port())
	}
	if sign == "" || slices.ContainsFunc(sockets, func(socket host.Socket) bool { return !ports.Taken(socket) }) {
		return s
	}

	return sight{outside: true, doubt: doubt{
		message: fmt.Sprintf("%s has no process, but %s, so its program probably runs outside the unit", e, sign),
		remedy:  "stop that program, and run: systemctl restart " + e.Unit,
	}}
}

// openSockets returns those of the first open ports.
func openSockets(ports []port) (list []host.Socket) {
	for _, p := range ports[:min(len(ports), watchedPorts)] {
		if p.open {
			list = append(list, p.socket)
		}
	}
	return list
}
