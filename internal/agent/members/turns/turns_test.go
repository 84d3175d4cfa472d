package turns

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

type director struct {
	changed notify.Change

	mu            sync.Mutex
	drained, sick bool
	order         uint64
}

func (d *director) CatchUp(context.Context) bool { return true }
func (d *director) Changed() <-chan struct{}     { return d.changed.Next() }

func (d *director) Drain() (bool, uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.drained, d.order
}

func (d *director) Healthy() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.sick
}

func (d *director) Undrain(context.Context) error {
	d.set(false, 0)
	return nil
}

func (d *director) set(drained bool, order uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.drained, d.order = drained, order
	d.changed.Tell()
}

// A host has a director that a turn has drained.
type host struct {
	*director
	t             *testing.T
	dir           string
	keeper        *Keeper
	stop, release func()
}

func (h *host) boot() {
	ctx, cancel := context.WithCancel(h.t.Context())
	k := New(h.dir, h.director, slog.New(slog.DiscardHandler))
	h.keeper, h.stop = k, func() { cancel(); synctest.Wait() }
	go func() { _ = k.Run(ctx) }()
	synctest.Wait()
}

func (h *host) hold() {
	var err error
	if h.release, err = h.keeper.HoldTurn(); err != nil {
		h.t.Fatal(err)
	}
}

func (h *host) after(d time.Duration, want bool) {
	h.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	if drained, _ := h.Drain(); drained != want {
		h.t.Errorf("after %v: drained is %t", d, drained)
	}
}

func TestEndOfATurn(t *testing.T) {
	for name, run := range map[string]func(h *host){
		"the process lives": func(h *host) { h.after(time.Hour, true) },
		"the process dies":  func(h *host) { h.release(); h.after(patience-poll, true); h.after(2*poll, false) },
		"the host reboots":  func(h *host) { h.stop(); h.boot(); h.after(patience+poll, false) },
		"the agent restarts": func(h *host) {
			h.stop()
			h.boot()
			h.after(time.Second, true)
			h.hold()
			h.after(time.Hour, true)
		},
		"the drain is in a snapshot": func(h *host) { h.stop(); h.set(true, 0); h.boot(); h.after(patience+poll, false) },
		"the director stays sick": func(h *host) {
			h.stop()
			h.sick = true
			h.boot()
			h.after(healthTime-poll, true)
			h.after(2*poll, false)
		},
		"an operator drains the stopped host": func(h *host) { h.stop(); h.set(true, 9); h.boot(); h.after(time.Hour, true) },
		"an operator drains after the turn": func(h *host) {
			h.set(false, 0)
			h.release()
			h.set(true, 9)
			h.after(time.Hour, true)
			h.stop()
			h.set(true, 0)
			h.boot()
			h.after(time.Hour, true)
		},
		"the record is damaged": func(h *host) {
			h.stop()
			if err := os.WriteFile(filepath.Join(h.dir, fileName), []byte("\x00"), 0o600); err != nil {
				h.t.Fatal(err)
			}
			h.boot()
			h.after(time.Hour, true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &host{director: &director{}, t: t, dir: t.TempDir()}
				h.boot()
				h.hold()
				h.set(true, 7)
				synctest.Wait()
				run(h)
			})
		})
	}
}
