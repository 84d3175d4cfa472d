package hooks

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func (h *hookHost) reports(code fault.Code, remarks ...fault.Fault) bool {
	synctest.Wait()
	for _, f := range h.hooks.Programs(remarks) {
		if f.Code == code {
			return true
		}
	}
	return false
}

func TestSecondCopyCountsAfterStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHookHost(t, t.TempDir())
		h.commands.takes = 5 * time.Second
		h.start()
		defer h.stop()
		running := fault.Fault{Code: fault.SecondCopy}
		if time.Sleep(4 * time.Second); h.reports(fault.SecondCopy, running) {
			t.Error("a second copy while standby still runs")
		}
		if time.Sleep(2 * time.Second); !h.reports(fault.SecondCopy, running) {
			t.Error("no second copy after standby")
		}
		running.Groups = ipvs.GroupNamesOf("web")
		if h.reports(fault.SecondCopy, running) {
			t.Error("a second copy in a group whose program nothing stops")
		}
	})
}

func TestUnitThatTheHookMakes(t *testing.T) {
	const missing, masked = fault.UnitUnloadable, fault.UnitMasked
	for command, want := range map[string][]fault.Code{
		"systemctl start a":                     {missing, masked},
		"systemd-run -u a /bin/a":               {fault.UnitInDoubt},
		"systemctl unmask a; systemctl start a": {missing},
		"/usr/local/bin/script":                 {missing, fault.UnitInDoubt},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHookHost(t, t.TempDir())
			h.cfg.Hooks.Active = []string{"/bin/sh", "-c", command}
			h.start()
			defer h.stop()
			var got []fault.Code
			for _, f := range h.hooks.Programs([]fault.Fault{{Code: missing}, {Code: masked}}) {
				got = append(got, f.Code)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: %v, want %v", command, got, want)
			}
		})
	}
}

func TestOnlyAPlainStartCannotPrepareAUnit(t *testing.T) {
	shell := func(line string) [][]string { return [][]string{{"/bin/sh", "-c", line}} }
	for _, c := range []struct {
		commands [][]string
		want     bool
	}{
		{[][]string{{"/usr/bin/systemctl", "start", "a"}}, false},
		{[][]string{{"/bin/systemctl", "--no-block", "restart", "a@1.service", "b"}, {"/bin/systemctl", "reload", "nginx"}}, false},
		{[][]string{{"/usr/bin/env", "XDG_RUNTIME_DIR=/run/user/0", "systemctl", "--user", "start", "a"}}, false},
		{[][]string{{"/usr/bin/sudo", "-n", "systemctl", "start", "a"}}, false},
		{shell("systemctl start a && systemctl reload b\n"), false},

		{[][]string{{"/usr/local/bin/app-up"}}, true},
		{[][]string{{"/usr/local/bin/app-up"}, {"/bin/systemctl", "reload", "nginx"}}, true},
		{[][]string{{"/bin/systemctl", "reload", "nginx"}, {"/usr/local/bin/app-up"}}, true},
		{[][]string{{"/usr/local/bin/my-systemctl", "start", "a"}}, true},
		{[][]string{{"/usr/local/bin/prepare", "systemctl", "start", "a"}}, true},
		{[][]string{{"/bin/systemctl", "enable", "--now", "/srv/a.service"}}, true},
		{[][]string{{"/bin/sh", "/srv/app-up"}}, true},
		{shell("systemctl link /srv/a.service && systemctl start a"), true},
		{shell("systemctl start a || app-up"), true},
		{shell("systemctl start a\napp-up"), true},
		{shell("systemctl start $(make-unit)"), true},
	} {
		var cfg configs.Config
		mayPrepare := MayPrepare(func() *configs.Config { return &cfg })
		cfg.Hooks.Active, cfg.Hooks.Then = c.commands[0], map[string][][]string{onActive: c.commands[1:]}
		if got := mayPrepare(track.Object{Unit: "a.service"}); got != c.want {
			t.Errorf("%q may prepare the unit: %t", c.commands, got)
		}

		other := track.Object{Unit: "a.service", Groups: ipvs.GroupNamesOf("web")}
		if mayPrepare(other) {
			t.Errorf("%q may prepare the unit of another group", c.commands)
		}
		if cfg.Hooks.FIFOs = []configs.FIFO{{}}; !mayPrepare(other) {
			t.Error("the reader of a FIFO cannot prepare a unit")
		}
	}
}

