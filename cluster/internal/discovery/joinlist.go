// Package discovery finds the addresses of other nodes, in the join list and by gossip. It decides nothing about
// membership.
package discovery

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/text/nodeaddr"
)

const (
	lookupInterval        = 2 * time.Second // between lookups of a name, while this node is not settled
	settledLookupInterval = time.Minute     // members find each other without the names
)

// A JoinList turns cluster.Config.Join into addresses. Each name has a loop of its own, so that a slow name
// server delays neither the other names nor the peer loop.
type JoinList struct {
	own    netip.Addr
	log    *slog.Logger
	Lookup func(ctx context.Context, name string) ([]netip.Addr, error)
	Tried  chan struct{} // closed when each name has been looked up once

	mu      sync.Mutex
	entries []joinEntry
}

type joinEntry struct {
	name      string // "" for an IP address
	port      uint16
	addresses []string // "ip:port"; those of a name stay if a later lookup fails
	problem   string   // of the last lookup
}

// NewJoinList returns the list of peers, which are names or "ip:port", for the node at own. Names have its port by default.
func NewJoinList(peers []string, own netip.AddrPort, log *slog.Logger) *JoinList {
	l := &JoinList{own: own.Addr(), log: log, Lookup: nodeaddr.Lookup, Tried: make(chan struct{})}
	for _, peer := range peers {
		e := joinEntry{addresses: []string{peer}}
		if name, port, ok := nodeaddr.SplitName(peer, own.Port()); ok {
			e = joinEntry{name: name, port: port}
		}
		l.entries = append(l.entries, e)
	}
	return l
}

// Addresses returns the known cluster addresses, "ip:port".
func (l *JoinList) Addresses() (all []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		all = append(all, e.addresses...)
	}
	return all
}

// Problems says which names have no usable address, or returns "".
func (l *JoinList) Problems() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []string
	for _, e := range l.entries {
		if e.problem != "" {
			all = append(all, e.problem)
		}
	}
	return strings.Join(all, "; ")
}

// Run looks up the names until ctx ends.
func (l *JoinList) Run(ctx context.Context, settled func() bool) error {
	var first, loops sync.WaitGroup
	for i := range l.entries {
		e := &l.entries[i]
		if e.name == "" {
			continue
		}
		first.Add(1)
		loops.Go(func() {
			l.resolve(ctx, e)
			first.Done()
			for last := time.Now(); notify.Sleep(ctx, lookupInterval); {
				if !settled() || time.Since(last) >= settledLookupInterval {
					l.resolve(ctx, e)
					last = time.Now()
				}
			}
		})
	}
	first.Wait()
	close(l.Tried)
	loops.Wait()
	return nil
}

func (l *JoinList) resolve(ctx context.Context, e *joinEntry) {
	found, err := l.Lookup(ctx, e.name)
	if ctx.Err() != nil {
		return
	}
	var addresses []string
	for _, a := range nodeaddr.Reachable(found, l.own) {
		addresses = append(addresses, netip.AddrPortFrom(a, e.port).String())
	}
	problem := ""
	switch {
	case err != nil:
		problem = err.Error()
	case len(addresses) == 0 && !nodeaddr.IsOwnName(found):
		problem = fmt.Sprintf("%s resolves to %v, which this node cannot reach from %s", e.name, found, l.own)
	}
	l.mu.Lock()
	before := e.problem
	if e.problem = problem; err == nil {
		e.addresses = addresses
	}
	l.mu.Unlock()
	switch {
	case problem == before:
	case problem != "":
		l.log.Warn("a name in cluster.join has no usable address; correct it, or DNS or /etc/hosts; this node keeps trying", "error", problem)
	default:
		l.log.Info("a name in cluster.join resolves now", "name", e.name, "addresses", found)
	}
}

// PeerAddress returns peer, "ip" or "ip:port", in the canonical form "ip:port". port is the
// default.
func PeerAddress(peer string, port int) (string, error) {
	if ip, err := netip.ParseAddr(peer); err == nil {
		return netip.AddrPortFrom(ip, uint16(port)).String(), nil
	}
	address, err := netip.ParseAddrPort(peer)
	if err != nil {
		return "", fmt.Errorf("peer %q: must be an IP address or a host name, with an optional port", peer)
	}
	return address.String(), nil
}
