package reload

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const base = "node: d1\ncluster: {name: lb, address: 10.9.0.11, expect: 1}\n"

// site is a Reloader with a file, and fakes of all that it calls.
type site struct {
	*Reloader
	t     *testing.T
	calls []string
	fails string // the call that returns an error

	newSecret bool
	noSecret  error
	edits     atomic.Int32

	answer    atomic.Value // the command.Confirmation of the checker
	confirmed atomic.Int32
}

func (s *site) call(name string, details ...any) error {
	s.calls = append(s.calls, strings.TrimSpace(fmt.Sprintln(append([]any{name}, details...)...)))
	if s.fails == name {
		return errors.New(name + " says no")
	}
	return nil
}

func (s *site) Extend(context.Context, map[string][]string) error { return s.call("extend") }
func (s *site) Use(cfg configs.Config)                            { _ = s.call("use", len(cfg.Track)) }

func (s *site) Replace(_ context.Context, commands map[string][]string, keep []string) error {
	return s.call("replace", slices.Sorted(maps.Keys(commands)), keep)
}

func (s *site) Try(context.Context, configs.Config) ([]string, error) { return nil, s.call("try") }

func inSite(t *testing.T, first string, test func(*testing.T, *site)) {
	synctest.Test(t, func(t *testing.T) {
		s, log := &site{t: t}, slog.New(slog.DiscardHandler)
		s.Reloader = New(Config{
			File: filepath.Join(t.TempDir(), "config.yaml"), Checker: s, Host: s, Events: events.NewLog("d1", nil, log), Logger: log,
			Files: func(configs.Config) error { return s.call("files") }, Busy: func(bool) {},
			SecretDiffers: func(configs.Config) (bool, error) { return s.newSecret, s.noSecret }, Edited: func() { s.edits.Add(1) },
			Programs: func(configs.Config) []api.Fault { return []api.Fault{{Message: "no /s"}} },
		})
		s.write(first)
		cfg, err := configs.Load(s.c.File)
		if err != nil {
			t.Fatal(err)
		}
		s.c.Settings = notify.NewValue(cfg)
		go func() { _ = s.Run(t.Context()) }()
		synctest.Wait()
		s.calls = nil
		test(t, s)
	})
}

func (s *site) write(text string) {
	if err := os.WriteFile(s.c.File, []byte(base+text), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

// reports compares the faults after the next look at the file.
func (s *site) reports(want ...string) {
	s.t.Helper()
	time.Sleep(lookEvery)
	synctest.Wait()
	var got []string
	for _, f := range s.Faults() {
		got = append(got, fmt.Sprintf("%s %s: %s", f.Severity(time.Now(), false), f.Code, strings.ReplaceAll(f.Message, s.c.File, "FILE")))
	}
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		s.t.Errorf("faults %q, want %q", got, want)
	}
}

func (s *site) lastEvent() string {
	list, _ := s.c.Events.Since(0)
	return list[len(list)-1].Kind + ": " + list[len(list)-1].Cause
}

func TestReloadAppliesWhatNeedsNoRestart(t *testing.T) {
	const attach = "vip: {interface: eth0, attach: {run: [/%s], verify: [/v]}}\n"
	inSite(t, "track: [{process: old}]\n"+fmt.Sprintf(attach, "a"), func(t *testing.T, s *site) {
		s.reports()
		s.write("track: [{process: new}, {interface: eth1}]\nhooks: {stop: [/s]}\nchecks: {socket: /other}\n" + fmt.Sprintf(attach, "b"))
		const restart = "note restart-needed: FILE has changes that need a restart: checks.socket, vip.attach.run"
		const socket = "attention checker-commands: FILE has another checks.socket"
		s.reports("note config-changed: FILE has changes that are not reloaded: hooks.stop, track", restart, socket)
		result, err := s.Reload(t.Context(), "ann")
		if err != nil || fmt.Sprint(result.Changed, result.Restart, result.Warnings) != "[hooks.stop track] [checks.socket vip.attach.run] [no /s]" {
			t.Errorf("%+v, %v", result, err)
		}
		if want := []string{"extend", "try", "use 2", `replace [["/b"] ["/s"] ["/v"]] [["/a"]]`}; !slices.Equal(s.calls, want) {
			t.Errorf("calls %q, want %q", s.calls, want)
		}
		if cfg := s.c.Settings.Get(); len(cfg.Track) != 2 || len(cfg.Hooks.Stop) == 0 || cfg.VIP.Attach.Run[0] != "/a" || cfg.Checks.Socket == "/other" {
			t.Errorf("in effect: %+v", cfg)
		}
		if got, want := s.lastEvent(), "reloaded: asked by ann: changed hooks.stop, track (added process new, added interface eth1, removed process old); a restart is needed for checks.socket, vip.attach.run"; got != want {
			t.Errorf("event %q, want %q", got, want)
		}
		s.reports(restart, socket)
	})
}

func TestARefusedReloadChangesNothing(t *testing.T) {
	const good = "track: [{exec: [/t]}]\nnotify: ['https://a.test/']\n"
	for _, c := range []struct{ file, fails, says string }{
		{good + "trak: 1\n", "", "trak"},
		{"notify: https://a.test/secret\nnotify: ['ftp://a.test/secret']\n", "", "notify"},
		{"track: ['https://a.test/secret']\n", "", "track"},
		{good, "files", "files says no"},
		{good, "extend", "extend says no"},
		{good, "try", "try says no"},
	} {
		inSite(t, "", func(t *testing.T, s *site) {
			before := s.c.Settings.Get()
			s.fails = c.fails
			s.write(c.file)
			if _, err := s.Reload(t.Context(), "ann"); api.KindOf(err) != api.Refused || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%s: %v", c.says, err)
			}
			if s.c.Settings.Get() != before || slices.Contains(s.calls, "try") != slices.Contains(s.calls, "use 0") {
				t.Errorf("%s: settings %+v after %q", c.says, s.c.Settings.Get(), s.calls)
			}
			s.reports("attention config-invalid: the reload has failed")
			for _, text := range []string{s.lastEvent(), s.Faults()[0].Message} {
				if !strings.Contains(text, c.says) || strings.Contains(text, "secret") {
					t.Errorf("%s: reported as %q", c.says, text)
				}
			}
			s.write("")
			s.reports()
		})
	}
}

