package vip

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// TestFlushDuringAMove checks that both hosts of a planned move remove their addresses first if their
// ruleset is flushed. The kernel would be slow to refuse any transaction on the missing tables.
func TestFlushDuringAMove(t *testing.T) {
	const lease = 300 * time.Millisecond
	for name, begin := range map[string]func(*testing.T, *fakeHost, *Keeper) error{
		"former owner": func(t *testing.T, h *fakeHost, k *Keeper) error {
			own(h, k, lease, addresses(vip4)...)
			return k.Relay(t.Context(), nextUplink)
		},
		"next owner": func(t *testing.T, h *fakeHost, k *Keeper) error {
			k.Prepare(h.now() + lease)
			synctest.Wait()
			_, err := k.Receive(t.Context(), nextUplink)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHost()
				k, stop := h.relaying(t, false)
				defer stop()
				k.Set(addresses(vip4), 0)
				synctest.Wait()
				if err := begin(t, h, k); err != nil {
					t.Fatal(err)
				}
				time.Sleep(lease / 3)
				h.take()
				h.flush()
				time.Sleep(lease / 2)
				h.expect(t, "remove "+vip4, "build [10.9.0.100]")
			})
		})
	}
}

// TestFlushBeforeAPermit flushes the ruleset between the check of the fence and the renewal of the permit.
func TestFlushBeforeAPermit(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		own(h, k, 300*time.Millisecond, addresses(vip4)...)
		time.Sleep(100 * time.Millisecond)
		h.take()
		h.permitted, h.delay["permit"] = func(slot.ID) { h.flush() }, 200*time.Millisecond
		k.Set(addresses(vip4), h.now()+300*time.Millisecond)
		time.Sleep(200 * time.Millisecond)
		if ops := h.take("announce", "permit"); slices.Index(ops, "remove "+vip4) != 0 {
			t.Errorf("%q, want the removal of the address first", ops)
		}
	})
}

// TestResignsAfterTheLastAddition checks that a host with an unreliable fence still reports MayServe
// while the kernel is adding an address. Otherwise the agent would release the lease too early.
func TestResignsAfterTheLastAddition(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		k.Set(addresses(vip4), 0)
		synctest.Wait()
		h.flush()
		time.Sleep(2 * maxScanInterval)
		synctest.Wait()
		const lease = 300 * time.Millisecond
		h.delay["add"] = lease - earlyRelease + time.Millisecond
		k.Set(addresses(vip4), h.now()+lease)
		time.Sleep(lease - earlyRelease)
		synctest.Wait()
		if s := k.Status(); !s.MayServe() {
			t.Errorf("%+v while the kernel adds an address", s)
		}
		time.Sleep(minScanInterval)
		synctest.Wait()
		if s := k.Status(); s.MayServe() || h.has(vip4) {
			t.Errorf("%+v; has the address: %t", s, h.has(vip4))
		}
	})
}
