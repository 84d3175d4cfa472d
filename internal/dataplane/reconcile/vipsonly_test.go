package reconcile

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

// TestNoServicesNeedNoIPVS checks that a kernel without IPVS is as desired while the table has no
// services, and that the first service needs IPVS.
func TestNoServicesNeedNoIPVS(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		k := memkernel.New()
		k.Refuse(func(string, string) error { return kernel.ErrNoModule })
		l, stop := runLoop(t, Config{Kernel: k, Interfaces: interfaces{}, Sysctls: noSysctls{}, DataDir: dir})
		only, err := ipvs.Document{Timeouts: &ipvs.Timeouts{TCP: 600}}.Table()
		if err != nil {
			t.Fatal(err)
		}
		for revision, role := range []syncd.Role{syncd.Standby, syncd.Active} {
			l.Set(Desired{Table: only, Revision: uint64(revision + 1), Role: role, Cluster: "lb"})
			if err := l.WaitApplied(t.Context(), uint64(revision+1)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			if s := l.Status(); !s.Converged || s.ErrorCount+len(s.Warnings) > 0 || s.LastFull.IsZero() {
				t.Errorf("%v: %+v", role, s)
			}
		}
		first := desired(t, 3, "tcp://10.9.0.1:80")
		first.Interface = ""
		l.Set(first)
		if err := l.WaitApplied(t.Context(), 3); err == nil {
			t.Error("a service needs no IPVS")
		}
		k.Refuse(nil)
		time.Sleep(time.Minute)
		if s := l.Status(); len(s.Errors) != 1 || s.Errors[0].Code != fault.Sync || len(s.Warnings) == 0 {
			t.Errorf("without a sync interface and sysctls, but with IPVS and a service: %+v", s)
		}
		stop()
	})
}

// noSysctls is a host without the sysctls of IPVS.
type noSysctls struct{}

func (noSysctls) Sysctl(string) (string, error) { return "", kernel.ErrNoModule }

func (noSysctls) SetSysctl(string, string) error { return kernel.ErrNoModule }
