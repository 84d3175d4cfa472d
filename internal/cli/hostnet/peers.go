package hostnet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/internal/text/nodeaddr"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
)

// maxPeers is the limit of cluster.join.
const maxPeers = 64

// Peer is a node, given by address or by host name.
type Peer struct {
	Host      string
	addresses []netip.Addr
	isName    bool
	err       error // why the name has no addresses
}

// Peers is a list of nodes.
type Peers []Peer

// At returns the node with that address.
func At(a netip.Addr) Peer { return Peer{Host: a.String(), addresses: []netip.Addr{a}} }

// lookup is replaced by tests.
var lookup = nodeaddr.Lookup

// ParsePeers parses addresses and host names, separated by commas or spaces, and looks up the names.
// "none" is empty. A name that does not resolve is not an error: see Doubts.
func ParsePeers(ctx context.Context, text string) (Peers, error) {
	if text == "none" {
		return nil, nil
	}
	var list Peers
	for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == ' ' }) {
		switch a, err := typed.Addr(word); {
		case err == nil:
			list = append(list, At(a))
		case nodeaddr.IsName(word):
			list = append(list, Peer{Host: strings.ToLower(word), isName: true})
		default:
			if _, err := typed.Host(word); err != nil {
				return nil, err
			}
			return nil, fmt.Errorf("%q is not an IP address or a host name", word)
		}
	}
	switch {
	case len(list) == 0:
		return nil, errors.New("the list has no addresses")
	case len(list) > maxPeers:
		return nil, fmt.Errorf("the list has %d nodes, the limit is %d", len(list), maxPeers)
	}
	var lookups sync.WaitGroup
	for i := range list {
		if p := &list[i]; p.isName {
			lookups.Go(func() { p.addresses, p.err = lookup(ctx, p.Host) })
		}
	}
	lookups.Wait()
	return list, ctx.Err()
}

// Hosts returns the nodes as they were given.
func (peers Peers) Hosts() (hosts []string) {
	for _, p := range peers {
		hosts = append(hosts, p.Host)
	}
	return hosts
}

// Doubts says which names a node at own cannot use now.
func (peers Peers) Doubts(own netip.Addr) (doubts []string) {
	for _, p := range peers {
		switch {
		case !p.isName || p.namesThisHost():
		case p.err != nil:
			doubts = append(doubts, p.err.Error())
		case len(nodeaddr.Reachable(p.addresses, own)) == 0:
			doubts = append(doubts, fmt.Sprintf("%s resolves to %v, which this node cannot reach from %s", p.Host, p.addresses, own))
		}
	}
	return doubts
}

// namesThisHost reports whether p is this host's name, without telling its address.
func (p Peer) namesThisHost() bool {
	if p.err == nil {
		return p.isName && nodeaddr.IsOwnName(p.addresses)
	}
	host, _ := os.Hostname() // an unknown name matches nothing
	host = strings.ToLower(host)
	return strings.HasPrefix(p.Host+".", host+".") || strings.HasPrefix(host, p.Host+".")
}

// own returns the addresses of p that this host has. Other hosts do not get the loopback address of a name.
func (list Interfaces) own(p Peer) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(p.addresses), func(a netip.Addr) bool {
		_, has := list.With([]netip.Addr{a})
		return !has || p.isName && a.IsLoopback()
	})
}

// IsLocal reports whether p is this host.
func (list Interfaces) IsLocal(p Peer) bool { return p.namesThisHost() || len(list.own(p)) > 0 }

// CheckDifferent returns an error if two of the peers are the same node.
func (list Interfaces) CheckDifferent(peers Peers) error {
	for i, p := range peers {
		for _, o := range peers[:i] {
			switch {
			case p.Host == o.Host:
				return fmt.Errorf("%s is in the list of nodes twice", p.Host)
			case (p.isName || o.isName) && list.IsLocal(p) && list.IsLocal(o):
				return fmt.Errorf("%s and %s are both this host", o.Host, p.Host)
			case slices.ContainsFunc(p.addresses, func(a netip.Addr) bool { return slices.Contains(o.addresses, a) }):
				return fmt.Errorf("%s and %s have the same address", o.Host, p.Host)
			}
		}
	}
	return nil
}

// Find returns this host's index in peers, or -1, and the interface and address that it uses to talk to them.
// iface is the interface that the user has named, or "". former is the node's address so far, if it has one.
func (list Interfaces) Find(peers Peers, iface string, former netip.Addr) (int, Interface, error) {
	index := slices.IndexFunc(peers, func(p Peer) bool { return len(list.own(p)) > 0 })
	if index >= 0 {
		own, _ := list.With([]netip.Addr{peers.choose(list.own(peers[index]), former)})
		if iface == "" {
			return index, own, nil
		}
		named, err := list.Named(iface)
		if err != nil {
			return 0, own, err
		}
		if there := (Interfaces{named}).own(peers[index]); len(there) > 0 {
			named.Address = peers.choose(there, former)
			return index, named, nil
		}
		return 0, own, fmt.Errorf("--interface %s: %s, an address in --join, is on %s", named.Name, own.Address, own.Name)
	}
	index = slices.IndexFunc(peers, Peer.namesThisHost)
	if i := slices.IndexFunc(peers, func(p Peer) bool { return p.err != nil }); index < 0 && i >= 0 {
		// A wrong guess gives the wrong cluster.expect, and the cluster would never form.
		return 0, Interface{}, fmt.Errorf("--join: %w, and no other entry is this host, so it is unknown whether this node creates the cluster or joins it; add the name to DNS or /etc/hosts, or use its address", peers[i].err)
	}
	own, err := list.Named(cmp.Or(iface, list.Facing(peers)))
	if err != nil {
		return 0, own, err
	}
	return index, own.For(peers, former), nil
}

// Facing returns the name of the interface through which this host reaches the peers, or else Standard.
func (list Interfaces) Facing(peers Peers) string {
	var others []netip.Addr
	for _, p := range peers {
		if !p.namesThisHost() {
			others = append(others, p.addresses...)
		}
	}
	return cmp.Or(list.towards(others), list.Standard())
}

// For returns i with the address that suits the peers best. See Find for former.
func (i Interface) For(peers Peers, former netip.Addr) Interface {
	i.Address = peers.choose(i.all, former)
	return i
}

// choose returns the first of the candidates in whose family all peers have an address, or else the first. former
// comes before the others: on the active director, they include the VIPs.
func (peers Peers) choose(candidates []netip.Addr, former netip.Addr) netip.Addr {
	if slices.Contains(candidates, former) {
		candidates = slices.Concat([]netip.Addr{former}, candidates)
	}
	return candidates[max(0, slices.IndexFunc(candidates, func(own netip.Addr) bool {
		return !slices.ContainsFunc(peers, func(p Peer) bool {
			return p.err == nil && !p.namesThisHost() && !slices.ContainsFunc(p.addresses, func(a netip.Addr) bool { return a.Is4() == own.Is4() })
		})
	}))]
}
