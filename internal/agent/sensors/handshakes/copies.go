package handshakes

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	// pagePorts keeps a Copy below the limit of a request.
	pagePorts = 256
	// sharePause follows each round of copies, and shareRetry one that has failed.
	sharePause, shareRetry = time.Second, 10 * time.Second
	askTimeout             = 2 * time.Second
)

// A Copy gives another director the past of some ports, so that it can judge them from its first moment as their owner.
type Copy struct {
	Ports []PortCopy `json:"ports,omitempty"`
	// Started means that the sender has just started, and needs all that the receiver carries.
	Started bool `json:"started,omitempty"`
}

// A PortCopy is the past of one port. Its JSON form is also stored.
type PortCopy struct {
	Address netip.AddrPort `json:"address"`
	rule.Past
}

// share sends the news to the other directors until ctx ends.
func (w *Watcher) share(ctx context.Context) {
	// asked has the ids of those that know of this agent's start.
	asked := map[string]bool{}
	for ctx.Err() == nil {
		changed := w.cfg.Changed()
		sent, failed := w.shareOnce(ctx, asked)
		if sent {
			notify.Sleep(ctx, sharePause)
		}

		var again <-chan time.Time
		if failed {
			again = time.After(shareRetry)
		}
		select {
		case <-ctx.Done():
		case <-w.toShare:
		case <-again:
		case <-changed:
			notify.Sleep(ctx, settle)
		}
	}
}

// shareOnce gives each director what it lacks. One that has missed a copy gets everything the next time.
func (w *Watcher) shareOnce(ctx context.Context, asked map[string]bool) (sent, failed bool) {
	others := slices.DeleteFunc(peers.Directors(w.cfg.Node.State()), func(m cluster.Member) bool { return m.Local })
	maps.DeleteFunc(asked, func(id string, _ bool) bool {
		return !slices.ContainsFunc(others, func(m cluster.Member) bool { return m.ID == id })
	})

	for id, ports := range w.takeNews(others, time.Now()) {
		if asked[id] && len(ports) == 0 {
			continue
		}
		sent = true

		if w.send(ctx, id, ports, !asked[id]) == nil {
			asked[id] = true
			continue
		}
		failed = true
		w.mu.Lock()
		delete(w.greeted, id)
		w.mu.Unlock()
	}
	return sent, failed
}

// takeNews returns what to send to each director that can be reached, by its id.
func (w *Watcher) takeNews(others []cluster.Member, now time.Time) map[string][]PortCopy {
	w.mu.Lock()
	defer w.mu.Unlock()

	lists, greeted := map[string][]PortCopy{}, map[string]bool{}
	for _, m := range others {
		if !m.Reachable {
			continue
		}
		lists[m.ID] = w.copies(now, func(at netip.AddrPort, p *port) bool {
			return w.unshared[at] || !w.greeted[m.ID] && w.carried[p.group]
		})
		greeted[m.ID] = true
	}

	w.greeted = greeted
	clear(w.unshared)
	return lists
}

func (l *ledger) copies(now time.Time, wanted func(netip.AddrPort, *port) bool) (list []PortCopy) {
	for at, p := range l.ports {
		if wanted(at, p) {
			list = append(list, PortCopy{at, l.pastOf(p, now)})
		}
	}
	return list
}

func (w *Watcher) send(ctx context.Context, id string, ports []PortCopy, started bool) error {
	for first := true; first || len(ports) > 0; first = false {
		page := ports[:min(len(ports), pagePorts)]
		ports = ports[len(page):]

		ctx, cancel := context.WithTimeout(ctx, askTimeout)
		_, err := peers.Call[struct{}](ctx, w.cfg.Node, id, peers.Ports, Copy{page, started && first})
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}

// Receive answers peers.Ports from the director with that id.
func (w *Watcher) Receive(from string, c Copy) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.Started {
		delete(w.greeted, from)
		w.toShare.Send()
	}
	if len(c.Ports) == 0 {
		return
	}

	now := time.Now()
	for _, one := range c.Ports[:min(len(c.Ports), pagePorts)] {
		w.adopt(one, now, now)
	}
	w.toSave.Send()
	w.republish()
}

// adopt takes a copy that is as of then. For a port that this director carries, it takes only the clients.
func (l *ledger) adopt(c PortCopy, then, now time.Time) {
	// The sender may have a newer table, so an unknown address stays until the next change.
	p := l.ports[c.Address]
	if p == nil && c.Address.Port() != 0 {
		p = l.add(c.Address)
	}
	if p == nil {
		return
	}

	l.unprogrammed[c.Address] = true
	if len(c.Clients) > 0 {
		p.used = then
	}
	if l.carried[p.group] {
		p.Meet(c.Clients)
		return
	}

	p.Port = rule.Inherit(c.Past, then)
	p.verdict = p.Verdict(now)
	p.confirmed = now
	p.told = l.summaryOf(p, now)
}

// Forget answers peers.Forget.
func (w *Watcher) Forget(_ context.Context, q api.ForgetRequest) (known bool, _ error) {
	w.mu.Lock()
	defer w.mu.Unlock()

	now := time.Now()
	known = w.forget(netip.AddrPortFrom(q.Address.Addr().Unmap(), q.Address.Port()), false, now)
	w.republish()
	return known, nil
}

// ForgetEverywhere implements api.Agent.Forget.
func ForgetEverywhere(ctx context.Context, node peers.Node, q api.ForgetRequest) (api.Forgotten, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()

	result, answered := api.Forgotten{Address: q.Address}, false
	for _, reply := range peers.AskAll[bool](ctx, node, peers.Directors(node.State()), peers.Forget, q) {
		if reply.Err != nil {
			result.Missed = append(result.Missed, reply.Node)
			continue
		}
		answered = true
		result.Known = result.Known || reply.Result
	}

	if !answered {
		return result, api.NewProblem(api.Refused, "nothing was forgotten, because no director answers; see: ipvs-ha status")
	}
	return result, nil
}
