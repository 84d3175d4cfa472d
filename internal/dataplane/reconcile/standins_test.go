package reconcile

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// secretive is a kernel that does not tell which schedulers it has, and so refuses a service with one that it lacks.
type secretive struct{ Kernel }

func (secretive) Supports(context.Context, string, string) (bool, error) {
	return false, errors.ErrUnsupported
}

func tableOfJSON(t *testing.T, text string) (table ipvs.Table) {
	t.Helper()
	if err := table.UnmarshalJSON([]byte(text)); err != nil {
		t.Fatal(err)
	}
	return table
}

// summary returns the scheduler, the flags, the engine and the weights of the only service in k.
func summary(t *testing.T, k Kernel) (text string) {
	t.Helper()
	have, err := k.Table(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	for s := range have.Services() {
		text += fmt.Sprint(s.Scheduler, " ", s.Flags, " ", s.Persistence.Engine)
		for _, d := range s.Destinations {
			text += fmt.Sprint(" ", d.Weight)
		}
	}
	return strings.Join(strings.Fields(text), " ")
}

func TestNearestScheduler(t *testing.T) {
	for _, c := range []struct{ lacks, keys, weights, want string }{
		{"mh", `"scheduler":"mh","flags":["mh-port","flag-3"]`, "1 2", "sh sh-port 1 2"},
		{"mh", `"scheduler":"mh","flags":["mh-fallback"]`, "300 0 300 600", "sh sh-fallback 1 0 1 2"},
		{"sh", `"scheduler":"sh","flags":["sh-fallback","sh-port"]`, "300 300", "mh mh-fallback,mh-port 300 300"},
		{"mh sh", `"scheduler":"mh","flags":["mh-fallback","mh-port"]`, "1 2", "wlc 1 2"},
		{"mh sh", `"scheduler":"mh","flags":["one-packet"]`, "1 2", "wrr one-packet 1 2"},
		{"twos", `"scheduler":"twos","flags":["flag-2"]`, "1", "wlc 1"},
		{"wlc sed nq wrr twos lc rr", `"scheduler":"wlc","flags":["flag-2"]`, "1 0", "mh mh-fallback 1 0"},
		{"dh", `"scheduler":"dh"`, "1", "lblc 1"},
		{"fo", `"scheduler":"fo"`, "5 9 1", "wlc 0 9 0"},
		{"sip", `"scheduler":"rr","persistence":{"timeout":"1m","engine":"sip"}`, "1", "rr 1"},
		{"rr", `"scheduler":"rr","persistence":{"timeout":"1m","engine":"sip"}`, "1", "wrr sip 1"},
	} {
		var options []memkernel.Option
		for name := range strings.FieldsSeq(c.lacks) {
			options = append(options, memkernel.WithoutScheduler(name))
		}
		if c.lacks == "sip" {
			options = append(options, memkernel.WithoutEngine())
		}
		var servers []string
		for i, weight := range strings.Fields(c.weights) {
			servers = append(servers, fmt.Sprintf(`{"address":"10.8.0.%d:53","weight":%s}`, i+1, weight))
		}

		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			k, d := memkernel.New(options...), desired(t, 1)
			d.Table = tableOfJSON(t, `{"services":[{"service":"udp://10.9.0.1:53",`+c.keys+`,"destinations":[`+strings.Join(servers, ",")+`]}]}`)
			l, stop := runLoop(t, Config{Kernel: k, Interfaces: interfaces{"eth0": 2}, DataDir: dir})
			defer stop()

			l.Set(d)
			err := l.WaitApplied(t.Context(), 1)
			if got := summary(t, k); err != nil || got != c.want || len(l.Status().StandIns) != 1 {
				t.Errorf("%s without %s: %q, want %q; %v, %+v", c.keys, c.lacks, got, c.want, err, l.Status().StandIns)
			}
		})
	}
}

func TestAStandInLastsUntilTheModuleAppears(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		k := memkernel.New(memkernel.WithoutScheduler("mh"))
		var edits atomic.Int32
		k.Refuse(func(op, _ string) error {
			if op == kernel.OpSetService {
				edits.Add(1)
			}
			return nil
		})

		var l *Loop
		stop := func() {}
		defer func() { stop() }()
		for i := range 2 { // the second agent finds the stand-in in the kernel
			stop()
			l, stop = runLoop(t, Config{Kernel: k, Interfaces: interfaces{"eth0": 2}, DataDir: dir})
			l.Set(desired(t, uint64(i+1), fmt.Sprint("tcp://10.9.0.1:80,mh,10.8.0.1*", i+1)))
			time.Sleep(time.Minute)

			s := l.Status()
			if got := summary(t, k); got != fmt.Sprint("sh ", i+1) || edits.Load() > 0 {
				t.Errorf("the kernel has %q after %d edits", got, edits.Load())
			}
			if s.Converged || s.AppliedRevision != uint64(i+1) || s.ErrorCount+s.Absent > 0 || s.DriftRepaired > 0 || len(s.StandIns) != 1 {
				t.Fatalf("%+v", s)
			}
			f := s.StandIns[0]
			if f.Code != fault.NoScheduler || f.Message != "the kernel has no ip_vs_mh, and uses the scheduler sh instead" || time.Since(f.Since) < time.Minute {
				t.Errorf("%+v", f)
			}
		}
		if err := l.Now(t.Context()); err == nil || !strings.Contains(err.Error(), "ip_vs_mh") {
			t.Errorf("a scan without the module: %v", err)
		}

		k.InstallScheduler("mh")
		time.Sleep(DefaultDriftInterval)
		synctest.Wait()
		if s := l.Status(); summary(t, k) != "mh 2" || edits.Load() != 1 || !s.Converged || s.DriftRepaired > 0 || len(s.StandIns) > 0 {
			t.Errorf("with the module, the kernel has %q after %d edits: %+v", summary(t, k), edits.Load(), s)
		}
	})
}

// With sloppy_tcp, a director would give the connections of the others to its own choice of server.
func TestAStandInOnAnycastIsNotSloppy(t *testing.T) {
	for _, c := range []struct {
		scheduler, lacks string
		sloppy           bool
	}{{"mh", "twos", true}, {"mh", "mh", false}, {"sh", "sh", false}} {
		l, err := New(Config{Kernel: memkernel.New(memkernel.WithoutScheduler(c.lacks)), DataDir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}

		table := tableOfJSON(t, `{"groups":{"all":{"everywhere":true,"vips":["10.7.0.1"]}},"services":[
			{"service":"tcp://10.7.0.1:80","scheduler":"`+c.scheduler+`"},{"service":"tcp://10.9.0.1:80","scheduler":"twos"}]}`)
		if got := l.needsOf(l.withStandIns(t.Context(), table, false)).sloppy; got != c.sloppy || l.standIns.anycast == c.sloppy {
			t.Errorf("%+v: sloppy %t", c, got)
		}
	}
}
