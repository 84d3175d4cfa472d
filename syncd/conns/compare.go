package conns

import (
	"cmp"
	"encoding/binary"
)

// staleAfter is the number of consecutive rounds in which the active director must lack an entry before a
// standby expires it.
const staleAfter = 3

// heldAfter is the number of consecutive rounds after which a template with the wrong server counts as held, and no longer
// prevents the proof. See Follower.endOutdated.
const heldAfter = 5

// matched replaces the offset of an entry that both tables contain.
const matched = -1

// A Use says what a standby's host does with an entry of its kernel, which balances the packets of the host's own clients.
type Use int

// The uses of an entry.
const (
	Copy   Use = iota // nothing: the entry follows the active director's
	Shared            // a template that its clients may share with others: it stays, but the active director chooses the server
	Own               // its clients use the entry, which is neither replaced nor removed
)

// A comparison determines which of the active director's entries a standby's kernel lacks.
type comparison struct {
	active, own *snapshot
	age         uint32 // seconds since the active director began its snapshot, rounded up
	interval    uint32 // seconds until the next round, after a sign of a loss
	delay       uint32 // seconds by which it may be later without one
	// unknown counts the consecutive rounds in which the active director did not have an entry, although
	// this kernel did, or in which it was replaced in vain.
	unknown  map[key]int
	onlyAdds bool // see Follower.OnlyAdds
	partial  bool // active contains only the entries that the previous comparison found wrong
	services services
	use      func(*Connection) Use  // nil = all entries are copies
	original func(*Connection) bool // see Follower.Originals; nil = none
	doomed   func(*Connection) bool // see Follower.Doomed; nil = none
}

// A finding is the result of a comparison.
type finding struct {
	Counts
	wrong    snapshot    // entries that this kernel lacks, or has with a different server
	outdated snapshot    // this kernel's templates with a different server
	unknown  map[key]int // for the next comparison

	guessed, unlike, held int // of the entries that are not wrong; see Status
}

// run calls teach with each record that the standby's kernel must get, and stops at its first error.
// The record is valid only during the call.
//
// The kernel does not change the server of an existing template, or of an existing connection that is
// not established (ip_vs_proc_conn). If such a connection has the wrong server, it gets a timeout of one
// second, and a later comparison copies the right one. The caller ends such templates.
func (c comparison) run(teach func(...record) error) (f finding, err error) {
	f.unknown = map[key]int{}
	offsets, err := c.own.index(c.services.abandoned)
	if err != nil {
		return f, err
	}
	buffer := make(record, 0, maxRecord)
	expire := func(r record, seconds uint32) error { return teach(r.withTimeout(buffer, seconds)) }
	end := func(r record) error { return expire(r, 1) }
	add := func(r record) error {
		if !c.onlyAdds || r.template() && c.fromOwner(r) { // the client's next connection needs the whole timeout
			return teach(r)
		}
		return expire(r, r.left()-c.age) // a copy must not outlive its original, or the directors would give it to each other for ever
	}
	err = c.active.each(func(_ int, r record) error {
		if c.services.abandoned(r) { // the active director's kernel or table may judge otherwise
			return nil
		}
		k := r.key()
		offset, found := offsets[k]
		if offset == matched { // the list in /proc repeats entries while others are added
			return nil
		}
		if c.services.fatal(r) {
			if _, detached := c.services.examine(r); detached {
				f.unlike++
			}
			if found && c.own.at(offset).bound() { // any other copy is removed
				offsets[k] = matched
			}
			return nil
		}
		if !found {
			if r.left() <= c.age || c.isDoomed(r) { // it has ended in the meantime
				return nil
			}
			f.Missing++
			f.wrong.addRecord(r)
			return add(r)
		}
		own := c.own.at(offset)
		if r.closing() && !own.sameServer(r) { // the client may have reused its port since the snapshot
			return nil
		}
		offsets[k] = matched
		carried := func() bool { return c.carries(own) }
		if !own.sameServer(r) {
			if carried() {
				f.unlike++
				return nil
			}
			if r.template() {
				f.outdated.addRecord(own)
				f.unknown[k] = min(c.unknown[k]+1, heldAfter)
				if f.unknown[k] == heldAfter {
					f.held++
					return nil
				}
			}
			f.Elsewhere++
			f.wrong.addRecord(r)
			switch {
			case r.template():
				return nil
			case r.flags()&Inactive != 0:
				return end(own)
			}
			return teach(r)
		}
		if c.judge(&f, r, own) && !carried() {
			if f.unknown[k] = 1; c.unknown[k] == 0 {
				f.Elsewhere++
				return teach(r.replacement()...) // the kernel changes the mark and the method of no entry
			}
		}
		switch {
		case own.flags()&unbound != 0 && !carried(): // the kernel forwards it, but does not count it for its destination
			return teach(r)
		case c.missedEnd(r, own) && !carried():
			return teach(r)
		case own.left() >= 3*c.interval+c.delay || own.left()+c.interval >= r.left():
		case (own.closing() || r.closing() || r.left() <= own.left()+c.age) && carried():
		default:
			f.Expiring++
			return add(r)
		}
		return nil
	})
	if err != nil || c.partial || c.onlyAdds {
		return f, err
	}
	// The remaining entries exist only in this kernel. They get two more rounds: some are newer than the
	// active director's snapshot, and the list in /proc skips entries while others expire. Entries that
	// expire soon are left alone.
	for k, offset := range offsets {
		if offset == matched {
			continue
		}
		own := c.own.at(offset)
		switch {
		case own.left() < 3*c.interval:
		case c.unknown[k] < staleAfter-1:
			f.unknown[k] = c.unknown[k] + 1
		case c.useOf(own) != Copy: // it is asked about again after some rounds
		default:
			f.Stale++
			if err := end(own); err != nil {
				return f, err
			}
		}
	}
	return f, nil
}

