package conns

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// listFile lists the entries in the network namespace of the calling thread.
	listFile = "/proc/thread-self/net/ip_vs_conn"
	// originsFile is next to listFile. It has the origin of each entry in place of the data of its persistence engine.
	originsFile = "ip_vs_conn_sync"

	// maxKinds is how many kinds a lister remembers, in about 20 MiB. A service for all ports may have more.
	maxKinds = 1 << 16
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
	kinds  map[string]*kind  // by line.target
}

// A kind is what the entries share whose lines differ only in the client, the origin, the time and the engine.
type kind struct {
	Connection        // the first of them, without the last three
	protocol   string // as in the line
	forwards   bool   // it is no template, and a destination of the table may have got it
	changed    bool   // the forwarding method of that destination has changed
}

// fits reports whether k is the kind of a line with its target.
func (k *kind) fits(l *line) bool {
	sameFamily := k.Client.Addr().Is4() == l.client.Addr().Is4()
	return k.protocol == string(l.protocol) && sameFamily && (k.Client.Port() == 0) == (l.client.Port() == 0)
}

// each calls the given function for every entry in list. The list has the format of listFile or originsFile, and
// starts with a header line.
func (l *lister) each(list []byte, each func(*Connection) error) error {
	header, list, _ := bytes.Cut(list, []byte("\n"))
	origins := bytes.Contains(header, []byte("Origin"))

	var c Connection
	var parsed line
	for text := range bytes.Lines(list) {
		if text[len(text)-1] == '\n' {
			text = text[:len(text)-1]
		}

		err := parsed.parse(text, origins)
		if err == nil {
			err = l.complete(&c, &parsed)
		}
		if err != nil {
			return fmt.Errorf("connection %q: %w", text, err)
		}

		if err := each(&c); err != nil {
			return err
		}
	}
	return nil
}

// complete makes c the entry of a line.
func (l *lister) complete(c *Connection, from *line) error {
	k, err := l.kindOf(from)
	if err != nil {
		return err
	}

	*c = k.Connection
	c.Client = from.client
	c.Left = from.left
	c.Local = from.local || len(l.local) > 0 && l.local[c.identity()]
	if len(from.engine) > 0 {
		c.Engine, c.Data = string(from.engine), from.data
	}

	wasOlder := k.forwards && len(l.doubts.older) > 0 && l.doubts.older[c.identity()]
	if k.changed || wasOlder {
		c.Guessed = true
		l.older[c.identity()] = true
	}
	return nil
}

// kindOf returns the kind of a line. It looks each kind up in the table only once.
func (l *lister) kindOf(from *line) (*kind, error) {
	if k := l.kinds[string(from.target)]; k != nil && k.fits(from) {
		return k, nil
	}

	virtual, server, state, err := parseTarget(from.target)
	if err != nil {
		return nil, err
	}

	k := &kind{protocol: string(from.protocol)}
	protocol := ipvs.Connection{Protocol: k.protocol}.Transport()
	k.Connection = Connection{Protocol: uint8(protocol), Client: from.client, Virtual: virtual, Server: server}
	l.setState(&k.Connection, string(state))
	l.attribute(k)

	if l.kinds == nil {
		l.kinds = map[string]*kind{}
	}
	if len(l.kinds) < maxKinds {
		l.kinds[string(from.target)] = k
	}
	return k, nil
}

// setState gives c the state with that name, and the flags and the timeout that follow from it.
func (l *lister) setState(c *Connection, name string) {
	protocol := ipvs.Protocol(c.Protocol)
	named := func(s state) bool { return s.name == name }
	states := statesOf(protocol)
	if c.Client.Port() == 0 {
		if number := slices.IndexFunc(templateStates, named); number >= 0 {
			c.Flags, states = Template, templateStates
		} else {
			c.Flags = NoClientPort
		}
	}
	if number := slices.IndexFunc(states, named); number >= 0 {
		c.State, c.Timeout = uint16(number), l.timeout(protocol, states[number])
		if !states[number].active {
			c.Flags |= Inactive
		}
	}
}

// attribute gives k the mark and the forwarding method that follow from the table.
func (l *lister) attribute(k *kind) {
	c := &k.Connection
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
	k.forwards = true
	_, k.changed = l.doubts.changed[place{first.service.Key, first.Addr}]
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