func TestReloadTellsOfTheSecret(t *testing.T) {
	inSite(t, "", func(t *testing.T, s *site) {
		for _, tt := range []struct {
			differs bool
			unread  error
			restart []string
			event   string
		}{
			{event: "no setting has changed"},
			{differs: true, restart: []string{secretKey}, event: "a restart is needed for cluster.secret_file"},
			{unread: errors.New("no file"), event: "a restart would fail: no file"},
		} {
			s.newSecret, s.noSecret = tt.differs, tt.unread
			edits := s.edits.Load()
			result, err := s.Reload(t.Context(), "ann")
			warns := slices.Contains(result.Warnings, tt.event)
			if err != nil || !slices.Equal(result.Restart, tt.restart) || warns != (tt.unread != nil) || !strings.HasSuffix(s.lastEvent(), "ann: "+tt.event) {
				t.Errorf("%+v, %v; event %q, want %q", result, err, s.lastEvent(), tt.event)
			}
			if s.edits.Load() == edits {
				t.Error("the reload has not asked for a look at what a start needs")
			}
		}
	})
}

func TestABrokenFileIsNoticed(t *testing.T) {
	inSite(t, "", func(t *testing.T, s *site) {
		s.write("track: [\n")
		s.reports("note config-invalid: the agent would not start again: FILE:")
		time.Sleep(time.Minute / 2)
		s.reports("attention config-invalid")
		if err := os.Remove(s.c.File); err != nil {
			t.Fatal(err)
		}
		s.reports("note config-invalid: the agent would not start again: configuration: open FILE")
	})
}

// TestKeysAreThoseOfTheFile fails for a new field that is not named like its key; add it to renamed.
func TestKeysAreThoseOfTheFile(t *testing.T) {
	manual, err := os.ReadFile("../../../../docs/reference/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	cfg := reflect.ValueOf(configs.Default())
	walk("", cfg, cfg, func(key string, _, _ reflect.Value) {
		if key != "hooks.then" && !strings.Contains(string(manual), "| `"+key+"` |") {
			t.Errorf("%s is no key of the file", key)
		}
	})
}

func TestReloadAppliesTheARPLimit(t *testing.T) {
	inSite(t, "vip: {interface: eth0}\n", func(t *testing.T, s *site) {
		s.write("vip: {interface: eth0, arp_limit: 50}\n")
		result, err := s.Reload(t.Context(), "ann")
		if err != nil || fmt.Sprint(result.Changed, result.Restart) != "[vip.arp_limit] []" || s.c.Settings.Get().VIP.ARPLimit != 50 {
			t.Errorf("%+v, %v", result, err)
		}
	})
}

func TestOnlyASecretThatComesOrGoesNeedsARestart(t *testing.T) {
	omitted, none, secret := configs.Cluster{}, configs.Cluster{Open: true}, configs.Cluster{SecretFile: "/secret"}
	for _, tt := range []struct {
		running, file configs.Cluster
		want          string // the changed keys, and those that need a restart
	}{
		{omitted, none, "[cluster.secret_file] []"},
		{none, omitted, "[cluster.secret_file] []"},
		{none, secret, "[] [cluster.secret_file]"},
		{secret, none, "[] [cluster.secret_file]"},
	} {
		running, file := configs.Config{Cluster: tt.running}, configs.Config{Cluster: tt.file}
		next := merge(running, file)
		if got := fmt.Sprint(changedKeys(running, next), changedKeys(next, file)); got != tt.want {
			t.Errorf("from %+v to %+v: %s, want %s", tt.running, tt.file, got, tt.want)
		}
	}
}
