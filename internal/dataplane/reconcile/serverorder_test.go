package reconcile

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

// slowOrder answers after a second. It lacks the server 2, and has a server 9.
type slowOrder struct{ asked int }

func (o *slowOrder) Ask(_ context.Context, services []ipvs.ServiceKey) map[ipvs.ServiceKey][]netip.AddrPort {
	o.asked++
	time.Sleep(time.Second)
	return map[ipvs.ServiceKey][]netip.AddrPort{services[0]: {serverOf(4), serverOf(9), serverOf(1), serverOf(3)}}
}

func TestServerOrder(t *testing.T) {
	for _, c := range []struct {
		scheduler, present, want string
		asked                    int
	}{
		{"sh", "", "4 1 3 2", 1},
		{"dh", "", "4 1 3 2", 1},
		{"wlc", "", "1 2 3 4", 0},
		{"sh", ",10.8.0.1", "4 3 2", 1},
		{"sh", ",10.8.0.1,10.8.0.2,10.8.0.3", "4", 0},
	} {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			service := "tcp://10.9.0.1:80," + c.scheduler
			k := &weightLog{Kernel: memkernel.New()}
			if errs := k.ByHand().Apply(t.Context(), changesBetween(ipvs.Table{}, desired(t, 1, service+c.present).Table)); errs != nil {
				t.Fatal(errs)
			}
			order := &slowOrder{}
			l, stop := runLoop(t, Config{Kernel: k, Interfaces: interfaces{"eth0": 2}, DataDir: dir, ServerOrder: order})
			d := desired(t, 2, service+",10.8.0.1,10.8.0.2,10.8.0.3,10.8.0.4")
			l.Set(d)
			synctest.Wait()

			d.Role = syncd.Active
			l.Set(d)
			synctest.Wait()
			if !slices.ContainsFunc(l.Status().Daemons, func(d ipvs.Daemon) bool { return d.State == ipvs.Master }) {
				t.Errorf("%+v: the role waits for the order", c)
			}

			time.Sleep(time.Minute)
			stop()
			checkTable(t, k.Kernel, d.Table)
			if added := strings.ReplaceAll(strings.Join(k.writes, " "), "=1", ""); added != c.want || order.asked != c.asked {
				t.Errorf("%+v: added %s after %d questions", c, added, order.asked)
			}
		})
	}
}
