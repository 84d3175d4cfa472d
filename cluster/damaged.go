package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

// damageTimeout limits the message of a node that cannot start.
const damageTimeout = 2 * time.Second

// reportDamage returns err. If that says that half of a pair has a damaged data directory, it tells the peer, and returns
// the remedy for a pair instead: the peer admits no new node while it waits for this one's vote.
func (c Config) reportDamage(err error) error {
	damage, ok := errors.AsType[*datadir.DamageError](err)
	if !ok || !c.Pair.Wanted {
		return err
	}
	c, _ = c.withDefaults() // it was valid, or the directory would not have been read

	others := slices.DeleteFunc(openAddressBook(datadir.NewDisk(c.DataDir, c.writeLimit), c.Logger).list(), func(e entry) bool { return e.Name == c.Node })
	if len(others) != 1 || others[0].Witness {
		return err
	}

	remedy := cmp.Or(c.tellDamage(others[0]), recoverPair(others[0].Name, c.Node, false))
	return &datadir.DamageError{Problem: damage.Problem, Remedy: fmt.Sprintf("%s; then delete %s on %s, and start its agent", remedy, c.DataDir, c.Node)}
}

// tellDamage returns the peer's answer to methodDamaged, or "". The node's id may be lost, so its address speaks for it.
func (c Config) tellDamage(to entry) string {
	port := &peer.Port{
		Address: netip.AddrPortFrom(c.Address, uint16(c.Port)), Logger: c.Logger,
		Self: func() peer.Preface {
			return peer.Preface{Cluster: c.Cluster, ID: datadir.RandomID(), Address: c.advertised()}
		},
	}
	defer port.Close()
	if c.adaptPort != nil {
		c.adaptPort(port)
	}
	if c.Secret != nil {
		var err error
		if port.TLS, err = c.Secret.TLS(); err != nil {
			return ""
		}
	}

	client := peer.Client{
		ClusterID: func() string { return "" },
		Dial: func(ctx context.Context, id, address string) (net.Conn, error) {
			return port.Dial(ctx, peer.StreamRequest, id, address)
		},
	}
	ctx, cancel := context.WithTimeout(context.Background(), damageTimeout)
	defer cancel()
	remedy, _ := client.Do(ctx, to.ID, to.Address, peer.Request{Method: methodDamaged}) // it changes only advice
	return string(remedy)
}

// answerDamaged serves methodDamaged.
func (p *peerMonitor) answerDamaged(from peer.Preface) ([]byte, error) {
	other, two := p.otherHalf()
	if !two || other.ID != p.identity.Get().Peer.ID || other.Address != from.Address {
		return nil, fmt.Errorf("%w: the caller is not this node's peer", ErrRefused)
	}

	p.damaged.Store(&other.ID)
	p.wakePeers.Send()
	return []byte(recoverPair(p.cfg.Node, other.Name, p.loan().Lender)), nil
}

// recoverPair returns the advice to go on without the half dead. outdated: the survivor has lent its vote.
func recoverPair(survivor, dead string, outdated bool) string {
	if outdated {
		return fmt.Sprintf("to give up the changes that %[2]s has accepted alone, run on %[1]s: ipvs-ha recover --dead %[2]s --yes --force", survivor, dead)
	}
	return fmt.Sprintf("run on %s: ipvs-ha recover --dead %s --yes", survivor, dead)
}
