package vip

import (
	"sync"

	"github.com/ipvs-ha/ipvs-ha/vip/fence"
)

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
