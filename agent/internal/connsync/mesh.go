package connsync

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/conns"
	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// meshPoll is the time between two looks at the links and at the next comparison, while the table has groups.
const meshPoll = 250 * time.Millisecond

// A mesh keeps the connections of groups, which every director may carry. It compares with one other director after
// the other, and only adds.
type mesh struct {
	follower *conns.Follower

	touched time.Duration          // when Warm was last told of a leader; Warm writes it
	cold    atomic.Int64           // when the director was last out of touch, since boot; Warm writes it
	warmth  atomic.Pointer[warmth] // without its map; mergeConnections writes it
	lost    atomic.Bool            // sync messages, since the last comparison began
}

// Warm reports whether this kernel knows the connections of the groups, and otherwise what it waits for. A director that
// is out of touch with the leader, or whose agent did not run for maxGap, may have missed some, and starts over. Only the
// goroutine that calls Poll may call Warm, at least every PollInterval while the table has groups.
func (s *Sync) Warm(inTouch bool) (warm bool, waits string) {
	m, now := &s.mesh, boottime.Now()
	if !inTouch || now-m.touched > maxGap {
		m.cold.Store(int64(now))
	}
	m.touched = now
	if s.table == nil {
		return true, ""
	}
	if w := m.warmth.Load(); w != nil && int64(w.began) == m.cold.Load() {
		return w.warm, w.waits
	}
	return false, "connection sync is starting"
}

// mergeConnections is the loop of the mesh.
func (s *Sync) mergeConnections(ctx context.Context) error {
	m := &s.mesh
	var w warmth
	var last string                // the partner of the last comparison
	var ended, pause time.Duration // of that comparison
	for {
		changed, table := s.replica.Changed(), s.replica.State().Table()
		var poll <-chan time.Time
		if len(table.Groups()) > 0 {
			if cold := time.Duration(m.cold.Load()); cold != w.began {
				w = warmth{began: cold}
			}
			var partners []partner
			if synchronises(table) {
				partners = s.partners()
			}
			now, was := boottime.Now(), w.warm
			next := w.step(now, partners)
			m.warmth.Store(&warmth{began: w.began, warm: w.warm, waits: w.waits})
			due := now-ended >= pause || now-ended >= pause/10 && m.lost.Load()
			if was && due {
				next = after(partners, last)
			}
			if daemon := s.backup(); next != "" && daemon != (ipvs.Daemon{}) && (due || !w.failing) {
				m.lost.Store(false)
				status := m.follower.Round(ctx, conns.Target{Active: next, Daemon: daemon})
				last, ended, pause = next, boottime.Now(), status.Pause
				if proven := status.Failure == nil && status.Proven >= now; !w.warm {
					if w.note(next, proven, status.Failure != nil); proven {
						continue
					}
				}
			}
			changed, poll = nil, time.After(meshPoll)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-poll:
		}
	}
}

// partners lists the other directors that are reachable, or linked.
func (s *Sync) partners() (list []partner) {
	senders := s.receiver.Senders()
	for _, m := range s.node.State().Members {
		from, heard := senders[m.ID]
		if !m.Local && !m.Witness && m.Waiting == "" && (m.Reachable || heard) {
			list = append(list, partner{id: m.ID, name: m.Name, serves: from.Serves, linked: from.Works && s.sender.Works(m.ID)})
		}
	}
	return list
}
