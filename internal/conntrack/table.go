package conntrack

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"sync"

	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// ErrFull is matched by the error about an entry for which the table has no room.
var ErrFull = errors.New("the conntrack table is full")

const (
	// fullAt is the share of nf_conntrack_max, in percent, up to which Put fills the table. The host's own connections,
	// such as those of the cluster, need the rest.
	fullAt = 95
	// recount is the number of new entries after which Put counts again.
	recount = 256
	// closeInit is IP_CT_TCP_FLAG_CLOSE_INIT. Only with it does a SYN from the same port replace a closed copy. IPVS drops
	// a SYN that meets an old entry, so the client would wait a second.
	closeInit = 1 << 2
)

// A Table reads and writes the translations of one kernel. It is safe for concurrent use.
type Table struct {
	netns  int
	mu     sync.Mutex
	socket *socket
	room   int // for new entries, until the next count
}

// Open returns the Table of the network namespace with that descriptor; 0 = that of the caller. Its first use loads
// the kernel's modules.
func Open(netns int) (*Table, error) {
	s, err := dial(netns)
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
	err = t.socket.ask(msgCount, 0, make([]byte, nl.SizeofNfgenmsg), func(answer []byte) error {
		list := answer[min(len(answer), nl.SizeofNfgenmsg):]
		entries, limit = int(number(find(list, ofEntries))), int(number(find(list, ofLimit)))
		return nil
	})
	return entries, limit, err
}

// Each calls each for all translations until it fails, and keeps none. It may repeat some. each may use t.
func (t *Table) Each(each func(Translation) error) error {
	s, err := dial(t.netns)
	if err != nil {
		return err
	}
	defer s.Close()
	// Since Linux 5.15 the kernel leaves out the other entries.
	body := append(make([]byte, nl.SizeofNfgenmsg), nl.NewRtAttr(nl.CTA_STATUS, binary.BigEndian.AppendUint32(nil, sourceNAT)).Serialize()...)
	return s.ask(msgGet, netlink.Dump, body, func(message []byte) error {
		if one, ok := readTranslation(message); ok {
			return each(one)
		}
		return nil
	})
}

// holder returns the message of the entry that has a tuple in either direction, or nil. The caller holds t.mu.
func (t *Table) holder(protocol uint8, from, to netip.AddrPort) (message []byte, err error) {
	err = t.socket.do(msgGet, 0, about(protocol, from, to), func(answer []byte) error {
		if new(entry).read(answer) { // a request to delete anything else would empty the table
			message = bytes.Clone(answer)
		}
		return nil
	})
	return message, unlessMissing(err)
}

// delete deletes a result of holder. The message has the entry's id, so a newer one with the same tuple stays.
func (t *Table) delete(message []byte) error {
	return unlessMissing(t.socket.ask(msgDelete, 0, message, nil))
}

func unlessMissing(err error) error {
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	return err
}

// Put adds one, or gives its state and timeout to the same entry. An entry that has one of its two tuples makes way
// if it is no translation, or has closed before one. With force, any does. Otherwise Put changes nothing.
func (t *Table) Put(one Translation, force bool) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.create(one); !errors.Is(err, unix.EEXIST) && !errors.Is(err, ErrFull) { // a full table must lose wrong entries too
		return err
	}
	var inTheWay [][]byte
	for _, tuple := range [][2]netip.AddrPort{{one.Client, one.Service}, {one.Server, one.Source}} {
		message, err := t.holder(one.Protocol, tuple[0], tuple[1])
		switch other, ok := readTranslation(message); {
		case err != nil:
			return err
		case message == nil:
		case ok && other.Identity() == one.Identity():
			if err := t.write(one, false); !errors.Is(err, unix.ENOENT) {
				return err
			}
		case force || !ok || other.Closed() && !one.Closed():
			inTheWay = append(inTheWay, message)
		default:
			return nil
		}
	}
	for _, message := range inTheWay {
		if err := t.delete(message); err != nil {
			return err
		}
	}
	if err := t.create(one); !errors.Is(err, unix.EEXIST) || force {
		return err
	}
	return nil // a packet was quicker
}

// create adds an entry, if there is room.
func (t *Table) create(one Translation) error {
	if t.room <= 0 {
		entries, limit, err := t.count()
		if err != nil {
			return err
		}
		if t.room = recount; limit > 0 {
			t.room = int(min(recount, int64(limit)*fullAt/100-int64(entries)))
		}
		if t.room <= 0 {
			return ErrFull
		}
	}
	err := t.write(one, true)
	if err == nil {
		t.room--
	}
	return err
}

// write creates or updates an entry.
func (t *Table) write(one Translation, create bool) error {
	r, flags := about(one.Protocol, one.Client, one.Service), netlink.HeaderFlags(0)
	if create {
		// The reply tuple is the one that IPVS makes: only NAT that changes it sets the bit that translates packets.
		r.tuple(nl.CTA_TUPLE_REPLY, one.Server, one.Client)
		r.sourceNAT(one.Source)
		flags = netlink.Create | netlink.Excl
	}
	if create || one.Assured { // no update may clear a bit
		r.Uint32(nl.CTA_STATUS, confirmed|seenReply|uint32(when(one.Assured, assured)))
	}
	r.Uint32(nl.CTA_TIMEOUT, one.Timeout)
	if state := one.State; one.Protocol == unix.IPPROTO_TCP {
		// A handshake goes on without this kernel, and each of its packets is valid in an established connection.
		if state < nl.TCP_CONNTRACK_ESTABLISHED || state > nl.TCP_CONNTRACK_CLOSE {
			state = nl.TCP_CONNTRACK_ESTABLISHED
		}
		r.nest(nl.CTA_PROTOINFO, func(r request) {
			r.nest(nl.CTA_PROTOINFO_TCP, func(r request) {
				r.Uint8(nl.CTA_PROTOINFO_TCP_STATE, state)
				if state > nl.TCP_CONNTRACK_ESTABLISHED {
					r.Bytes(nl.CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, []byte{closeInit, closeInit}) // flags and mask
				}
			})
		})
	}
	err := t.socket.do(msgNew, flags, r, nil)
	if errors.Is(err, unix.ENOMEM) {
		return ErrFull
	}
	return err
}

// Assure keeps a full table from evicting one.
func (t *Table) Assure(one Translation) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := about(one.Protocol, one.Client, one.Service)
	r.Uint32(nl.CTA_STATUS, confirmed|seenReply|assured)
	return unlessMissing(t.socket.do(msgNew, 0, r, nil))
}

// Remove deletes one. An entry of the same client with another server or port stays.
func (t *Table) Remove(one Translation) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	message, err := t.holder(one.Protocol, one.Client, one.Service)
	if other, ok := readTranslation(message); ok && other.Identity() == one.Identity() {
		return t.delete(message)
	}
	return err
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
		return unlessMissing(t.socket.do(msgDelete, 0, about(protocol, client, service), nil))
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
