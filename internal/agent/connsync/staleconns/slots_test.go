package staleconns

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A slotWorld is a world with the groups 1 and 2. The last byte of an address is its first slot.
type slotWorld struct {
	world
	here, answered atomic.Uint64 // slot.Sets
	swept          chan []netip.Addr
}

func (w *slotWorld) Status() vip.Status {
	here := slot.Set(w.here.Load())
	return vip.Status{Owner: here.Has(slot.Default), Groups: map[slot.ID]vip.SlotStatus{1: {Owner: here.Has(1)}, 2: {Owner: here.Has(2)}}}
}

func (w *slotWorld) Rival(_ context.Context, a vip.Address) (*vip.Rival, error) {
	if !slot.Set(w.answered.Load()).Has(a.Slot) {
		return nil, nil
	}
	return &vip.Rival{MAC: "d2"}, nil
}

func (w *slotWorld) sweep(vips addresses, _ ipvs.Table, _ func() bool) (int, int, error) {
	w.swept <- slices.SortedFunc(maps.Keys(vips), netip.Addr.Compare)
	return 0, 0, nil
}

func TestEachSlotIsSweptByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, current := &slotWorld{swept: make(chan []netip.Addr, 100)}, &role.Current{}
		place := func(slots ...slot.ID) {
			p := &ingress.Placement{}
			for i, id := range slots {
				p.Addresses = append(p.Addresses, vip.Address{Prefix: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 9, 0, byte(i)}), 32), Slot: id})
			}
			current.Set(role.Role{VIPs: p, Slots: slot.NewMap([slot.Count]string{1: "a", 2: "b"}, nil, nil, 0)})
		}
		s := &Sweeper{host: w, cfg: Config{
			Path: w, Role: current, Logger: slog.New(slog.DiscardHandler),
			Members: func() []cluster.Member { return []cluster.Member{{MACs: "d2"}} }, Table: func() ipvs.Table { return ipvs.Table{} },
		}}
		after := func(what string, here, answered slot.Set, lasts time.Duration, want ...byte) {
			t.Helper()
			w.here.Store(uint64(here))
			w.answered.Store(uint64(answered))
			w.changed.Tell()
			time.Sleep(lasts)
			var got []byte
			for synctest.Wait(); len(w.swept) > 0; {
				for _, a := range <-w.swept {
					got = append(got, a.As4()[3])
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: swept %v, want %v", what, got, want)
			}
		}
		place(0, 1, 2)
		w.here.Store(uint64(slot.Of(0, 1, 2)))
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { _ = s.Run(ctx) })
		after("all are here", slot.Of(0, 1, 2), 0, time.Minute)
		after("one moves, and another lapses", slot.Of(0), slot.Of(1), 10*time.Second, 1)
		after("the default group lapses too", 0, slot.Of(1), 10*time.Second, 2)
		after("it returns in time", slot.Of(0), slot.Of(1, 2), time.Minute)
		place(slot.Waiting, 1, 2)
		after("its address waits", slot.Of(0), slot.Of(1, 2), time.Second, 1, 2)
		place(1, 1, 2)
		after("and joins a group that is elsewhere", slot.Of(0), slot.Of(1, 2), time.Second, 0, 1, 2)
		after("all are back", slot.Of(0, 1, 2), 0, time.Second)
	})
}
