package reconcile

import (
	"fmt"
	"maps"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// fakeSysctls are the sysctls of a kernel, which lacks those that are not in values.
type fakeSysctls struct {
	values   map[string]string
	readOnly bool
	written  []string
}

func (f *fakeSysctls) Sysctl(name string) (string, error) {
	value, ok := f.values[name]
	if !ok {
		return "", syscall.ENOENT
	}
	return value, nil
}

func (f *fakeSysctls) SetSysctl(name, value string) error {
	if f.readOnly {
		return syscall.EROFS
	}
	f.values[name] = value
	f.written = append(f.written, name)
	return nil
}

func TestSysctls(t *testing.T) {
	defaults := map[string]string{"sync_refresh_period": "0", "sync_threshold": "3 50", "expire_quiescent_template": "0", "expire_nodest_conn": "0"}
	wanted := map[string]string{"sync_refresh_period": "10", "sync_threshold": "3 0", "expire_quiescent_template": "1", "expire_nodest_conn": "1"}
	for _, tc := range []struct {
		name     string
		change   func(*fakeSysctls) // before the start
		want     map[string]string
		warnings []string
	}{
		{name: "defaults", want: wanted},
		{"read-only", func(f *fakeSysctls) { f.readOnly = true }, defaults, []string{"sync_refresh_period", "expire_quiescent_template", "expire_nodest_conn"}},
		{"read-only, and as wanted", func(f *fakeSysctls) { f.values, f.readOnly = maps.Clone(wanted), true }, wanted, nil},
		{
			"no refresh period", // otherwise "3 0" would send each connection only once
			func(f *fakeSysctls) { delete(f.values, "sync_refresh_period") },
			map[string]string{"sync_threshold": "3 50", "expire_quiescent_template": "1", "expire_nodest_conn": "1"},
			[]string{"sync_refresh_period"},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				f := &fakeSysctls{values: maps.Clone(defaults)}
				if tc.change != nil {
					tc.change(f)
				}
				l, stop := runLoop(t, Config{Kernel: memkernel.New(), Interfaces: interfaces{"eth0": 2}, Sysctls: f, DataDir: dir})
				defer stop()
				l.Set(desired(t, 1, "tcp://10.9.0.1:80,wrr,10.8.0.1"))
				synctest.Wait()
				if !maps.Equal(f.values, tc.want) {
					t.Errorf("values %v, want %v", f.values, tc.want)
				}
				s := l.Status()
				if len(s.Warnings) != len(tc.warnings) || !s.Converged || s.DriftRepaired != 0 {
					t.Fatalf("status %+v, want warnings about %v", s, tc.warnings)
				}
				for i, name := range tc.warnings {
					if w := s.Warnings[i]; w.Object != "sysctl net.ipv4.vs."+name || !strings.Contains(w.Message, ": ") {
						t.Errorf("warning %+v, want one about %s", w, name)
					}
				}
				if tc.warnings != nil {
					return
				}
				f.values["sync_threshold"], f.readOnly = "3 50", false // by hand
				if err := l.Now(t.Context()); err != nil {
					t.Error(err)
				}
				if s := l.Status(); !maps.Equal(f.values, wanted) || s.DriftRepaired != 1 {
					t.Errorf("after a change by hand: values %v, %d repaired", f.values, s.DriftRepaired)
				}
			})
		})
	}
}

// TestNoClientStaysWithAFailedServer switches the key while an idle backup, like a failed server, has weight 0.
func TestNoClientStaysWithAFailedServer(t *testing.T) {
	const name = "expire_quiescent_template"
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		f := &fakeSysctls{values: map[string]string{name: "0", "expire_nodest_conn": "0"}}
		k := memkernel.New()
		var refusal error
		k.Refuse(func(op, _ string) error {
			if (op == kernel.OpAddDestination || op == kernel.OpDeleteDestination) && f.values[name] != "1" {
				t.Errorf("%s while %s is 0", op, name)
			}
			if op != kernel.OpDeleteDestination {
				return nil
			}
			if f.values["expire_nodest_conn"] != "1" {
				t.Error("the server leaves without expire_nodest_conn")
			}
			return refusal
		})
		config := Config{Kernel: k, Interfaces: interfaces{"eth0": 2}, Sysctls: f, DataDir: dir}
		l, stop := runLoop(t, config)
		defer func() { stop() }()
		service := parseService(t, "tcp://10.9.0.1:80,wrr,10.8.0.1,10.8.0.2")
		service.Persistence.Timeout = 3600
		service.Destinations[1].Backup = true
		d := desired(t, 1)
		set := func(clients ipvs.PersistentClients, want string) {
			t.Helper()
			table, err := ipvs.TableOf(service).Apply(ipvs.Change{Op: ipvs.SetPersistentClients, PersistentClients: clients})
			if err != nil {
				t.Fatal(err)
			}
			d.Table = ipvs.Effective{}.WithTable(table).Table()
			l.Set(d)
			synctest.Wait()
			if s := l.Status(); f.values[name] != want || s.DriftRepaired != 0 || strings.Contains(fmt.Sprint(s.Warnings), name) {
				t.Errorf("with %s, %s is %s: %+v", clients, name, f.values[name], s)
			}
		}
		set(ipvs.ClientsMove, "1")
		set(ipvs.ClientsStay, "0")
		set(ipvs.ClientsMove, "1")

		refusal = syscall.ENOMEM
		set(ipvs.ClientsStay, "1")
		if got := fmt.Sprintf("%#v", d.Untuned(f)); !strings.Contains(got, "persistent_clients: stay") {
			t.Errorf("untuned: %s", got)
		}
		refusal = nil
		if err := l.Now(t.Context()); err != nil || f.values[name] != "0" {
			t.Errorf("after the repair, %s is %s: %v", name, f.values[name], err)
		}

		// A restarted agent must not move clients even for a moment.
		stop()
		f.written = nil
		l, stop = runLoop(t, config)
		set(ipvs.ClientsStay, "0")
		if len(f.written) > 0 {
			t.Errorf("a restart sets %v", f.written)
		}
	})
}
