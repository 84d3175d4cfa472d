package hooks

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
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

// TestAFaultOfAHookEnds covers the two ways without a command that succeeds.
func TestAFaultOfAHookEnds(t *testing.T) {
	withHost(t, func(t *testing.T, h *hookHost) {
		h.cfg.Hooks.Active, h.commands.err = []string{"/bin/active"}, fmt.Errorf("the checker is not running: %w", health.ErrNoResult)
		h.start()
		defer h.stop()
		h.add(events.Active, "a")
		synctest.Wait()
		h.shows("not running")
		h.add(events.Standby, "b")
		synctest.Wait()
		h.shows("")

		h.commands.fail(errors.New("exit status 1"))
		h.add(events.Active, "c")
		h.cfg.Hooks.Stop = []string{"/bin/stop"}
		h.reload()
		h.shows("exit status 1")
		h.cfg.Hooks.Active = []string{"/corrected"}
		h.reload()
		h.shows("")
	})
}

func TestReloadOfHooksForServers(t *testing.T) {
	withHost(t, func(t *testing.T, h *hookHost) {
		h.servers.fail(1)
		h.start()
		h.cfg.Hooks.Servers = []configs.HealthHook{rule("up")}
		h.reload()
		h.soon("added", firstDown)
		second := rule("nothing")
		second.Server, second.DownAtStop = server(2), true
		h.cfg.Hooks.Servers = []configs.HealthHook{second, rule("up")}
		h.reload()
		h.soon("one more", secondUp)
		h.servers.fail(0)
		h.soon("the first entry remembers", firstUp)
		h.cfg.Hooks.Servers = nil
		h.reload()
		h.servers.fail(2)
		h.soon("removed")
		h.stop()
		h.expect("stop")
	})
}

func TestReloadOfFIFOs(t *testing.T) {
	withHost(t, func(t *testing.T, h *hookHost) {
		h.start()
		defer h.stop()
		h.add(events.Active, "")
		for range 1100 { // the log forgets the role change
			synctest.Wait()
			h.add(events.ServersUp, "")
		}
		path := h.addFIFO()
		h.reload()
		read := fifoReader(t, path)
		if got := read(); len(got) != 3 || got[0] != `INSTANCE "VI 1" MASTER 150` {
			t.Errorf("added: %q", got)
		}
		h.addFIFO()
		h.cfg.Hooks.FIFOs[0].Instances[1].Name = "H"
		h.reload()
		if got := read(); len(got) != 1 || got[0] != `GROUP "H" MASTER 0` {
			t.Errorf("changed: %q", got)
		}
		h.cfg.Hooks.FIFOs = nil
		h.reload()
		if _, err := os.Stat(path); err == nil || len(read()) > 0 {
			t.Error("removed: the FIFO is still there, or got lines")
		}
	})
}
