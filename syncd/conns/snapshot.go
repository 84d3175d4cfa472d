package conns

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"slices"
	"sync"
)

// maxSnapshot is the largest table that a director reads or receives, in bytes: about seven million
// connections over IPv4.
const maxSnapshot = 256 << 20

// ErrTooLarge is matched by errors about a connection table that is too large to be read in time or
// to be kept in memory.
var ErrTooLarge = errors.New("the connection table is too large")

// A snapshot is a copy of a connection table: all records, one after the other.
type snapshot struct {
	records []byte
	count   int
}

// addRecord appends a record of another snapshot.
func (s *snapshot) addRecord(r record) {
	if cap(s.records)-len(s.records) < maxRecord { // append would copy a large table five times
		s.records = slices.Grow(s.records, max(len(s.records), maxRecord))
	}
	s.records = pad(append(s.records, r...))
	s.count++
}

// add appends an entry, if the sync protocol can transmit it.
func (s *snapshot) add(c *Connection) {
	var buffer [maxRecord]byte
	if b := appendRecord(buffer[:0], c); len(b) > 0 {
		s.addRecord(b)
	}
}

func checkSize(bytes int) error {
	if bytes > maxSnapshot {
		return fmt.Errorf("%w: its open connections, UDP flows and persistence templates need more than %d MiB; "+
			"shorten timeouts.udp, timeouts.tcp or persistence.timeout", ErrTooLarge, maxSnapshot>>20)
	}
	return nil
}

// take reads a table for a comparison with other, and counts all its entries. Of those that open or end, it keeps only the ones
// that other has too, in whatever state. The rest expire soon, and must not seem stale because [Write] has left them out.
// If other is partial, that holds for all entries.
func take(ctx context.Context, reader Reader, other *snapshot, partial bool) (s *snapshot, entries int, err error) {
	s = &snapshot{}
	index := sync.OnceValues(func() (map[key]int, error) { return other.index(func(record) bool { return false }) })
	buffer := make([]byte, 0, maxRecord)
	err = reader.Each(ctx, func(c *Connection) error {
		b := appendRecord(buffer, c)
		if len(b) == 0 {
			return nil
		}
		r := record(b[:binary.BigEndian.Uint16(b[2:])]) // without the padding
		if entries++; partial || c.opening() || c.phase() != lasting {
			offsets, err := index()
			if _, listed := offsets[r.key()]; !listed {
				return err
			}
		}
		s.addRecord(r)
		return checkSize(len(s.records))
	})
	return s, entries, err
}

// each calls f for all records until it returns an error.
func (s *snapshot) each(f func(offset int, r record) error) error {
	for rest := s.records; len(rest) > 0; {
		offset := len(s.records) - len(rest)
		r, next, err := nextRecord(rest)
		if err == nil {
			err = f(offset, r)
		}
		if err != nil {
			return err
		}
		rest = next
	}
	return nil
}

// at returns the record at an offset that each has returned.
func (s *snapshot) at(offset int) record {
	r, _, _ := nextRecord(s.records[offset:])
	return r
}

// Write sends the table of this host's kernel to w, in the format that [Follower] reads. It leaves out
// TCP connections whose handshake is not complete, as the kernel's sync daemon does. A SYN flood
// therefore stays on one host. Of closed and half-closed connections, it sends a limited number.
func Write(ctx context.Context, w io.Writer, reader Reader) error {
	out := bufio.NewWriter(w)
	buffer := make([]byte, 0, maxRecord)
	var q quota
	err := reader.Each(ctx, func(c *Connection) error {
		if c.opening() || !q.admits(c.phase(), c.lively()) {
			return nil
		}
		_, err := out.Write(appendRecord(buffer[:0], c))
		return err
	})
	return errors.Join(err, out.Flush())
}

// Newest returns the connections that saw a packet in the last few seconds, in the format that
// [Follower.Take] reads: as many as fit into limit bytes. TCP connections whose handshake is not
// complete get at most a quarter of the space, so that a SYN flood does not displace the others.
// complete is false if a connection did not fit.
func Newest(ctx context.Context, reader Reader, seconds uint32, limit int) (records []byte, complete bool, err error) {
	var opening []byte
	complete = true
	err = reader.Each(ctx, func(c *Connection) error {
		to, most := &records, limit*3/4
		if c.opening() {
			to, most = &opening, limit/4
		}
		switch {
		case c.Left+seconds < c.Timeout:
		case len(*to)+maxRecord > most:
			complete = false
		default:
			*to = appendRecord(*to, c)
		}
		return nil
	})
	return append(records, opening...), complete, err
}

// opening reports whether c is a TCP connection whose handshake is not complete.
func (c *Connection) opening() bool {
	const (
		none, synSent, synReceived, synAck = 0, 2, 3, 10 // IP_VS_TCP_S_ in include/net/ip_vs.h
		tcp                                = 6
	)
	return c.Protocol == tcp && c.Flags&Template == 0 &&
		(c.State == none || c.State == synSent || c.State == synReceived || c.State == synAck)
}

// receive reads a table that Write has sent. It passes each record to arrived without waiting for the
// end of the table, and stops at the first error.
func receive(from io.Reader, arrived func(record) error) (*snapshot, error) {
	s := &snapshot{}
	q := quota{spare: maxTrickled} // bounds the memory, whatever the sender does
	pooled := readBuffers.Get().(*[readSize]byte)
	defer readBuffers.Put(pooled)
	buffer := pooled[:]
	var rest []byte
	for ended := false; !ended; {
		kept := copy(buffer, rest)
		n, err := from.Read(buffer[kept:])
		if rest, ended = buffer[:kept+n], errors.Is(err, io.EOF); err != nil && !ended {
			return nil, err
		}
		// Fewer than maxRecord bytes may be an incomplete record.
		for len(rest) >= maxRecord || ended && len(rest) > 0 {
			var r record
			if r, rest, err = nextRecord(rest); err != nil {
				return nil, err
			}
			if !q.admits(r.phase(), true) { // a record does not say when its last packet came
				continue
			}
			if err := checkSize(len(s.records) + len(r)); err != nil {
				return nil, err
			}
			if err := arrived(r); err != nil {
				return nil, err
			}
			s.addRecord(r)
		}
	}
	return s, nil
}

var seed = maphash.MakeSeed()

// A key identifies an entry in all snapshots of this process. It is a hash: of two million entries,
// two have the same key with a probability of one in ten million. One of them is then mistaken for the
// other until either ends.
type key uint64

func (r record) key() key {
	var b [1 + 2 + 4 + 32]byte
	return key(maphash.Bytes(seed, r.appendKey(b[:0])))
}

// index returns the offsets of the records that are not ignored, by key.
func (s *snapshot) index(ignored func(record) bool) (map[key]int, error) {
	offsets := make(map[key]int, s.count)
	return offsets, s.each(func(offset int, r record) error {
		if !ignored(r) {
			offsets[r.key()] = offset
		}
		return nil
	})
}
