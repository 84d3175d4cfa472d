package cluster

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"sync/atomic"
	"unsafe"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

// caughtUpGap is the number of log entries that a node may lack and still become a voter or
// the leader.
const caughtUpGap = 64

// A raftState reads raft's state and its newest configuration, and adds the names and
// addresses from the address book. It changes neither.
type raftState struct {
	atomic.Pointer[raft.Raft] // nil until Run has started raft

	self  entry
	book  *addressBook
	store *datadir.Store // opened by Run

	elected atomic.Uint64 // the newest term in which this node was elected; see Node.observe
	paired  atomic.Bool   // record.Peer is set
	logTerm atomic.Uint64 // the last result of leaseRaft.LastTerm
	derived atomic.Pointer[roster]
}

// A roster is what follows from one configuration and one edition of the address book. Each renewal of a lease reads
// it many times. Nobody may modify it.
type roster struct {
	edition         uint64
	servers, others []raft.Server
	voters          []lease.Voter
	declarations    []Declaration
}

// leading returns raft's term and whether this node leads in that term.
func (s *raftState) leading() (term uint64, ok bool) {
	r := s.Load()
	if r == nil {
		return 0, false
	}
	// Raft cannot return both at once. The state belongs to the term if the term is the same
	// before and after.
	term = r.CurrentTerm()
	ok = r.State() == raft.Leader
	return term, ok && r.CurrentTerm() == term
}

func (s *raftState) isLeader() bool {
	_, ok := s.leading()
	return ok
}

// leader returns the leader known to this node. The id is "" if none is known.
func (s *raftState) leader() entry {
	r := s.Load()
	if r == nil {
		return entry{}
	}
	_, id := r.LeaderWithID()
	if id == "" {
		return entry{}
	}
	server, ok := s.server(string(id))
	if !ok {
		return s.book.get(string(id))
	}
	return s.member(server)
}

// raftField returns a function that finds an unexported atomic.Value of raft.
func raftField(name string) func(*raft.Raft) *atomic.Value {
	field, _ := reflect.TypeFor[raft.Raft]().FieldByName(name)
	if field.Type != reflect.TypeFor[atomic.Value]() {
		panic("cluster: this version of hashicorp/raft has no atomic.Value " + name)
	}
	return func(r *raft.Raft) *atomic.Value { return (*atomic.Value)(unsafe.Add(unsafe.Pointer(r), field.Offset)) }
}

var (
	latestConfiguration = raftField("latestConfiguration") // see raft.md: latest-configuration
	raftSettings        = raftField("conf")                // see raft.md: step-down
)

// servers returns the newest configuration that this node has, committed or not. The caller must not modify it.
func (s *raftState) servers() []raft.Server {
	r := s.Load()
	if r == nil {
		return nil
	}
	latest, _ := latestConfiguration(r).Load().(raft.Configuration)
	return latest.Servers
}

func (s *raftState) roster() *roster {
	edition, servers := s.book.edition.Load(), s.servers()
	if r := s.derived.Load(); r != nil && r.edition == edition && slices.Equal(r.servers, servers) {
		return r
	}
	r := &roster{edition: edition, servers: servers, declarations: s.declarations(s.book.lastAnswers())}
	for _, server := range servers {
		if server.Suffrage != raft.Voter {
			continue
		}
		r.voters = append(r.voters, lease.Voter{ID: string(server.ID), Witness: s.member(server).Witness})
		if string(server.ID) != s.self.ID {
			r.others = append(r.others, server)
		}
	}
	s.derived.Store(r)
	return r
}

func (s *raftState) server(id string) (raft.Server, bool) {
	for _, server := range s.servers() {
		if string(server.ID) == id {
			return server, true
		}
	}
	return raft.Server{}, false
}

// otherVoters returns all voters except this node, which the caller must not modify, and whether this node is a voter.
func (s *raftState) otherVoters() (others []raft.Server, votes bool) {
	r := s.roster()
	return slices.Clip(r.others), len(r.voters) > len(r.others)
}

// member returns the name, role and newest known address of a server.
func (s *raftState) member(server raft.Server) entry {
	if string(server.ID) == s.self.ID {
		return s.self
	}
	e := s.book.get(string(server.ID))
	if h, ok := s.book.lastAnswers()[e.ID]; ok && e.Name == "" {
		e = h.entry
	}
	e.Address = cmp.Or(e.Address, string(server.Address))
	return e
}

