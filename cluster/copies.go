package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/twin"
	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	maxSuspects  = 8
	copyMemory   = 5 * time.Second // for which State lists a copy after its last sign
	copyInterval = time.Second     // between questions to the addresses where a copy or the original may run
	// hostPatience is how long a node runs on other hardware before that counts as its own. A copy is found sooner.
	hostPatience = time.Minute
)

// A copyWatch finds other processes with this node's id, for as long as the node runs. Signs come from beacons,
// connections and the members' address books. A node that has changed its address also asks at the former one, until
// other voters have accepted the new one. Package twin decides which process is the copy.
type copyWatch struct {
	*base
	wake  notify.Ping
	began time.Time
	host  string // see twin.Home

	rejection  func(netip.Addr) string // peer.Port.Rejection
	unrecorded bool                    // a write of record.Home has failed
	settled    atomic.Bool             // other voters have accepted this process

	mu       sync.Mutex
	run      twin.Run
	home     twin.Home
	suspects map[string]bool      // addresses to ask; true: a member knows this node there
	vacated  map[string]bool      // former addresses at which another node answers
	copies   map[string]time.Time // by address: the last sign
	err      error                // this node is the copy; run no longer changes
}

func newCopyWatch(b *base, rejection func(netip.Addr) string) *copyWatch {
	c := &copyWatch{
		base: b, rejection: rejection, wake: notify.NewPing(), began: time.Now(), host: b.cfg.Node + " " + hardwareAddress(b.cfg.Address),
		suspects: map[string]bool{}, vacated: map[string]bool{}, copies: map[string]time.Time{},
	}
	home := b.identity.Get().Home
	if last := b.book.get(b.id); len(home.Addresses) == 0 && last.Address != "" { // an older release has run here
		home.Addresses = []string{last.Address}
	}
	c.home = home.At(b.self.Address, c.host)
	c.run = twin.Run{ID: rand.Uint64() | 1, Began: c.began.UnixNano(), NewHost: c.home.Host != c.host}.From(c.home)
	return c
}

// hardwareAddress returns that of the interface with the address ip, or "".
func hardwareAddress(ip netip.Addr) string {
	links, _ := net.Interfaces()
	for _, l := range links {
		addresses, _ := l.Addrs()
		for _, a := range addresses {
			if n, ok := a.(*net.IPNet); ok && n.IP.Equal(ip.AsSlice()) {
				return l.HardwareAddr.String()
			}
		}
	}
	return ""
}

// own returns this process's claim to be the original.
func (c *copyWatch) own() twin.Run {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.run
}

// displaced reports whether the data directory may be a copy, by where it is.
func (c *copyWatch) displaced() bool {
	run := c.own()
	return run.Hops > 0 || run.NewHost
}

// meet takes proof that another process with this node's id runs at address. It returns an error that matches ErrCopied
// if this one is the copy. It does not wait.
func (c *copyWatch) meet(other twin.Run, address string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.err != nil || other.ID == c.run.ID:
	case other.Beats(c.run):
		c.err = fmt.Errorf("node %s (%s) is already running at %s: %w, and this one is a copy; delete it (%s)", c.id, c.cfg.Node, address, ErrCopied, c.cfg.DataDir)
		c.wake.Send()
	default:
		maps.DeleteFunc(c.copies, func(_ string, at time.Time) bool { return time.Since(at) > copyMemory })
		if _, known := c.copies[address]; !known {
			if len(c.copies) >= maxSuspects {
				break
			}
			c.log.Error("another node runs with a copy of this node's data directory, and must stop", "id", c.id, "address", address)
		}
		c.copies[address] = time.Now()
	}
	return c.err
}

// list returns State.Copies.
func (c *copyWatch) list() (addresses []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for address, at := range c.copies {
		if time.Since(at) <= copyMemory {
			addresses = append(addresses, address)
		}
	}
	slices.Sort(addresses)
	return addresses
}

