package servers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/pinged"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Each director learns from its own pings which hosts answer them, because a firewall may admit only some directors. It
// asks the others only about hosts that it has never heard: one may have died before this director first looked. The
// verdicts in the log cannot tell, since they give no cause.

const (
	pingedFile     = "pinged.json" // in the data directory
	pingedInterval = 5 * time.Second
	pingedPause    = 100 * time.Millisecond // the shortest time between two rounds
	maxPingedAsked = 1000                   // hosts in one request
)

// pingedRecord is the content of pingedFile.
type pingedRecord struct {
	Revision uint64        `json:"revision"` // of a table that had all these hosts
	Heard    []pinged.Host `json:"heard,omitempty"`
	Borrowed []pinged.Host `json:"borrowed,omitempty"`
}

// loadPinged fills the memory from the data directory. It must precede the first probe.
func (c *Checker) loadPinged() (r pingedRecord) {
	data, err := os.ReadFile(c.pingedPath)
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.log.Warn("this director has forgotten which hosts answer pings, and learns it again", "file", c.pingedPath, "error", err)
		return pingedRecord{}
	}
	for _, h := range r.Heard {
		c.pinged.Set(h, pinged.Remembered)
	}
	for _, h := range r.Borrowed {
		c.pinged.Set(h, pinged.Borrowed)
	}
	return r
}

// keepPinged limits the memory to the hosts of the table, stores it, and completes it from the other directors, until
// ctx ends.
func (c *Checker) keepPinged(ctx context.Context, stored pingedRecord) error {
	seen, warned := stored.Revision, false
	for {
		table, role, memory := c.replica.Changed(), c.role.Changed(), c.pinged.Changed.Next()
		var again <-chan time.Time
		pause := pingedPause
		if c.role.Get().CaughtUp {
			began, state := time.Now(), c.replica.State()
			unheard := prunePinged(c.pinged, state, seen)
			seen, pause = state.Revision(), max(pause, 20*time.Since(began))
			c.pruned.Store(seen)
			err := c.storePinged(ctx, &stored, seen)
			if err != nil && !warned && ctx.Err() == nil {
				c.log.Warn("after a restart, this director may not know which hosts answer pings", "error", err)
			}
			if warned = err != nil; warned || len(unheard) > 0 {
				again = time.After(pingedInterval)
			}
			c.borrowPinged(ctx, seen, unheard)
		}
		if !notify.Sleep(ctx, pause) {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-table:
		case <-role:
		case <-memory:
		case <-again:
		}
	}
}

// pingedHosts returns the hosts that the checks of one service of t ping, or those of all if only is nil.
func pingedHosts(t ipvs.Table, only *ipvs.ServiceKey) map[pinged.Host]bool {
	if !slices.ContainsFunc(t.Checks(), pinged.Needs) {
		return nil
	}
	hosts := map[pinged.Host]bool{}
	for s := range t.Services() {
		if only != nil && s.Key != *only {
			continue
		}
		for _, d := range s.Destinations {
			for _, name := range s.ChecksOf(d).List() {
				if check, _ := t.Checks().Find(name); pinged.Needs(check) {
					hosts[pinged.HostOf(&check, health.TargetOf(check, s.Key, d.Addr).Address.Addr())] = true
				}
			}
		}
	}
	return hosts
}

// prunePinged forgets the hosts that have left the table since the revision seen, even if they are back: that is how an
// operator says that a host now filters pings. It returns the hosts of the table that this director has never heard.
func prunePinged(m *pinged.Memory, state fsm.State, seen uint64) (unheard []pinged.Host) {
	wanted, known := pingedHosts(state.Effective().Merged(), nil), m.All()
	silent := map[netip.Addr]bool{} // were expected and do not answer
	for h, s := range known {
		if s.Expected() && s != pinged.Answers {
			silent[h.Address] = true
		}
	}
	// A deleted server that is lost within its delete_delay must go on failing its check.
	for _, server := range state.Effective().Drains().Deleted() {
		delete(silent, server.Destination.Addr.Addr())
	}
	left := map[netip.Addr]bool{}
	for _, r := range state.History() {
		if len(silent) == 0 || r.Number < seen || r.Number == state.Revision() {
			continue
		}
		had := map[netip.Addr]bool{}
		for h := range pingedHosts(r.Table, nil) {
			had[h.Address] = true
		}
		for a := range silent {
			left[a] = left[a] || !had[a]
		}
	}
	moved := map[netip.Addr]bool{} // a new path must not bring a lost host back
	for h, s := range known {
		if !wanted[h] || left[h.Address] {
			m.Set(h, pinged.Unknown)
			moved[h.Address] = moved[h.Address] || !left[h.Address] && (s == pinged.Lost || s == pinged.Borrowed)
		}
	}
	for h := range wanted {
		if moved[h.Address] && !known[h].Expected() {
			m.Set(h, pinged.Borrowed)
		}
		if !m.Of(h).Heard() {
			unheard = append(unheard, h)
		}
	}
	return unheard
}

