package reconcile

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

func TestAListIsAMarkOnlyInTheKernel(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		k := memkernel.New(memkernel.WithoutScheduler("mh"))
		l, stop := runLoop(t, Config{Kernel: secretive{k}, Interfaces: interfaces{"eth0": 2}, DataDir: dir})
		defer stop()
		d := desired(t, 1)
		set := func(ports, scheduler string) (ipvs.ServiceKey, error) {
			var table ipvs.Table
			if err := table.UnmarshalJSON(fmt.Appendf(nil, `{"services":[{"service":"tcp://10.9.0.1:%s","scheduler":%q,"destinations":[{"address":"10.8.0.1:0"}]}]}`, ports, scheduler)); err != nil {
				t.Fatal(err)
			}
			d.Table, d.Revision = d.Table.Replace(table), d.Revision+1
			d.Written = d.Table
			l.Set(d)
			key := table.Document().Services[0].Key
			return key, l.WaitApplied(t.Context(), d.Revision, key)
		}
		list, err := set("80,443", "mh")
		if err == nil || !strings.Contains(err.Error(), list.String()) || strings.Contains(err.Error(), "fwmark") || l.Status().Errors[0].Service != list {
			t.Errorf("a refused list: %v", err)
		}
		if _, err := set("80,443", "rr"); err != nil {
			t.Fatal(err)
		}
		checkTable(t, k, d.Table)
		if _, err := k.Service(t.Context(), list); !errors.Is(err, ipvs.ErrInvalid) {
			t.Errorf("the kernel takes the key of a list: %v", err)
		}
		synctest.Wait()
		k.Refuse(func(op, object string) error {
			if op == kernel.OpAddService || op == kernel.OpDeleteService {
				t.Errorf("a new port causes %s %s", op, object)
			}
			return nil
		})
		if _, err := set("80,443,8443", "rr"); err != nil {
			t.Error(err)
		}
	})
}
