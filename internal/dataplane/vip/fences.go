package vip

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/bpffence"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// A FenceKind says how the kernel enforces the end of a lease.
type FenceKind string

// The kinds of fences.
const (
	NFT  FenceKind = "nft"  // nftables; a renewal is a transaction
	BPF  FenceKind = "bpf"  // tc filters; a renewal is a store to memory
	Auto FenceKind = "auto" // BPF until the host turns out not to allow it, then NFT

	noFence FenceKind = "off"
)

// Try returns why this process could not use a fence of kind BPF or NFT, or nil. It attaches and builds nothing.
func (k FenceKind) Try() error {
	if k == BPF {
		return bpffence.Try()
	}
	var nft fence.NFT
	defer nft.Close()
	_, err := nft.Generation()
	return err
}

// mechanism is the part of a packetFence that depends on its kind.
type mechanism interface {
	BuildSlots(vips fence.Slots, r fence.RealServer) error
	Admit(r fence.RealServer) error
	Cover(vips fence.Slots) error
	PermitSlots(permits ...fence.Permit) error
	ShutSlots(ids slot.Set) error
	Shut() error
	Check() error
}

// fences is the packetFence of a host. It chooses the kind, and removes what an earlier process left of
// another kind. The new fence is always built before the old one goes.
type fences struct {
	mechanism // in use

	want, kind FenceKind
	reason     string // for kind
	log        *slog.Logger

	nft     fence.NFT // also for the relay
	bpf     *bpffence.Fence
	noBPF   bool // the host has no filters of the BPF fence
	ruleset rulesetWatch
}

// openFences opens sockets in the network namespace of the calling thread.
func openFences(want FenceKind, log *slog.Logger, changed func()) (*fences, error) {
	bpf, err := bpffence.Open()
	if err != nil {
		return nil, err
	}
	f := &fences{want: want, log: log, ruleset: rulesetWatch{changed: changed}, bpf: bpf}
	if want == Auto {
		f.use(BPF, "vip.fence is auto, and the host allows it")
	} else {
		f.use(want, "vip.fence is "+string(want))
	}
	return f, nil
}

func (f *fences) use(kind FenceKind, reason string) {
	f.kind, f.reason = kind, reason
	f.mechanism = map[FenceKind]mechanism{BPF: f.bpf, NFT: &f.nft, noFence: fence.None{}}[kind]
}

func (f *fences) BuildSlots(vips fence.Slots, r RealServer) error {
	if f.kind == BPF {
		err := f.bpf.BuildSlots(vips, r)
		if err == nil {
			return nil
		}
		if f.want != Auto {
			return fmt.Errorf("build the BPF fence (vip.fence: auto falls back to nftables): %w", err)
		}
		f.log.Warn("using the nftables fence, because the BPF fence does not work here", "reason", err)
		f.bpf.Retire()
		f.use(NFT, "BPF does not work here: "+err.Error())
	}
	if err := f.mechanism.BuildSlots(vips, r); err != nil {
		return err
	}
	return f.removeBPF()
}

func (f *fences) removeBPF() error {
	if f.noBPF {
		return nil
	}
	if err := f.bpf.Detach(); err != nil {
		return fmt.Errorf("remove the BPF fence, which may still drop packets: %w", err)
	}
	f.noBPF = true
	return nil
}

// usesBPF reports whether this process has built the BPF fence, and still relies on it.
func (f *fences) usesBPF() bool { return f.kind == BPF && f.bpf.Built() }

func (f *fences) permitStore() permitStore {
	if !f.usesBPF() {
		return nil
	}
	return func(p fence.Permit) { _ = f.bpf.PermitSlots(p) }
}

// Holds is fence.NFT.Holds for the kind in use.
func (f *fences) Holds(d time.Duration) time.Duration {
	if f.kind == NFT {
		return f.nft.Holds(d)
	}
	return d
}

