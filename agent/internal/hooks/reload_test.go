package hooks

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/events"
	"github.com/ipvs-ha/ipvs-ha/configs"
)

// reload publishes the changes to h.cfg.
func (h *hookHost) reload() {
	synctest.Wait()
	h.hooks.settings.Set(h.cfg)
	time.Sleep(time.Second)
}

func TestReloadRunsNoRoleHook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHookHost(t, t.TempDir())
		both := h.cfg.Hooks
		h.cfg.Hooks = configs.Hooks{Timeout: both.Timeout}
		h.start()
		h.add(events.Active, "a")
		h.cfg.Hooks = both
		h.reload()
		h.expect("added")
		h.add(events.Standby, "b")
		h.expect("next change", "standby b")
		h.add(events.Active, "c")
		h.expect("and back", "active c")
		h.cfg.Hooks.Active, h.cfg.Hooks.Standby = []string{"/new"}, []string{"/newer"}
		h.reload()
		h.expect("changed")
		h.add(events.Standby, "d")
		h.expect("next change", `standby d by ["/newer"]`)
		h.cfg.Hooks = configs.Hooks{Timeout: both.Timeout}
		h.reload()
		h.add(events.Active, "e")
		h.stop()
		h.expect("removed")
	})
}
