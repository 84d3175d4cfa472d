package apiserver

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// slowMembers needs a second for each status, and numbers them.
type slowMembers struct {
	api.Agent
	asked uint64
}

func (s *slowMembers) Status(context.Context) (api.Status, error) {
	time.Sleep(time.Second)
	s.asked++
	return api.Status{Revision: s.asked}, nil
}

// TestAScrapeOutlastsADeadMember also checks that scrapes share a status.
func TestAScrapeOutlastsADeadMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r recentStatus
		agent := &slowMembers{}
		for i, step := range []struct {
			pause   time.Duration
			timeout string
			want    uint64
			takes   time.Duration
		}{
			{0, "", 1, time.Second},
			{statusLife / 2, "10", 1, 0},
			{statusLife, "0.5", 1, 250 * time.Millisecond},
			{0, "NaN", 2, 750 * time.Millisecond},
		} {
			time.Sleep(step.pause)
			began := time.Now()
			s := r.get(agent, statusPatience(http.Header{"X-Prometheus-Scrape-Timeout-Seconds": {step.timeout}}))
			if s == nil || s.Revision != step.want || time.Since(began) != step.takes {
				t.Errorf("step %d: %+v after %v", i, s, time.Since(began))
			}
		}
	})
}