// Covered cannot read the maps of an earlier process, which would need CAP_SYS_ADMIN. It returns the addresses
// that may be VIPs of that process instead, in case the ownership record is lost.
func (f *fences) Covered() ([]netip.Addr, error) {
	if f.usesBPF() {
		return f.bpf.Covered(), nil
	}
	if f.kind == noFence {
		return nil, nil
	}
	addrs, err := f.nft.Covered()
	if f.noBPF || err != nil && !isGone(err) {
		return addrs, err
	}
	if left, failed := f.bpf.Attached(); failed != nil || !left {
		return addrs, cmp.Or(failed, err)
	}
	h, err := takeSnapshot()
	return append(addrs, expiringAddresses(h)...), err
}

// expiringAddresses returns the addresses of the host that look like VIPs.
func expiringAddresses(h host.Snapshot) (addrs []netip.Addr) {
	for _, a := range h.Addresses {
		if a.Prefix.IsSingleIP() && a.Lifetime <= maxAddressLifetime && a.Index != h.Links[host.GroupLink].Index {
			addrs = append(addrs, a.Prefix.Addr())
		}
	}
	return addrs
}

func (f *fences) Admitted() (RealServer, error) {
	switch {
	case f.usesBPF():
		return f.bpf.Admitted(), nil
	case f.kind == noFence:
		return RealServer{}, nil
	}
	return f.nft.Admitted()
}

func (f *fences) Check() error {
	if f.kind == BPF {
		f.ruleset.check()
	}
	return f.mechanism.Check()
}

func (f *fences) Remove() error { return errors.Join(f.nft.Remove(), f.removeBPF()) }

func (f *fences) Close() { f.nft.Close(); f.ruleset.close(); f.bpf.Close() }

// upkeep returns the work on the fence that may wait for the kernel's locks, or nil. It may run at the same
// time as the other methods.
func (f *fences) upkeep(uplinks []int) func() error {
	switch {
	case f.usesBPF():
		return func() error { return f.bpf.Tend(uplinks) }
	case f.kind == noFence: // a saved fence may have been loaded
		return f.bpf.RemoveRules
	}
	return nil
}

// rest turns the BPF fence of a process that ends into one in nftables, which every release can read and
// remove.
func (f *fences) rest() error {
	if f.kind != BPF || !f.bpf.Loaded() { // a Build that failed may have attached some filters
		return nil
	}
	if err := f.nft.Build(f.bpf.Covered(), f.bpf.Admitted()); err != nil {
		return err
	}
	return f.removeBPF()
}

func (f *fences) inUse() (FenceKind, string) { return f.kind, f.reason }

// relaying is the relayer of a host. The relay is in nftables with either fence.
type relaying struct {
	*fence.NFT
	fences *fences
}

func (r relaying) ReceiveSlot(id slot.ID, from []fence.MAC, linkLocal map[int]netip.Addr, d time.Duration) error {
	if r.fences.usesBPF() {
		return r.fences.bpf.ReceiveSlot(id, from, linkLocal, d)
	}
	return r.NFT.ReceiveSlot(id, from, linkLocal, d)
}

// A rulesetWatch notices that another program has changed nftables beside the BPF fence. It may have loaded a saved
// fence, which is shut. The watch polls, because a subscription makes the kernel build a message for each element
// that anybody loads.
type rulesetWatch struct {
	changed func()

	mu         sync.Mutex
	nft        fence.NFT
	generation uint32
	open       bool // the last request succeeded, so the next one does not wait
}

// check calls changed if the ruleset has changed. It opens its socket in the network namespace of the calling thread.
func (w *rulesetWatch) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.read()
}

// glance is check for any goroutine. It does nothing rather than wait.
func (w *rulesetWatch) glance() {
	if !w.mu.TryLock() {
		return
	}
	defer w.mu.Unlock()
	if w.open {
		w.read()
	}
}

func (w *rulesetWatch) read() {
	generation, err := w.nft.Generation()
	if w.open = err == nil; w.open && generation != w.generation {
		w.generation = generation
		w.changed()
	}
}

func (w *rulesetWatch) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.open = false
	w.nft.Close()
}
