package natrules

import (
	"strconv"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/sysctlnote"
)

// The buckets of conntrack's hash table follow its entries, because each wrong size costs packets:
//   - A listing keeps its processor from all packets until it has filled a message (ctnetlink_dump_table). With few
//     entries, that is the time for all buckets.
//   - A resize keeps all processors from them until it has moved every entry (nf_conntrack_hash_resize).
//   - Each entry is in two chains, and the kernel drops a new one whose chain has 50 to 80 links.
//
// So the buckets grow in one step, while there is little to move, and shrink when the entries have long been gone.

// Shares of the few buckets that the entries reach, in percent.
const (
	growAt      = 25
	nearlyEmpty = 6
)

// shrinkAfter is how long the table must be nearly empty.
const shrinkAfter = 10 * time.Minute

// Entries for each bucket.
const (
	dense    = 4  // in a full table of a host with much memory
	tooDense = 12 // the longest chains are near the kernel's limit
)

const (
	// leastBuckets hold what a joining standby copies between two counts.
	leastBuckets = 1 << 16
	// quickBuckets are twice the kernel's largest default. Up to them, a full table has a bucket for each entry.
	quickBuckets = 1 << 19
	// pageOfBuckets fills the largest page. The kernel would round up to whole pages.
	pageOfBuckets = 1 << 13
)

// A hashTable is a reading of conntrack's.
type hashTable struct {
	entries, buckets int
	few, many        int // the buckets before and after the growth
}

func readHashTable(notes sysctlnote.Notes) hashTable {
	buckets, own := readSize(notes, hashLength)
	_, ownLimit := readSize(notes, maxEntries)

	t := hashTable{entries: readEntries(notes), buckets: buckets}
	t.few, t.many = bucketsFor(own, forMemory(ownLimit), entriesFor(memory()))
	return t
}

// readSize returns a sysctl's value, and that of the operator. Both are 0 after an error, which tune and restore report.
func readSize(notes sysctlnote.Notes, name string) (now, own int) {
	text, original, _ := notes.Original(name)
	now, _ = strconv.Atoi(text)
	own, _ = strconv.Atoi(original)
	return now, own
}

func readEntries(notes sysctlnote.Notes) int {
	text, _ := notes.Sysctl(ofConntrack + "count")
	entries, _ := strconv.Atoi(text)
	return entries
}

// bucketsFor returns the two sizes for a table with that limit; 0 = none. They are at least the operator's own, and
// otherwise at most most.
func bucketsFor(own, limit, most int) (few, many int) {
	many = most
	if limit > 0 {
		many = min(most, max(quickBuckets, limit/dense/pageOfBuckets*pageOfBuckets))
	}
	return max(own, min(many, leastBuckets)), max(own, many)
}

// A growth decides the number of buckets. It does no I/O and reads no clock. The kernel's own number says whether they
// have grown, so the zero value suits a new process.
type growth struct {
	wanted     bool      // it stays so if the kernel refuses, and the advice with it
	emptySince time.Time // zero: the table is not nearly empty
	capacity   int       // the entries that the buckets can take until they grow; 0 = no growth is ahead
}

// follow takes a reading, and returns the buckets that the table should have.
func (g *growth) follow(t hashTable, now time.Time) int {
	empty := !reaches(t.entries, t.few, nearlyEmpty)
	if !empty {
		g.emptySince = time.Time{}
	} else if g.emptySince.IsZero() {
		g.emptySince = now
	}

	// An earlier process may have left more buckets than a full table needs. Listing them takes longer than a resize.
	shrinks := empty && (now.Sub(g.emptySince) >= shrinkAfter || t.buckets > t.many)
	g.wanted = !shrinks && (g.wanted || reaches(t.entries, t.few, growAt))

	// A second growth moves millions of entries. It is the last resort, after the operator has raised the limit.
	buckets := max(t.buckets, t.few)
	switch {
	case shrinks:
		buckets = t.few
	case g.wanted && buckets == t.few, t.entries/tooDense >= buckets:
		buckets = max(buckets, t.many)
	}

	g.capacity = 0
	if buckets == t.few && t.few < t.many {
		g.capacity = dense * t.few
	}
	return buckets
}

// admits returns the limit up to which a flood may fill the table before the next count; 0 = none.
func (g *growth) admits(limit int) int {
	if limit == 0 || g.capacity == 0 {
		return limit
	}
	return min(limit, g.capacity)
}
