package conns

import "encoding/binary"

// staleAfter is the number of consecutive rounds in which the active director must lack an entry before a
// standby expires it.
const staleAfter = 3

// matched replaces the offset of an entry that both tables contain.
const matched = -1

// A comparison determines which of the active director's entries a standby's kernel lacks.
type comparison struct {
	active, own *snapshot
	age         uint32 // seconds since the active director began its snapshot, rounded up
	interval    uint32 // seconds until the next round
	// unknown counts the consecutive rounds in which the active director did not have an entry, although
	// this kernel did.
	unknown  map[key]int
	onlyAdds bool // see Follower.OnlyAdds
	partial  bool // active contains only the entries that the previous comparison found wrong
}

// A finding is the result of a comparison.
type finding struct {
	Counts
	wrong   snapshot    // entries that this kernel lacks, or has with a different server
	unknown map[key]int // for the next comparison
}

// run calls teach with each record that the standby's kernel must get, and stops at its first error.
// The record is valid only during the call.
//
// The kernel does not change the server of an existing template, or of an existing connection that is
// not established (ip_vs_proc_conn). If such an entry has the wrong server, it gets a timeout of one
// second. After it has expired, the next round copies the right one.
func (c comparison) run(teach func(record) error) (f finding, err error) {
	f.unknown = map[key]int{}
	offsets, err := c.own.index()
	if err != nil {
		return f, err
	}
	buffer := make(record, 0, maxRecord)
	expire := func(r record, seconds uint32) error {
		buffer = append(buffer[:0], r...)
		binary.BigEndian.PutUint32(buffer[20:], seconds)
		return teach(buffer)
	}
	end, add := func(r record) error { return expire(r, 1) }, teach
	if c.onlyAdds { // a copy must not outlive its original, or the directors would give it to each other for ever
		add = func(r record) error { return expire(r, r.left()-c.age) }
	}
	err = c.active.each(func(_ int, r record) error {
		k := r.key()
		offset, found := offsets[k]
		if !found {
			if r.left() <= c.age { // it has expired in the meantime
				return nil
			}
			f.Missing++
			f.wrong.addRecord(r)
			return add(r)
		}
		if offset == matched { // the list in /proc repeats entries while others are added
			return nil
		}
		own := c.own.at(offset)
		if r.closing() && !own.sameServer(r) { // the client may have reused its port since the snapshot
			return nil
		}
		offsets[k] = matched
		switch {
		case c.onlyAdds && (!own.sameServer(r) || own.closing() || r.closing() || r.left() <= own.left()+c.age):
		case !own.sameServer(r):
			f.Elsewhere++
			f.wrong.addRecord(r)
			if r.template() || r.flags()&Inactive != 0 {
				return end(own)
			}
			return teach(r)
		case own.flags()&unbound != 0 && !c.onlyAdds: // the kernel forwards it, but does not count it for its destination
			return teach(r)
		case own.left() < 3*c.interval && own.left()+c.interval < r.left():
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
		default:
			f.Stale++
			if err := end(own); err != nil {
				return f, err
			}
		}
	}
	return f, nil
}
