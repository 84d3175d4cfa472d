package judge

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health"
)

// requests collects what the comparisons need from the prober.
type requests []health.Request

// Requests returns what j has come to need from the prober since the last call; see Compare.
func (j *Judge) Requests() []health.Request {
	list := j.requests
	j.requests = nil
	return list
}

// news asks for a probe of t that begins at since or later, unless it has one. It also waits for the answer to an
// earlier request, or a slow probe would never be new enough.
func (r *requests) news(t *target, since time.Time, hurry bool) {
	var newest time.Time
	if t.answer != nil {
		newest = t.answer.evidence.Began
	}
	asked := t.requested
	if hurry {
		asked = t.hurried
	}
	if !newest.Before(since) || newest.Before(asked) {
		return
	}

	t.requested = later(t.requested, since)
	if hurry {
		t.hurried = since
	}
	*r = append(*r, health.Request{Target: t.id, Since: since, Hurry: hurry})
}

// pardon ends the extra wait of a destination that has failed often.
func (r *requests) pardon(one *server) {
	for _, c := range one.slots {
		if a := c.target.answer; a != nil && a.flapping {
			a.flapping = false
			*r = append(*r, health.Request{Target: c.target.id, Pardon: true})
		}
	}
}
