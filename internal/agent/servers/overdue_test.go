package servers

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
)

// A standby that removed the server would get copies of its connections without a destination.
func TestOnlyADirectorThatServesEndsADelayAlone(t *testing.T) {
	const table = `services: [{service: "tcp://10.9.0.100:80", delete_delay: 1m, destinations: [10.8.0.21, 10.8.0.22]}]`
	synctest.Test(t, func(t *testing.T) {
		c, node, current := runStandby(t, table)
		go func() { _ = node.Replica.EndDeadlines(t.Context()) }()
		node.Apply(t, strings.Replace(table, ", 10.8.0.22", "", 1))
		synctest.Wait()
		node.Elect("", "")

		after := func(wait time.Duration, active bool, want int) {
			t.Helper()
			current.Set(role.Role{CaughtUp: true, Active: active})
			time.Sleep(wait)
			synctest.Wait()
			kernel, reported := c.Ruling().Table.Destinations(), c.Effective(node.Replica.State()).Table().Destinations()
			if kernel != want || reported != want {
				t.Errorf("active: %v; the kernel has %d servers, and reports show %d, want %d", active, kernel, reported, want)
			}
		}
		after(time.Minute, true, 2)
		after(5*time.Second, true, 1)
		after(time.Hour, false, 2)
	})
}
