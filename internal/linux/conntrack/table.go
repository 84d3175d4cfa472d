package conntrack

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"sync"

	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// ErrFull is matched by the error about an entry for which the table has no room.
var ErrFull = errors.New("the conntrack table is full")

const (
	// fullAt is the share of nf_conntrack_max, in percent, up to which Apply fills the table. The host's own connections,
	// such as those of the cluster, need the rest.
	fullAt = 95
	// spareAt is the same for closed and half-open connections. Beyond it, Apply leaves them out without an error.
	spareAt = 85
	// recount is the number of new entries after which Apply counts again.
	recount = 256
	// answerBuffer is the room for the answers about MaxChanges, in bytes.
	answerBuffer = 1 << 20
)

// A Table reads and writes the translations of one kernel. It is safe for concurrent use.
type Table struct {
	netns  int
	mu     sync.Mutex
	socket *socket
	out    requests
	steps  [MaxChanges]step

	room, spareRoom int // for new entries, until the next count
}

// Open returns the Table of the network namespace with that descriptor; 0 = that of the caller. Its first use loads
// the kernel's modules.
func Open(netns int) (*Table, error) {
	s, err := dial(netns, func(c *netlink.Conn) error { return c.SetReadBuffer(answerBuffer) })
	if err != nil {
		return nil, err
	}
	return &Table{netns: netns, socket: s}, nil
}

// Close closes t.
func (t *Table) Close() error { return t.socket.Close() }

// Count returns the number of entries of all kinds, and nf_conntrack_max; 0 = no limit.
func (t *Table) Count() (entries, limit int, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.count()
}

func (t *Table) count() (entries, limit int, err error) {
	const ofEntries, ofLimit = 1, 2
	t.out.begin(msgCount, 0, 0, unix.AF_UNSPEC)
	answer, err := t.socket.ask(&t.out)
	if err != nil {
		return 0, 0, err
	}
	list := answer[min(len(answer), nl.SizeofNfgenmsg):]
	return int(number(find(list, ofEntries))), int(number(find(list, ofLimit))), nil
}

// measure counts again, unless there is room for so many entries.
func (t *Table) measure(wanted int) error {
	if t.spareRoom >= wanted {
		return nil
	}
	entries, limit, err := t.count()
	if err != nil {
		return err
	}

	below := func(percent int64) int {
		if limit == 0 {
			return recount
		}
		return int(min(recount, int64(limit)*percent/100-int64(entries)))
	}
	t.room, t.spareRoom = below(fullAt), below(spareAt)
	return nil
}

// Each calls each for all translations until it fails, and keeps none. It may repeat some. each may use t.
func (t *Table) Each(each func(Translation) error) error { return t.dump(false, each) }

// EachEntry is like Each, but includes the other entries of TCP and UDP.
func (t *Table) EachEntry(each func(Translation) error) error { return t.dump(true, each) }

func (t *Table) dump(foreign bool, each func(Translation) error) error {
	s, err := dial(t.netns, func(*netlink.Conn) error { return nil })
	if err != nil {
		return err
	}
	defer s.Close()
	var r requests
	r.begin(msgGet, unix.NLM_F_DUMP, 0, unix.AF_UNSPEC)
	if !foreign {
		r.number(nl.CTA_STATUS, sourceNAT) // since Linux 5.15 the kernel leaves out the other entries
	}
	if err := s.send(&r); err != nil {
		return err
	}
	var e entry
	outcome := io.ErrUnexpectedEOF
	err = s.receive(unix.Read, func(m message) error { // a read may take long, so the scheduler must know of it
		if ends, err := m.result(); ends {
			outcome = err
		} else if one, ok := e.connection(m.body); ok && (foreign || !one.Foreign) {
			return each(one)
		}
		return nil
	})
	return cmp.Or(err, outcome)
}

func unlessMissing(_ []byte, err error) error {
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	return err
}

// Put applies one [Offer], or one [Force].
func (t *Table) Put(one Translation, force bool) error {
	if force {
		return t.applyOne(one, Force)
	}
	return t.applyOne(one, Offer)
}

// Remove applies one [Remove].
func (t *Table) Remove(one Translation) error { return t.applyOne(one, Remove) }

func (t *Table) applyOne(one Translation, a Action) error {
	changes := []Change{{Translation: one, Action: a}}
	t.Apply(changes)
	return changes[0].Err
}

// Assure keeps a full table from evicting one.
func (t *Table) Assure(one Translation) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.out.about(msgNew, 0, 0, one.request())
	t.out.status(true)
	return unlessMissing(t.socket.ask(&t.out))
}

// using calls do with the caller's Table, unless that has no entries.
func using(what string, do func(*Table) error) error {
	if !InUse() {
		return nil
	}
	t, err := Open(0)
	if err == nil {
		err = errors.Join(do(t), t.Close())
	}
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// Forget deletes the entry of a client's connection to a service, if there is one.
func Forget(protocol uint8, client, service netip.AddrPort) error {
	return using("delete a conntrack entry", func(t *Table) error {
		t.out.about(msgDelete, 0, 0, tuple{protocol, client, service})
		return unlessMissing(t.socket.ask(&t.out))
	})
}

// DeleteTranslations deletes the translations that match, and returns their number.
func DeleteTranslations(match func(Translation) bool) (deleted int, err error) {
	err = using("delete the conntrack entries of source NAT", func(t *Table) error {
		return t.Each(func(one Translation) error {
			if !match(one) {
				return nil
			}
			deleted++
			return t.Remove(one)
		})
	})
	return deleted, err
}

// Count is [Table.Count] for this host. It loads no module, and returns zeros if the table is empty.
func Count() (entries, limit int, err error) {
	err = using("count the conntrack entries", func(t *Table) (err error) {
		entries, limit, err = t.Count()
		return err
	})
	return entries, limit, err
}
