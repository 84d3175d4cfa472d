package apiserver

import (
	"context"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

const (
	// statusLife is how long metrics responses share one status, so that no caller can keep the members busy.
	statusLife = time.Second
	// maxStatusWait is how long a metrics response waits for a new status.
	maxStatusWait = 3 * time.Second
)

// statusPatience returns how long a scrape may wait for the members. A dead one must not cost it all its metrics.
func statusPatience(h http.Header) time.Duration {
	seconds, err := strconv.ParseFloat(h.Get("X-Prometheus-Scrape-Timeout-Seconds"), 64)
	if err == nil && seconds > 0 && seconds/2 < maxStatusWait.Seconds() {
		return time.Duration(seconds / 2 * float64(time.Second))
	}
	return maxStatusWait
}

// A recentStatus gives the metrics a status. The zero value is ready for use.
type recentStatus struct {
	mu     sync.Mutex
	status *api.Status // nil: none yet, or the last attempt failed
	at     time.Time
	asking chan struct{} // closed when the members have answered; nil: nobody asks them
}

// get returns a status of at most statusLife. If that takes longer than patience, it returns the previous one, or nil.
func (r *recentStatus) get(agent api.Agent, patience time.Duration) *api.Status {
	r.mu.Lock()
	if r.asking == nil && time.Since(r.at) >= statusLife {
		r.asking = make(chan struct{})
		go r.ask(agent)
	}
	asking := r.asking
	r.mu.Unlock()
	if asking != nil {
		select {
		case <-asking:
		case <-time.After(patience):
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.status
}

func (r *recentStatus) ask(agent api.Agent) {
	ctx, cancel := context.WithTimeout(context.Background(), monitorTimeout)
	defer cancel()
	status, err := agent.Status(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.status, r.at = &status, time.Now(); err != nil {
		r.status = nil
	}
	close(r.asking)
	r.asking = nil
}