// storePinged writes the memory to the data directory if it differs from stored, and updates that.
func (c *Checker) storePinged(ctx context.Context, stored *pingedRecord, revision uint64) error {
	r, known := pingedRecord{Revision: revision}, c.pinged.All()
	for _, h := range slices.SortedFunc(maps.Keys(known), pinged.Host.Compare) {
		if known[h].Heard() {
			r.Heard = append(r.Heard, h)
		} else if known[h].Expected() {
			r.Borrowed = append(r.Borrowed, h)
		}
	}
	if c.pingedPath == "" || slices.Equal(r.Heard, stored.Heard) && slices.Equal(r.Borrowed, stored.Borrowed) {
		return nil
	}
	err := store(ctx, c.pingedPath, r)
	if err == nil {
		*stored = r
	}
	return err
}

// borrowPinged expects an answer from the hosts that another director has lost, until one of them hears the host again.
func (c *Checker) borrowPinged(ctx context.Context, revision uint64, unheard []pinged.Host) {
	if len(unheard) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, opinionTimeout)
	defer cancel()
	for hosts := range slices.Chunk(unheard, maxPingedAsked) {
		replies := peers.AskAll[[]pinged.State](ctx, c.node, peers.Directors(c.node.State()), peers.Pinged, PingedQuestion{revision, hosts})
		for i, h := range hosts {
			var theirs pinged.State
			for _, r := range replies {
				if r.ID != c.node.ID() && len(r.Result) == len(hosts) {
					theirs = max(theirs, r.Result[i])
				}
			}
			if theirs == pinged.Lost || theirs == pinged.Borrowed {
				c.pinged.Set(h, pinged.Borrowed)
			} else if theirs == pinged.Answers && c.pinged.Of(h) == pinged.Borrowed {
				c.pinged.Set(h, pinged.Unknown)
			}
		}
	}
}

// A PingedQuestion asks another director for its states of hosts.
type PingedQuestion struct {
	Revision uint64        `json:"revision"` // of the asking director's table
	Hosts    []pinged.Host `json:"hosts"`
}

// Pinged answers another director.
func (c *Checker) Pinged(_ context.Context, q PingedQuestion) ([]pinged.State, error) {
	if len(q.Hosts) > maxPingedAsked {
		return nil, fmt.Errorf("request %s: %d hosts, the limit is %d", peers.Pinged, len(q.Hosts), maxPingedAsked)
	}
	states := make([]pinged.State, len(q.Hosts))
	if c.pruned.Load() < q.Revision { // the operator may have had them forgotten
		return states, nil
	}
	for i, h := range q.Hosts {
		states[i] = c.pinged.Of(h)
	}
	return states, nil
}

// presumedNote names the hosts whose failure the checks of a service, or of all services, would not notice.
func (c *Checker) presumedNote(t ipvs.Table, only *ipvs.ServiceKey) []string {
	var list []netip.Addr
	for h := range pingedHosts(t, only) {
		if c.pinged.Of(h) == pinged.Presumed {
			list = append(list, h.Address)
		}
	}
	if len(list) == 0 {
		return nil
	}
	slices.SortFunc(list, netip.Addr.Compare)
	return []string{fmt.Sprintf("no ping to %s has ever been answered, so a silent UDP server there counts as up even if its host is down; let the host answer pings, or give the check send and expect",
		shorten.Sentence(slices.Compact(list), 3, netip.Addr.String))}
}
