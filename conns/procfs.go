package conns

import (
	"bufio"
	"bytes"
	"cmp"
	"io"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// listFile lists the entries in the network namespace of the calling thread.
	listFile = "/proc/thread-self/net/ip_vs_conn"
	// originsFile is next to listFile. It has the origin of each entry in place of the data of its persistence engine.
	originsFile = "ip_vs_conn_sync"
)

// A lister supplements the lines of listFile with data from the virtual service table. It cannot determine how
// the kernel shifts TCP sequence numbers, nor whether it has assigned an entry to a destination. An entry
// whose destination is new may be older than the destination, and counts as not assigned.
type lister struct {
	*owners
	known  ipvs.Table        // the kernel's services as of the last read
	local  map[identity]bool // the entries that are no copies, for a list without origins
	doubts doubts
	older  map[identity]bool // the result: the entries that doubts concern
}

// each calls the given function for every entry in list. The list has the format of listFile or originsFile, and
// starts with a header line.
func (l *lister) each(list io.Reader, each func(*Connection) error) error {
	var c Connection
	lines := bufio.NewScanner(list)
	lines.Scan()
	origins := bytes.Contains(lines.Bytes(), []byte("Origin"))
	for lines.Scan() {
		line, local := lines.Bytes(), false
		if origins {
			if i := bytes.LastIndex(line, []byte(" LOCAL ")); i >= 0 {
				line, local = slices.Delete(line, i, i+len(" LOCAL")), true
			} else if i := bytes.LastIndex(line, []byte(" SYNC ")); i >= 0 {
				line = slices.Delete(line, i, i+len(" SYNC"))
			}
		}
		p, err := ipvs.ParseConnection(string(line))
		if err != nil {
			return err
		}
		c = l.complete(p)
		c.Local = local || l.local[c.identity()]
		if err := each(&c); err != nil {
			return err
		}
	}
	return lines.Err()
}

func (l *lister) complete(p ipvs.Connection) Connection {
	c := Connection{
		Protocol: uint8(p.Transport()), Client: p.Client, Virtual: p.Virtual, Server: p.Server,
		Left: uint32(p.Expires), Engine: p.Engine, Data: []byte(p.Data),
	}
	named := func(s state) bool { return s.name == p.State }
	states := statesOf(p.Transport())
	if p.Template() {
		if number := slices.IndexFunc(templateStates, named); number >= 0 {
			c.Flags, states = Template, templateStates
		} else {
			c.Flags = NoClientPort
		}
	}
	if number := slices.IndexFunc(states, named); number >= 0 {
		c.State, c.Timeout = uint16(number), l.timeout(p.Transport(), states[number])
		if !states[number].active {
			c.Flags |= Inactive
		}
	}
	l.attribute(&c)
	return c
}

// attribute gives c the mark and the forwarding method that follow from the table.
func (l *lister) attribute(c *Connection) {
	var room [4]owner
	candidates := l.candidates(room[:0], c)
	if len(candidates) == 0 {
		return
	}
	first := candidates[0]
	c.Mark, c.Unbound = l.table.KernelKey(first.service.Key).FWMark, !l.knew(first.service, first.Destination)
	c.Flags |= Flag(first.Forward)&methods | NoOutput.when(first.Forward != ipvs.Masq)
	if c.Flags&Template != 0 { // it forwards nothing, and its address names its service
		c.Timeout = uint32(first.service.Persistence.Timeout)
		return
	}
	several, mixed := differ(candidates)
	if c.Guessed = several || mixed; several && first.Forward != ipvs.Tunnel && c.Protocol != uint8(ipvs.UDP) {
		// The kernel forwards a copy that has no service, but would end one of the wrong service with that service's
		// destination. A UDP flow must end when its server fails, and a tunnel needs its destination.
		c.Mark = 0
	}
	if _, changed := l.doubts.changed[place{first.service.Key, first.Addr}]; changed || l.doubts.older[c.identity()] {
		c.Guessed, l.older[c.identity()] = true, true
	}
}

// knew reports whether the service had the destination at the last read.
func (l *lister) knew(s *ipvs.Service, d ipvs.Destination) bool {
	former := l.known.Service(s.Key)
	if former == nil {
		return false
	}
	_, ok := former.Destination(d.Addr)
	return ok
}

// timeout returns how many seconds a connection in state s lives without a packet.
func (l *lister) timeout(p ipvs.Protocol, s state) uint32 {
	set := l.table.Timeouts()
	var changed ipvs.Seconds
	switch {
	case p == ipvs.TCP && s.name == "ESTABLISHED":
		changed = set.TCP
	case p == ipvs.TCP && s.name == "FIN_WAIT":
		changed = set.TCPFin
	case p == ipvs.UDP && s.name == "UDP":
		changed = set.UDP
	}
	return cmp.Or(uint32(changed), s.timeout)
}
