package testenv

import (
	"fmt"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
)

// Instructions is the key of an attribute of a test in a paced guest. Its value is what the guest has executed for the test.
const Instructions = "instructions"

// counted is what the guest had executed when a test last ended.
var counted atomic.Int64

func init() {
	if Offered(Paced) {
		executed, _ := instructions() // the first test reports the error
		counted.Store(executed)
	}
}

// instructions returns how many the guest has executed since its boot. Its clock advances by 2^PACE ns for each.
func instructions() (int64, error) {
	pace, err := strconv.Atoi(os.Getenv("IPVS_HA_PACE"))
	if err != nil {
		return 0, err
	}
	times, err := os.ReadFile("/proc/uptime")
	if err != nil {
		return 0, err
	}
	var up, idle float64 // seconds
	_, err = fmt.Sscan(string(times), &up, &idle)
	return int64((up-idle)*1e9) >> pace, err
}

// count charges a test, when it ends, with all that the guest has executed since another one ended. A guest with one
// processor runs one test at a time, but may begin several and let them wait.
func count(t testing.TB) {
	t.Cleanup(func() {
		executed, err := instructions()
		if err != nil {
			t.Errorf("count the guest's instructions: %v", err)
		} else if cost := executed - counted.Swap(executed); cost != 0 {
			t.Attr(Instructions, strconv.FormatInt(cost, 10))
		}
	})
}