// find returns the member with that id, or the only member with that name. Errors match
// ErrNotFound, or ErrRefused when several members have the name.
func (s *raftState) find(nameOrID string) (found raft.Server, e entry, err error) {
	matches := 0
	for _, server := range s.servers() {
		m := s.member(server)
		if m.ID == nameOrID {
			return server, m, nil
		}
		if nameOrID != "" && m.Name == nameOrID {
			found, e = server, m
			matches++
		}
	}
	switch matches {
	case 0:
		return raft.Server{}, entry{}, NotFound(nameOrID)
	case 1:
		return found, e, nil
	}
	return raft.Server{}, entry{}, fmt.Errorf("%w: %d members are named %s; use the id", ErrRefused, matches, nameOrID)
}

// address returns the address of the member with that id, or "".
func (s *raftState) address(id string) string {
	server, _ := s.server(id)
	return s.member(server).Address
}

// name returns the name of the node with that id, or the id.
func (s *raftState) name(id string) string {
	if server, ok := s.server(id); ok {
		return cmp.Or(s.member(server).Name, id)
	}
	return cmp.Or(s.book.get(id).Name, id)
}

// caughtUp reports whether a log that ends at lastIndex has all but the newest caughtUpGap
// entries of this leader's log.
func (s *raftState) caughtUp(lastIndex uint64) bool {
	return lastIndex+caughtUpGap >= s.Load().LastIndex()
}

// indexes returns the index of the newest committed entry, the index of the newest entry,
// and the term. It reads the term last: if this is still the term of an earlier call, the log
// has not been truncated since.
func (s *raftState) indexes() (committed, last, term uint64) {
	r := s.Load()
	if r == nil { // raft sends its first messages before NewRaft returns
		return 0, 0, 0
	}
	committed, last = r.CommitIndex(), r.LastIndex()
	return committed, last, r.CurrentTerm()
}

// A leaseRaft implements lease.Raft.
type leaseRaft struct{ *raftState }

func (l leaseRaft) Leads() (term uint64, ok bool) { return l.leading() }

func (l leaseRaft) Follows() bool {
	r := l.Load()
	return r != nil && r.State() == raft.Follower
}

func (l leaseRaft) Leader() string {
	r := l.Load()
	if r == nil {
		return ""
	}
	_, id := r.LeaderWithID()
	return string(id)
}

func (l leaseRaft) LastIndex() uint64 {
	r := l.Load()
	if r == nil {
		return 0
	}
	return r.LastIndex()
}

// LastTerm parses Raft.Stats: hashicorp/raft has no other way to read the term of an entry.
// See raft.md: log-term.
func (l leaseRaft) LastTerm() uint64 {
	r := l.Load()
	if r == nil {
		return 0
	}
	// Each ask about groups leads here. No entry has a later term than the current one, whose entries are not overwritten in it.
	if term := r.CurrentTerm(); term == l.logTerm.Load() {
		return term
	}
	stats := r.Stats()
	var newest uint64
	for _, key := range []string{"last_log_term", "last_snapshot_term"} {
		if term, err := strconv.ParseUint(stats[key], 10, 64); err == nil {
			newest = max(newest, term)
		}
	}
	l.logTerm.Store(newest)
	return newest
}

func (l leaseRaft) Voters() []lease.Voter { return slices.Clip(l.roster().voters) }

func (l leaseRaft) Sole() bool {
	servers := l.servers()
	return len(servers) == 1 && string(servers[0].ID) == l.self.ID
}

// Pair is false under the rules of Config.Pair, which must be the only way to serve alone.
func (l leaseRaft) Pair() bool { return !l.paired.Load() && l.committedPair() }

// committedPair asks the store whether the configuration is committed, because hashicorp/raft
// 1.8.0 always reports 0 as latest_configuration_index in Raft.Stats. See raft.md: configuration-index.
func (s *raftState) committedPair() bool {
	voters, self := 0, false
	for _, server := range s.servers() {
		if server.Suffrage != raft.Voter {
			continue
		}
		e := s.member(server)
		if e.Witness || e.Name == "" { // "": the member has never answered and may be a witness
			return false
		}
		voters++
		self = self || e.ID == s.self.ID
	}
	if voters != 2 || !self {
		return false
	}
	return s.store.LastConfiguration.Load() <= s.Load().CommitIndex()
}
