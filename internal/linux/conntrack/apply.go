package conntrack

import (
	"encoding/binary"
	"errors"
	"slices"

	"golang.org/x/sys/unix"
)

// MaxChanges is the number of changes that share their system calls.
const MaxChanges = 64

// An Action says what a Change does.
type Action uint8

const (
	// Offer adds a translation, or gives its state and timeout to the same entry. An entry that has one of its two tuples
	// makes way only if it is no translation, or has closed before this one. A state that packets have advanced here stays.
	Offer Action = iota
	// Force is Offer, but any entry makes way.
	Force
	// Renew is Force, but also replaces the same entry. Nothing else makes the kernel forget its sequence numbers.
	Renew
	// Remove deletes a translation. An entry of the same client with another server or port stays.
	Remove
	// Evict is Remove, also for a foreign entry. The entry stays unless it is still [Translation.Spare].
	Evict
)

func (a Action) removes() bool { return a == Remove || a == Evict }

// A Hint spares a Change the look-up of its entry, which costs as much as the change itself.
type Hint uint8

const (
	// Absent says that the entry is probably new. If it is not, that only costs time.
	Absent Hint = iota + 1
	// Present says that the entry is probably there, and that certainly no other has its source port.
	Present
)

// A Change is an argument of [Table.Apply], which clears Hint, and sets Written and Err.
type Change struct {
	Translation
	Action  Action
	Hint    Hint
	Written bool // the kernel has the translation now
	Err     error
}

// A step is a Change that is under way.
type step struct {
	*Change
	holders [2]holder // of the client's tuple, and of the server's
	tries   int       // with a look-up; the first ignores the server's tuple, which is rarely taken
	creates bool
	done    bool
}

// A holder is the entry that has a tuple.
type holder struct {
	id                  uint32 // 0 = not known
	found, same, yields bool
	spare               bool
	ahead               bool // the change is late, and would set its state back
}

// Apply makes the changes. Those that share a tuple keep their order.
func (t *Table) Apply(changes []Change) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for chunk := range slices.Chunk(changes, MaxChanges) {
		steps := t.steps[:len(chunk)]
		for i := range chunk {
			steps[i] = step{Change: &chunk[i]}
		}
		for len(steps) > 0 {
			if err := t.try(independent(steps)); err != nil {
				for _, s := range steps {
					s.Written, s.Err = false, err
				}
				break
			}
			steps = slices.DeleteFunc(steps, func(s step) bool { return s.done })
		}
	}
}

// independent returns steps that share no tuple with an earlier one, and at least the first.
func independent(steps []step) []*step {
	free := make([]*step, 0, len(steps))
	var seen [1 << 12]bool // by a hash: a collision only makes a step wait
	hash := func(t tuple) uint32 {
		a := t.from.Addr().As16()
		return (binary.BigEndian.Uint32(a[12:])*31 + uint32(t.from.Port())<<16 + uint32(t.to.Port())) * 0x9e3779b1 >> 20
	}
	for i := range steps {
		request, reply := hash(steps[i].request()), hash(steps[i].reply())
		if !seen[request] && !seen[reply] {
			free = append(free, &steps[i])
		}
		seen[request], seen[reply] = true, true
	}
	return free
}

// try looks the entries up, and then changes them. The kernel compares only one tuple, so a change without that look
// could hit another connection.
func (t *Table) try(steps []*step) error {
	if err := errors.Join(t.measure(len(steps)), t.look(steps)); err != nil {
		return err
	}
	for i, s := range steps {
		if s.Err == nil {
			t.write(uint32(i), s)
		}
	}
	err := t.socket.exchange(&t.out, func(tag uint32, _ []byte, refusal error) {
		switch s := steps[tag/2]; {
		case tag%2 == 1 && refusal == unix.ENOENT: // it was to be deleted
		case refusal == unix.ENOMEM:
			s.Err = ErrFull
		default:
			s.Err = refusal
		}
	})
	for _, s := range steps {
		if s.creates && s.Err != nil {
			t.room++
		}
		if s.Hint == 0 {
			s.tries++
		}
		s.Hint, s.Written = 0, s.Written && s.Err == nil
		raced := s.Err == unix.EEXIST || s.Err == unix.ENOENT
		again := raced && s.tries < 3 || s.Err == ErrFull && s.tries < 2 // a full table must lose wrong entries too
		if s.done = !again; raced && s.Action == Offer {
			s.Err = nil // a packet was quicker
		}
	}
	return err
}

// look finds the holders.
func (t *Table) look(steps []*step) error {
	for i, s := range steps {
		s.holders, s.creates, s.Written, s.Err = [2]holder{}, false, false, nil
		if s.Hint == Present {
			s.holders[0] = holder{found: true, same: true}
		}

		// Without room, no attempt to create the entry would show that it is there.
		mayBeLeftOut := s.Spare() && t.spareRoom < len(steps)
		if s.Hint == Present || s.Hint == Absent && !s.Action.removes() && !mayBeLeftOut {
			continue
		}
		if t.out.about(msgGet, 0, uint32(2*i), s.request()); s.tries > 0 {
			t.out.about(msgGet, 0, uint32(2*i+1), s.reply())
		}
	}
	var e entry
	return t.socket.exchange(&t.out, func(tag uint32, body []byte, refusal error) {
		if s := steps[tag/2]; refusal == nil {
			other, known := e.connection(body)
			alike := known && other.request() == s.request() && other.reply() == s.reply()
			ok := known && !other.Foreign
			s.holders[tag%2] = holder{
				id: e.id, found: true, same: ok && alike,
				spare:  alike && other.Spare(),
				yields: s.Action != Offer || !ok || other.Closed() && !s.Closed(),
				ahead:  other.CopyState() > s.CopyState() && (other.Used || s.Action == Offer && s.HalfClosed()),
			}
		} else if refusal != unix.ENOENT {
			s.Err = refusal
		}
	})
}

// write adds the requests of the step with that index. Deletions have odd tags.
func (t *Table) write(index uint32, s *step) {
	ofClient, ofServer := s.holders[0], s.holders[1]
	switch {
	case s.Action == Remove && !ofClient.same, s.Action == Evict && !ofClient.spare:
		return
	case s.Action == Offer && !ofClient.same && (ofClient.stays() || ofServer.stays()):
		return
	case ofClient.same && (s.Action == Offer || s.Action == Force):
		if s.Written = !ofClient.ahead; s.Written {
			t.out.update(2*index, &s.Translation)
		}
		return
	}
	if ofClient.same {
		ofServer = ofClient
	} else if ofClient.found {
		t.out.delete(2*index+1, s.request(), ofClient.id)
	}
	if ofServer.found {
		t.out.delete(2*index+1, s.reply(), ofServer.id)
	}
	switch {
	case s.Action.removes():
	case s.Spare() && t.spareRoom <= 0 && !ofClient.same: // a handshake that completes gets another record
	case t.room <= 0 && !ofClient.same:
		s.Err = ErrFull
	default:
		t.room--
		t.spareRoom--
		s.creates, s.Written = true, true
		t.out.create(2*index, &s.Translation)
	}
}

func (h holder) stays() bool { return h.found && !h.yields }