// suspect takes a sign that this node's id may be in use at address. It does not wait.
func (c *copyWatch) suspect(address string, byMember bool) {
	if _, err := netip.ParseAddrPort(address); err != nil || address == c.self.Address {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if known, ok := c.suspects[address]; ok || len(c.suspects) < maxSuspects {
		c.suspects[address] = known || byMember
		c.wake.Send()
	}
}

// noteAnswer looks for signs in another node's hello.
func (c *copyWatch) noteAnswer(h hello) {
	if h.ID == c.id {
		c.suspect(h.Address, false)
		return
	}
	for _, known := range h.Members {
		if known.ID == c.id {
			c.suspect(known.Address, true)
		}
	}
}

// A twinHello is the body of a hello to this node's own id, so that one direction is enough for both to know.
type twinHello struct {
	entry
	Run twin.Run `json:"run"`
}

// noteCaller looks at the body of a hello request.
func (c *copyWatch) noteCaller(from peer.Preface, body []byte) {
	var h twinHello
	if from.ID == c.id && len(body) <= maxEntry && json.Unmarshal(body, &h) == nil && h.Run.ID != 0 {
		_ = c.meet(h.Run, from.Address) // watch returns it
	}
}

// ask asks at the suspected and the former addresses, and reports whether there were any. A node that is starting
// gives way to any process that the members know: that may have voted and stored entries in its name meanwhile.
func (c *copyWatch) ask(ctx context.Context, starting bool) (asked bool, err error) {
	c.mu.Lock()
	addresses, own := c.suspects, c.run
	c.suspects = map[string]bool{}
	for _, address := range c.home.Former() {
		if _, ok := addresses[address]; !ok && !c.vacated[address] {
			addresses[address] = false
		}
	}
	c.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, c.requests.timeout)
	defer cancel()
	body, _ := json.Marshal(twinHello{c.self, own}) // only strings and numbers
	var all sync.WaitGroup
	for address, byMember := range addresses {
		all.Go(func() {
			request := peer.Request{Method: methodHello}
			if !starting || !byMember {
				request.Body = body
			}
			h, err := c.requests.helloTo(ctx, c.id, address, request)
			switch {
			case err == nil && h.Run.ID != 0 && request.Body != nil:
				_ = c.meet(h.Run, address)
			case err == nil:
				_ = c.meet(presumedRun(own, byMember), address)
			case c.isTaken(address, err): // further questions would be faults in its status
				c.mu.Lock()
				defer c.mu.Unlock()
				if slices.Contains(c.home.Former(), address) {
					c.vacated[address] = true
				}
			}
		})
	}
	all.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(addresses) > 0, c.err
}

// isTaken reports whether err says that another node answers at address.
func (c *copyWatch) isTaken(address string, err error) bool {
	at, _ := netip.ParseAddrPort(address)
	return errors.Is(err, ErrRefused) || c.rejection(at.Addr()) != ""
}

// presumedRun stands for a process that does not compare itself with this one, such as one of an older release. It is
// the original if this node has moved, or if the members know it.
func presumedRun(own twin.Run, byMember bool) twin.Run {
	other := twin.Run{Moves: own.Moves, Began: own.Began + 1, NewHost: own.NewHost}
	if byMember {
		other.Moves++
	}
	return other
}

// refuse runs before raft starts. It returns an error that matches ErrCopied if this node is a copy of one that runs.
// It returns the hello of a member that knows a commit index of this node which its log, ending at lastIndex, does not
// reach: the directory is then an older copy. Otherwise the hello is empty.
func (c *copyWatch) refuse(ctx context.Context, lastIndex uint64) (informant hello, err error) {
	c.book.learn(c.self)
	members := c.book.list()
	older := make(chan hello, len(members))
	limited, cancel := context.WithTimeout(ctx, c.requests.timeout)
	defer cancel()
	var asked sync.WaitGroup
	for _, e := range members {
		if e.ID == c.id || e.Address == c.self.Address {
			continue
		}
		asked.Go(func() {
			h, err := c.requests.hello(limited, e.ID, e.Address)
			if !hasAnswered(err) {
				return
			}
			c.noteAnswer(h)
			if h.MemberCommitted[c.id] > lastIndex {
				older <- h
			}
		})
	}
	asked.Wait()
	close(older)
	_, err = c.ask(ctx, true) // with a deadline of its own: a dead member has used up the first
	return <-older, err
}

// watch returns an error that matches ErrCopied as soon as this node is known to be the copy. It does not wake a node
// that has neither moved nor seen a sign.
func (c *copyWatch) watch(ctx context.Context) error {
	for {
		asked, err := c.ask(ctx, false)
		if err != nil {
			return err
		}
		var again <-chan time.Time
		if asked {
			again = time.After(quiet.UntilBeat(copyInterval))
			if !notify.Sleep(ctx, unsettledInterval) { // signs come with every beacon
				return nil
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-c.wake:
		case <-again:
		}
	}
}

// settle notes that other voters have accepted this node where it runs. Only the peer loop calls it.
func (c *copyWatch) settle() {
	c.mu.Lock()
	if c.err == nil {
		c.settled.Store(true)
		c.home = c.home.Accepted()
		if c.run = c.run.From(c.home); time.Since(c.began) > hostPatience {
			c.home.Host = c.host
		}
	}
	c.mu.Unlock()
	c.record()
}

// record writes record.Home if it has changed. A full disk must not keep the node from running.
func (c *copyWatch) record() {
	c.mu.Lock()
	home := c.home
	c.mu.Unlock()
	if home.Equal(c.identity.Get().Home) {
		return
	}
	if _, err := c.identity.Update(func(r *record) error { r.Home = home; return nil }); err != nil && !c.unrecorded {
		c.unrecorded = true
		c.log.Warn("cannot record this node's address; a copy of the data directory may be taken for the original", "directory", c.cfg.DataDir, "error", err)
	}
}

// accepted reports whether a committed configuration with other voters has this node at its address.
func (j *joiner) accepted() bool {
	others, _ := j.raft.otherVoters()
	return len(others) > 0 && j.settled() && !j.recovering() && j.raft.store.LastConfiguration.Load() <= j.raft.Load().CommitIndex()
}
