package connsync

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/connsync/natsync"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// newTranslations returns the Keeper of source NAT. It calls nothing of s before its table has a service with that.
func (s *Sync) newTranslations() *natsync.Keeper {
	return natsync.New(natsync.Config{
		Open:  func() (natsync.Kernel, error) { return conntrack.Open(0) },
		Local: s.localAddresses,
		Holds: func(id slot.ID) bool { return s.role.Lease(id) > boottime.Now() },
		Send:  func(records []byte) { s.sender.SendTranslations(records) },
		Gap:   func() { s.sender.Gap() },
		Hurry: func() { s.standby.Hurry() }, // the mesh asks what is due
		Flood: s.flood,
	})
}

// localAddresses returns the addresses of this host.
func (s *Sync) localAddresses() (map[netip.Addr]bool, error) {
	addresses, err := s.routes.Addresses()
	if err != nil {
		return nil, fmt.Errorf("list the addresses of this host: %w", err)
	}
	local := map[netip.Addr]bool{}
	for _, a := range addresses {
		local[a.Prefix.Addr()] = true
	}
	return local, nil
}

// compareActive implements conns.Follower.Also for the default group.
func (s *Sync) compareActive(ctx context.Context, id string) (within time.Duration, err error) {
	return s.compareTranslations(ctx, id, peers.TranslationStream, slot.Of(slot.Default), 1)
}

// compareOwner implements conns.Follower.Also for the mesh, which visits all partners before it returns to an owner.
func (s *Sync) compareOwner(ctx context.Context, id string) (within time.Duration, err error) {
	partners := s.partners(len(s.replica.Merged().Anycast()) > 0)
	return s.compareTranslations(ctx, id, peers.GroupTranslationStream, s.owners(s.node.State()).others[id], max(len(partners), 1))
}

func (s *Sync) compareTranslations(ctx context.Context, id, stream string, slots slot.Set, every int) (within time.Duration, err error) {
	if !s.replica.Merged().UsesSNAT() {
		return 0, nil
	}
	err = s.translations.Compare(ctx, id, slots, func() (io.ReadCloser, error) { return s.node.Stream(ctx, id, stream) })
	return s.translations.Pause() / time.Duration(every), err
}

// Leaving begins a planned move from this host. It returns when the translations that wait are on their way, or ctx ends.
func (s *Sync) Leaving(ctx context.Context) { s.translations.Drain(ctx) }

// StandBy says whether this host neither has nor expects a lease; see natsync.Keeper.StandBy.
func (s *Sync) StandBy(standby bool) { s.translations.StandBy(standby) }

// Arriving begins a planned move to this host. It does not block.
func (s *Sync) Arriving() { s.translations.Arrive() }

// drainTranslations reports whether all translations so far were on their way before ctx ended.
func (s *Sync) drainTranslations(ctx context.Context) bool {
	return !s.replica.Merged().UsesSNAT() || s.translations.Drain(ctx)
}

// Evictable returns the number of conntrack entries that count as room; see natsync.Keeper.Evictable.
func (s *Sync) Evictable() int { return s.translations.Evictable() }

// OwnedFor returns the addresses of UDP services with source NAT; see natsync.Keeper.OwnedFor.
func (s *Sync) OwnedFor(least time.Duration) []netip.Addr { return s.translations.OwnedFor(least) }

// Kept returns the number of conntrack entries after the last pass over the translations, if that has succeeded.
func (s *Sync) Kept() (entries int, known bool) {
	status := s.translations.Status()
	if status == nil {
		return 0, false
	}
	return status.Entries, true
}

// Notices returns the functions that report the faults of s. Each returns nil if there is none.
func (s *Sync) Notices() []func() *fault.Fault {
	return []func() *fault.Fault{s.Fault, s.unrenewed.Load, s.translations.SyncFault, s.translations.PortsFault}
}
