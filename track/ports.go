package track

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/host"
)

const (
	maxPorts = 1024
	// watchedPorts is the number of ports that each look asks for. A program that stops closes them all.
	watchedPorts = 4
	// maxListPause is the longest time for which a program's new address goes unnoticed.
	maxListPause = time.Minute
	// forgetPorts is how long a port counts after its program has moved, or its sockets can no longer be told from others.
	forgetPorts = 2 * time.Second
	// maxStart is how long a program that listens nowhere is taken to be starting.
	maxStart = time.Minute
)

// A port is an address at which a program listens, or did. One socket stands for all with that address.
type port struct {
	address netip.Addr
	socket  host.Socket
	// taken says that some program listens there, and open that this one does.
	taken, open bool
	until       time.Time // zero: it is open
	since       time.Time // zero: no port was closed before it opened
}

func (p port) closed() bool { return !p.open }

func (p port) accepts(vip netip.Addr) bool {
	return p.address == vip.WithZone("") || p.address.IsUnspecified() && p.address.Is4() == vip.Is4()
}

// A portWatch follows the ports of one program. It lists the sockets after a change, and then ever more rarely.
type portWatch struct {
	host.Ports
	// ports is shared with the entry, so it is replaced and never modified.
	ports        []port
	place        place
	runs         bool
	changed, due time.Time
	// restarted says that the last change was one of the process, and not only of its ports.
	restarted bool
}

// look brings the ports up to date. One that has closed was still open at lastOpen.
func (w *portWatch) look(o Object, at place, runs bool, lastOpen time.Time) {
	now := time.Now()
	differs := func(p port) bool { return w.Taken(p.socket) != p.taken }
	if restarted := at != w.place || runs != w.runs; restarted || slices.ContainsFunc(w.ports[:min(len(w.ports), watchedPorts)], differs) {
		w.place, w.runs, w.changed, w.restarted = at, runs, now, restarted
	} else if now.Before(w.due) {
		return
	}
	w.due = now.Add(min(now.Sub(w.changed), maxListPause))
	sockets, known := o.sockets(at)
	if !known && runs && now.Sub(w.changed) >= forgetPorts {
		w.ports = nil
	}
	for _, p := range w.ports {
		if !known && w.Taken(p.socket) {
			sockets = append(sockets, p.socket)
		}
	}
	w.ports = nextPorts(w.ports, sockets, lastOpen, now)
	for i, p := range w.ports[:min(len(w.ports), watchedPorts)] {
		w.ports[i].taken = p.open || w.Taken(p.socket)
	}
	if w.reconfigured(now) {
		w.ports = slices.DeleteFunc(w.ports, port.closed)
	}
}

// reconfigured reports whether the program seems to run without its closed ports on purpose, instead of stopping or starting.
func (w *portWatch) reconfigured(now time.Time) bool {
	steady := now.Sub(w.changed)
	listens := slices.ContainsFunc(w.ports, func(p port) bool { return p.taken })
	return w.runs && (listens && steady >= forgetPorts || w.restarted && steady >= maxStart)
}

// nextPorts returns the ports of a program that now has these sockets, the open ones first.
func nextPorts(former []port, sockets []host.Socket, lastOpen, now time.Time) (list []port) {
	index := func(ports []port, a netip.Addr) int {
		return slices.IndexFunc(ports, func(p port) bool { return p.address == a })
	}
	add := func(p port) {
		if len(list) < maxPorts && index(list, p.address) < 0 {
			list = append(list, p)
		}
	}
	for _, s := range sockets {
		for _, a := range addressesOf(s) {
			p := port{address: a.Addr(), socket: s, open: true}
			if i := index(former, p.address); i >= 0 && former[i].open {
				p.since = former[i].since
			} else if slices.ContainsFunc(former, port.closed) {
				p.since = now
			}
			add(p)
		}
	}
	for _, p := range former {
		if p.open {
			p.open, p.until = false, lastOpen
		}
		add(p)
	}
	return list
}
