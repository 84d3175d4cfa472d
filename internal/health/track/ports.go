package track

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

const (
	maxPorts = 1024
	// maxSockets limits port.all.
	maxSockets = 256
	// watchedPorts is the number of open ports, and of closed ones, that each look asks for. A program that stops closes them all.
	watchedPorts = 4
	// maxListPause is the longest time for which a program's new address goes unnoticed.
	maxListPause = time.Minute
	// forgetPorts is how long a program must have listened elsewhere to count as reconfigured, and how long its open
	// ports count after its sockets can no longer be told from others.
	forgetPorts = 2 * time.Second
	// maxStart is how long a program that listens nowhere is taken to be starting.
	maxStart = time.Minute
)

// A port is an address at which a program listens, or did. The socket with the lowest port stands for all with that address.
type port struct {
	address netip.Addr
	socket  host.Socket
	// all has the latest sockets at that address, also closed ones, because a program may close them one by one.
	all []host.Socket
	// taken says that some program listens there, and open that this one does.
	taken, open bool
	// left says that the program seems to run without this closed port on purpose.
	left  bool
	until time.Time // zero: it is open
	since time.Time // zero: no port was closed before it opened
}

func (p port) closed() bool { return !p.open }

func (p port) sameState(o port) bool {
	sameTimes := p.until.Equal(o.until) && p.since.Equal(o.since)
	return p.address == o.address && p.socket == o.socket && p.taken == o.taken && p.open == o.open && p.left == o.left && sameTimes
}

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
	differs := func(i int) bool { return w.Taken(w.ports[i].socket) != w.ports[i].taken }
	if restarted := at != w.place || runs != w.runs; restarted || slices.ContainsFunc(w.watched(), differs) {
		w.place, w.runs, w.changed, w.restarted = at, runs, now, restarted
	} else if now.Before(w.due) {
		return
	}
	w.due = now.Add(min(now.Sub(w.changed), maxListPause))
	sockets, known := o.sockets(at)
	// To know less than before must not end an outage.
	if !known && runs && now.Sub(w.changed) >= forgetPorts && !slices.ContainsFunc(w.ports, port.closed) {
		w.ports = nil
	}
	for _, p := range w.ports {
		if !known && w.Taken(p.socket) {
			sockets = append(sockets, p.socket)
		}
	}
	slices.SortStableFunc(sockets, func(a, b host.Socket) int { return cmp.Compare(a.Local.Port(), b.Local.Port()) })
	w.ports = nextPorts(w.ports, sockets, lastOpen, now)
	for _, i := range w.watched() {
		w.ports[i].taken = w.ports[i].open || w.Taken(w.ports[i].socket)
	}
	if w.reconfigured(now) && slices.ContainsFunc(w.ports, port.closed) {
		w.leave(sockets)
	}
}

// watched returns the indexes of the ports that each look asks for.
func (w *portWatch) watched() (list []int) {
	count := map[bool]int{}
	for i, p := range w.ports {
		if count[p.open] < watchedPorts {
			list = append(list, i)
		}
		count[p.open]++
	}
	return list
}

// leave marks the closed ports of a reconfigured program, which has these sockets. It forgets those whose clients lack
// nothing, because another program has that port, or this host no longer has the address.
func (w *portWatch) leave(own []host.Socket) {
	others, _ := host.Listening()
	others = slices.DeleteFunc(others, func(s host.Socket) bool {
		return s.Local.Addr().IsLoopback() || slices.ContainsFunc(own, func(o host.Socket) bool { return o.Inode == s.Inode })
	})
	w.ports = slices.DeleteFunc(w.ports, func(p port) bool {
		succeeds := func(s host.Socket) bool {
			return s.Protocol == p.socket.Protocol && s.Local.Port() == p.socket.Local.Port()
		}
		return p.closed() && (slices.ContainsFunc(others, succeeds) || !p.address.IsUnspecified() && !host.IsLocal(p.address))
	})
	for i, p := range w.ports {
		w.ports[i].left = p.closed()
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
			if i := index(list, p.address); i >= 0 {
				list[i].remember(s)
			}
		}
	}
	for _, p := range former {
		if i := index(list, p.address); i >= 0 {
			list[i].remember(p.all...)
		}
		if p.open {
			p.open, p.until = false, lastOpen
		}
		add(p)
	}
	return list
}

// remember adds sockets to p.all, which it must not share yet.
func (p *port) remember(sockets ...host.Socket) {
	for _, s := range sockets {
		same := func(o host.Socket) bool { return o.Protocol == s.Protocol && o.Local.Port() == s.Local.Port() }
		if len(p.all) < maxSockets && !slices.ContainsFunc(p.all, same) {
			p.all = append(p.all, s)
		}
	}
}
