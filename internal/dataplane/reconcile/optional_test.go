package reconcile

import (
	"net/netip"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// TestRefusedIPVSCostsOnlyServices adds a service and deletes it again, on kernels that refuse every request.
func TestRefusedIPVSCostsOnlyServices(t *testing.T) {
	for errno, cause := range map[syscall.Errno]string{
		syscall.EPERM: "initial user namespace", syscall.EACCES: "CAP_NET_ADMIN", syscall.EOPNOTSUPP: "does not support",
	} {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			k := memkernel.New()
			k.Refuse(func(string, string) error { return errno })
			l, _ := runLoop(t, Config{Kernel: k, Interfaces: interfaces{}, Sysctls: noSysctls{}, DataDir: dir, Exclusive: true})
			for _, d := range []Desired{desired(t, 1), desired(t, 2, "tcp://10.9.0.1:80"), desired(t, 3)} {
				d.Table = d.Table.WithNudgeService()
				l.Set(d)
				err := l.WaitApplied(t.Context(), d.Revision)
				time.Sleep(time.Minute)
				s := l.Status()
				if d.Table.Len() == 0 {
					if err != nil || !s.Converged || len(s.Warnings)+s.Absent > 0 {
						t.Errorf("%v, revision %d: %v, %+v", errno, d.Revision, err, s)
					}
				} else if err == nil || len(s.Errors) != 1 || !strings.Contains(s.Errors[0].Message, cause) || len(s.Warnings) > 0 || s.Absent != 1 {
					t.Errorf("%v, with a service: %v, %+v", errno, err, s)
				}
			}
		})
	}
}

func withInternalServices(t *testing.T, scheduler string) Desired {
	d := desired(t, 1)
	d.Written = ipvs.TableOf(ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.1:80")), Scheduler: scheduler})
	d.Table = d.Written.WithRealServer(netip.MustParseAddr("10.9.0.11")).WithNudgeService()
	return d
}

func TestInternalServicesNeedNoSchedulerOfTheirOwn(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		k := memkernel.New(memkernel.WithoutScheduler("rr"))
		var edits atomic.Int32
		k.Refuse(func(op, _ string) error {
			if op == kernel.OpSetService {
				edits.Add(1)
			}
			return nil
		})
		for range 2 { // the second agent finds them in the kernel
			l, stop := runLoop(t, Config{Kernel: k, Interfaces: interfaces{"eth0": 2}, DataDir: dir})
			l.Set(withInternalServices(t, "wlc"))
			time.Sleep(time.Minute)
			have, err := k.ByHand().Table(t.Context())
			if s := l.Status(); err != nil || !s.Converged || len(s.Warnings) > 0 || have.Len() != 3 || have.Destinations() != 2 || edits.Load() > 0 {
				t.Errorf("%v, %d services, %d edits, %+v", err, have.Len(), edits.Load(), s)
			}
			stop()
		}
	})
}

func TestRefusedNudgeCostsOnlyPromptSync(t *testing.T) {
	for _, object := range []string{nudgeKey.String(), "192.0.0.8"} {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			k := memkernel.New()
			k.Refuse(func(op, o string) error {
				if strings.HasPrefix(op, "add") && strings.Contains(o, object) {
					return syscall.ENOMEM
				}
				return nil
			})
			l, _ := runLoop(t, Config{Kernel: k, Interfaces: interfaces{"eth0": 2}, DataDir: dir})
			l.Set(withInternalServices(t, "wlc"))
			if err := l.WaitApplied(t.Context(), 1); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			if s := l.Status(); !s.Converged || s.Absent > 0 || len(s.Warnings) != 1 || s.Warnings[0].Code != fault.NoPromptSync ||
				!strings.Contains(s.Warnings[0].Message, syscall.ENOMEM.Error()) {
				t.Errorf("%s is refused: %+v", object, s)
			}
			k.Refuse(nil)
			time.Sleep(time.Minute)
			if s := l.Status(); len(s.Warnings) > 0 {
				t.Errorf("%s is accepted: %+v", object, s)
			}
		})
	}
}
