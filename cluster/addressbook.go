package cluster

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
)

// An addressBook holds the newest known name, role, address and level of each member, so that
// an unreachable member has a name and a member that moved can be found. It survives restarts.
// Membership itself is decided by raft's configuration alone.
type addressBook struct {
	path string
	disk *datadir.Disk
	log  *slog.Logger
	// configured returns the address of a member in raft's configuration, or "". It is used
	// for members that have no entry yet.
	configured func(id string) string
	answers    atomic.Pointer[map[string]hello] // to the last round of hellos, by id
	edition    atomic.Uint64                    // grows with each change of answers or entries

	mu      sync.Mutex
	entries map[string]entry // by id
	changed bool             // since the last save
	// committed is the highest commit index that each member has reported, by id. It is not
	// saved: that would cost one write per second.
	committed map[string]uint64
	heard     map[string]time.Time // the last answer of each member, by id
	// further has the hello.Further of those answers.
	further map[string][]netip.Addr
	opened  time.Time
}

func openAddressBook(disk *datadir.Disk, log *slog.Logger) *addressBook {
	b := &addressBook{
		path: filepath.Join(disk.Dir, datadir.BookName), disk: disk, log: log,
		entries: map[string]entry{}, committed: map[string]uint64{}, heard: map[string]time.Time{}, opened: time.Now(),
		further: map[string][]netip.Addr{},
	}
	var list []entry
	data, err := os.ReadFile(b.path)
	if err == nil {
		err = json.Unmarshal(data, &list)
	}
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			log.Warn("the address book is damaged; members have no names until they answer", "file", b.path, "error", err)
		}
		return b
	}
	for _, e := range list {
		b.entries[e.ID] = e
	}
	return b
}

// get returns the entry of id. An unknown node's entry has only the id.
func (b *addressBook) get(id string) entry {
	b.mu.Lock()
	defer b.mu.Unlock()
	e := b.entries[id]
	e.ID = id
	return e
}

// list returns all entries, sorted by id.
func (b *addressBook) list() []entry {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.SortedFunc(maps.Values(b.entries), func(a, c entry) int { return strings.Compare(a.ID, c.ID) })
}

// lastAnswers returns the answers to the last round of hellos, by id. The caller must not
// change the map.
func (b *addressBook) lastAnswers() map[string]hello {
	if answers := b.answers.Load(); answers != nil {
		return *answers
	}
	return nil
}

// setAnswers stores the answers to a round of hellos, by id. They date from its start, because a silent member holds up
// its end for seconds, in which the others may be lost too.
func (b *addressBook) setAnswers(answers map[string]hello, asked time.Time) {
	b.answers.Store(&answers)
	b.edition.Add(1)
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, h := range answers {
		b.heard[id] = asked
		b.further[id] = h.Further[:min(len(h.Further), maxFurther)]
	}
}

// lastHeard returns when a member last answered, or else when this node started.
func (b *addressBook) lastHeard(id string) time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	if at, ok := b.heard[id]; ok {
		return at
	}
	return b.opened
}

// touch records a change of the entries. The caller must hold mu.
func (b *addressBook) touch() {
	b.changed = true
	b.edition.Add(1)
}

// learn stores the entry that a node sent about itself.
func (b *addressBook) learn(e entry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.entries[e.ID] != e {
		b.entries[e.ID] = e
		b.touch()
	}
}

// learnIndirect stores entries that a node has sent about other nodes. An entry that a node
// has sent about itself takes precedence, except for a declaration that it made while this node was away.
func (b *addressBook) learnIndirect(list []entry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range list {
		if own, ok := b.entries[e.ID]; !ok {
			b.entries[e.ID] = e
			b.touch()
		} else if e.Declared > own.Declared {
			own.Declares, own.Declared = e.Declares, e.Declared
			b.entries[e.ID] = own
			b.touch()
		}
	}
}

// learnCommitted stores the commit index that a member has reported.
func (b *addressBook) learnCommitted(id string, committed uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.committed[id] = max(b.committed[id], committed)
}

// listCommitted returns the highest commit index that each member has reported, by id.
func (b *addressBook) listCommitted() map[string]uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.committed)
}

// retain deletes the entries of all nodes that are not in members, and saves the book if
// it has changed. It must not be called concurrently.
func (b *addressBook) retain(members map[string]bool) {
	b.mu.Lock()
	for id := range b.entries {
		if !members[id] {
			delete(b.entries, id)
			b.touch()
		}
	}
	maps.DeleteFunc(b.committed, func(id string, _ uint64) bool { return !members[id] })
	maps.DeleteFunc(b.further, func(id string, _ []netip.Addr) bool { return !members[id] })
	maps.DeleteFunc(b.heard, func(id string, _ time.Time) bool { return !members[id] })
	b.mu.Unlock()
	b.save()
}

// save writes the book if it has changed. It must not be called concurrently.
func (b *addressBook) save() {
	b.mu.Lock()
	changed := b.changed
	b.changed = false
	b.mu.Unlock()
	if !changed {
		return
	}
	// Write without the lock: raft looks up an address before each message, and a slow disk
	// must not delay heartbeats.
	data, err := datadir.Encode(b.list())
	if err == nil {
		err = b.disk.Replace(b.path, data)
	}
	if err != nil {
		if !datadir.Refuses(b.disk.Trouble()) { // the node reports that, and each round tries again
			b.log.Warn("the address book was not saved", "file", b.path, "error", err)
		}
		b.mu.Lock()
		b.changed = true
		b.mu.Unlock()
	}
}

// ServerAddr implements raft.ServerAddressProvider. The address includes the id, so that a
// connection to a different node that has taken over the address is refused.
func (b *addressBook) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	address := b.get(string(id)).Address
	if address == "" {
		address = b.configured(string(id))
	}
	return raft.ServerAddress(string(id) + "@" + address), nil
}
