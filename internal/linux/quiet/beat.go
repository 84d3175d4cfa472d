package quiet

import "time"

// UntilBeat returns the time until the wall clock is at the next multiple of period: more than 0, and period at most.
// Periodic work that waits this long wakes the process together with all other such work, also that of its peers.
func UntilBeat(period time.Duration) time.Duration {
	return period - time.Duration(time.Now().UnixNano()%int64(period)+int64(period))%period
}
