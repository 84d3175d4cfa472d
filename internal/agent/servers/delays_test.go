package servers

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/inherited"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
)

var errRefused = errors.New("refused")

// leavesWithin lets a server fail, and requires that it leaves so soon after its first failed probe.
func (f *farm) leavesWithin(server int, limit time.Duration) {
	f.t.Helper()
	f.watch()
	began := time.Now()
	f.set(true, server)
	for f.firstProbeOf(server, began).IsZero() {
		time.Sleep(100 * time.Millisecond)
	}

	time.Sleep(limit)
	out := f.watch()[server]
	if took := out.Sub(f.firstProbeOf(server, began)); out.IsZero() || took > limit {
		f.t.Errorf("the server has not left within %s: %s", limit, out)
	}
}

func TestWhatDelaysNoSingleFailure(t *testing.T) {
	const slowly = "interval: 30s, retry_interval: 1s, rise: 1"
	twoChecks := strings.NewReplacer("checks: {", "checks: {slow: {exec: {run: slow}, interval: 5m}, ", "[web]", "[web, slow]")

	scene(t, "the witness has failed a slow check once", twoChecks.Replace(farmTable(2, "", "")), func(f *farm) {
		failed := make(chan struct{})
		f.answer(func(check string, server int) error {
			if check != "slow" || server != 1 {
				return nil
			}
			close(failed)
			f.special = nil
			return errRefused
		})
		<-failed
		time.Sleep(time.Second)
		f.leavesWithin(0, 1100*time.Millisecond)
	})
	scene(t, "the first witnesses have no results", farmTable(8, "", ""), func(f *farm) {
		f.answer(func(_ string, server int) error {
			if server < 3 {
				return health.ErrNoResult
			}
			return nil
		})
		f.leavesWithin(7, 2200*time.Millisecond)
	})
	scene(t, "the witness has just returned", farmTable(2, slowly, ""), func(f *farm) {
		f.leavesWithin(1, 2100*time.Millisecond)
		f.set(false, 1)
		for f.kernel(2) != "1 1" {
			time.Sleep(time.Second)
		}
		time.Sleep(time.Second)
		f.leavesWithin(0, 2100*time.Millisecond)
	})
	scene(t, "the witnesses are slower than the retries", farmTable(3, "retry_interval: 400ms, fall: 6", ""), func(f *farm) {
		f.answer(func(_ string, server int) error {
			// The failing server answers at once.
			f.latency = map[bool]time.Duration{true: time.Millisecond, false: 900 * time.Millisecond}[server == 0]
			return nil
		})
		f.leavesWithin(0, 2100*time.Millisecond)
	})
	scene(t, "many witnesses are needed", farmTable(100, slowly, "health: {fail_open: 50%}"), func(f *farm) {
		f.leavesWithin(7, 2400*time.Millisecond)
	})
	scene(t, "an interval shrinks during a hurried probe", farmTable(3, "interval: 1h, retry_interval: 1s", ""), func(f *farm) {
		f.setLatency(500 * time.Millisecond)
		hurried, failed := make(chan struct{}), false
		f.answer(func(_ string, server int) error {
			switch {
			case server == 0 && !failed:
				failed = true
				return errRefused
			case server == 1 && failed:
				close(hurried)
				f.special = nil
			}
			return nil
		})
		<-hurried
		f.node.Apply(f.t, farmTable(3, "", ""))
		time.Sleep(time.Second)
		began := time.Now()
		time.Sleep(2 * time.Second)
		if f.firstProbeOf(1, began).IsZero() {
			f.t.Error("the witness keeps its former interval")
		}
	})
}

func TestTheRationDelaysNoSingleFailure(t *testing.T) {
	var services []string
	for port := range 100 {
		services = append(services, fmt.Sprintf("{service: 'tcp://10.9.0.100:%d', checks: [web], destinations: [10.8.0.1, 10.8.0.2]}", 80+port))
	}
	scene(t, "a host with many ports", "checks: {web: {exec: {run: web}}}\nservices: ["+strings.Join(services, ", ")+"]", func(f *farm) {
		f.set(true, 0)
		time.Sleep(3200 * time.Millisecond)
		if left := f.checker.Verdicts().Len(); left != len(services) {
			f.t.Errorf("the host has left %d services", left)
		}
	})

	var applications []string
	for n := range 400 {
		applications = append(applications, farmServer(n+1).Addr().String())
	}
	table := farmTable(1, "", "health: {fail_open: never, when_down: remove}}, {service: 'tcp://10.9.0.101:80', checks: [web], destinations: ["+
		strings.Join(applications, ", ")+"]")
	scene(t, "a database beside a common failure", table, func(f *farm) {
		f.set(true, upTo(401)[1:]...)
		f.leavesWithin(0, 1100*time.Millisecond)
	})
}

func TestAHeldServerIsNotCalledUp(t *testing.T) {
	scene(t, "its only witness has no results", farmTable(2, "", ""), func(f *farm) {
		f.answer(func(_ string, server int) error { return []error{errRefused, health.ErrNoResult}[server] })
		f.after(4*time.Second, "1 1")

		report, err := f.checker.Health(f.t.Context(), api.HealthQuery{Service: &farmKey})
		if err != nil {
			f.t.Fatal(err)
		}
		if held := report.Servers[0]; held.State != api.ServerDown || held.Reason == "" {
			f.t.Errorf("it is reported as %+v", held)
		}
	})
}

func TestAStandbyAssumesNothingOfNewServers(t *testing.T) {
	const strict = "health: {fail_open: never, when_down: remove}"
	standBy := func(f *farm) {
		f.report()
		f.role.Set(role.Role{CaughtUp: true})
		time.Sleep(time.Second)
	}

	scene(t, "during fail_open", farmTable(2, "", "health: {when_down: remove}"), func(f *farm) {
		f.set(true, 0, 1)
		time.Sleep(4 * time.Second)
		standBy(f)
		f.node.Apply(f.t, farmTable(3, "", "health: {when_down: remove}"))
		f.after(reportInterval, "1 1 1")

		// The log has not changed, so the active director has seen the new server pass.
		f.after(time.Second, "- - 1")
	})
	scene(t, "in a takeover", "services: []", func(f *farm) {
		standBy(f)
		if _, err := f.checker.Inherit(f.t.Context(), []inherited.Service{{Key: farmKey, Servers: []netip.AddrPort{farmServer(0)}}}); err != nil {
			f.t.Fatal(err)
		}
		f.node.Apply(f.t, farmTable(2, "", strict))
		f.after(reportInterval, "1 -")
		f.after(time.Second, "1 1")
	})
}