// judge counts the entry own if it is not known to be like the active director's r, which has the same server. It reports
// whether a new copy may be better.
func (c comparison) judge(f *finding, r, own record) (replace bool) {
	ambiguous, detached := c.services.examine(r)
	both := r.flags()&own.flags()&exact != 0
	switch {
	case r.closing():
	case (r.flags()|own.flags())&guessed != 0 || ambiguous && !both: // the active director may have had another table
		f.guessed++
	case r.flags()&(unbound|exact) == unbound|exact: // the original has no service
	case r.template():
		if detached {
			f.unlike++
		}
	case r.flags()&methods != own.flags()&methods && c.services.owns(r), both && r.mark() != own.mark():
		f.unlike++
		return both
	case detached:
		f.unlike++
	}
	return false
}

// isDoomed asks c.doomed about the active director's r, and tells it how well the service of r is known.
func (c comparison) isDoomed(r record) bool {
	if c.doomed == nil {
		return false
	}

	entry := r.connection()
	entry.Exact = r.flags()&exact != 0
	ambiguous, _ := c.services.examine(r)
	entry.Guessed = r.flags()&guessed != 0 || ambiguous && !entry.Exact // the active director may have had another table
	return c.doomed(&entry)
}

// missedEnd reports whether this kernel has missed the closing of a persistent client's connection r, whose open entry
// would keep the template. An entry with a packet since the snapshot may be a new connection from the same port.
func (c comparison) missedEnd(r, own record) bool {
	if !r.closing() || own.closing() {
		return false
	}
	const established = 1
	entry := own.connection()
	if _, s := c.services.written.choiceOf(&entry); s == nil || binary.BigEndian.Uint16(own[8:]) != established {
		return false
	}
	timeout := cmp.Or(uint32(c.services.written.table.Timeouts().TCP), tcpStates[established].timeout)
	return own.left()+c.age+1 < timeout
}

// fromOwner reports whether a template in a list for OnlyAdds is the original. Only an owner lists those of a firewall mark,
// whose group this host may not know yet.
func (c comparison) fromOwner(r record) bool {
	s := c.services.written.serviceOf(new(r.connection()))
	return s != nil && s.Key.FWMark != 0 || !c.carries(r)
}

// carries reports whether this kernel's entry may be in use, and must stay as it is.
func (c comparison) carries(own record) bool {
	if c.onlyAdds {
		return c.original == nil || !c.original(new(own.connection()))
	}
	return c.useOf(own) == Own
}

func (c comparison) useOf(r record) Use {
	if c.use == nil {
		return Copy
	}
	return c.use(new(r.connection()))
}