func TestFailedStartHasARemedyIfStandbyFails(t *testing.T) {
	for _, err := range []error{nil, errors.New("exit status 5")} {
		synctest.Test(t, func(t *testing.T) {
			h := newHookHost(t, t.TempDir())
			h.commands.errs = map[string]error{configs.CommandName(h.cfg.Hooks.Standby): err}
			h.start()
			defer h.stop()
			time.Sleep(10 * time.Second)
			synctest.Wait()

			remedy := h.hooks.Programs([]fault.Fault{{Code: fault.StartFailed}})[0].Remedy
			if strings.Contains(remedy, "ipvs-ha transfer") != (err != nil) {
				t.Errorf("after a hook standby with the error %v, the remedy is %q", err, remedy)
			}
		})
	}
}

func TestHookThatCannotRun(t *testing.T) {
	for second, want := range map[string]bool{"/bin/missing": true, "/bin/active": false} {
		synctest.Test(t, func(t *testing.T) {
			h := newHookHost(t, t.TempDir())
			h.cfg.Hooks.Active, h.cfg.Hooks.Then = []string{"/bin/missing"}, map[string][][]string{onActive: {{second}}}
			h.cfg.Hooks.WaitForStandby = time.Second
			h.start()
			defer h.stop()
			if got := h.reports(fault.HookUnrunnable); got != want {
				t.Errorf("/bin/missing, then %s: a fault: %t", second, got)
			}
		})
	}
}

func TestNeededChecker(t *testing.T) {
	unit := configs.Tracked{Unit: "a.service", OwnerOnly: true}
	command := configs.Tracked{Check: ipvs.Check{Exec: &ipvs.ExecCheck{}}, OwnerOnly: true}
	for name, c := range map[string]struct {
		change func(*configs.Config)
		needed bool
	}{
		"hooks that only notify":        {func(*configs.Config) {}, false},
		"owner_only":                    {func(c *configs.Config) { c.Track = []configs.Tracked{unit} }, true},
		"wait_for_standby":              {func(c *configs.Config) { c.Hooks.WaitForStandby = time.Second }, true},
		"a unit that no hook starts":    {func(c *configs.Config) { c.Track, c.Hooks.Active = []configs.Tracked{unit}, nil }, false},
		"a command that checks a start": {func(c *configs.Config) { c.Track, c.Hooks.Active = []configs.Tracked{command}, nil }, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHookHost(t, t.TempDir())
			c.change(&h.cfg)
			h.start()
			defer h.stop()
			for _, err := range []error{nil, health.ErrNoResult, nil} {
				h.commands.fail(err)
				time.Sleep(3 * time.Second)
				if got := h.reports(fault.NoChecker); got != (c.needed && err != nil) {
					t.Errorf("%s, with the error %v: a fault: %t", name, err, got)
				}
			}
		})
	}
}

func TestStartWithoutCheckerIsUntried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHookHost(t, t.TempDir())
		h.start()
		defer h.stop()
		h.commands.fail(health.ErrNoResult)
		h.add(events.Active, "e1")
		for _, untried := range []bool{true, false} {
			time.Sleep(10 * time.Second)
			synctest.Wait()
			if start := h.hooks.stateOf("default").start; start.Untried != untried || start.Ended.IsZero() {
				t.Errorf("%+v, want untried: %t", start, untried)
			}
			h.commands.fail(nil)
		}
	})
}
