package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// buckets are the upper bounds of all histograms, in seconds. A lease lasts 0.03 to 2 s, and a disk write may take
// 2 s.
var buckets = []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}

// A Recorder counts and times events on a node. The parts of the agent call its methods, from any
// goroutine, and never wait. A nil Recorder records nothing.
type Recorder struct {
	roles, writes, posts          *prometheus.CounterVec
	takeover, grant, disk, change prometheus.Histogram
}

// NewRecorder returns a Recorder whose series all exist, with the value 0.
func NewRecorder() *Recorder {
	counts := func(name, help, label string, values ...string) *prometheus.CounterVec {
		c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "ipvs_ha_" + name, Help: help}, []string{label})
		for _, v := range values {
			c.WithLabelValues(v)
		}
		return c
	}
	times := func(name, help string) prometheus.Histogram {
		return prometheus.NewHistogram(prometheus.HistogramOpts{Name: "ipvs_ha_" + name, Help: help, Buckets: buckets})
	}
	return &Recorder{
		roles:    counts("role_changes_total", "Number of times this director has changed its role to active or to standby.", "to", "active", "standby"),
		writes:   counts("writes_total", "Changes to the table that were requested on this node, by result: committed, refused (nothing was changed) or unknown (the change may have been made).", "result", "committed", "refused", "unknown"),
		posts:    counts("notifications_total", "Attempts to post an event to a webhook, by result: delivered, failed (the agent will try again) or refused (the agent drops the event).", "result", string(Delivered), string(Refused), string(Failed)),
		takeover: times("takeover_seconds", "Histogram of the time that this director took to become active and add the VIPs, from the end of the former owner's lease or the start of the election, whichever came first."),
		grant:    times("lease_grant_seconds", "Histogram of the time that a majority of the voting nodes took to grant or renew this node's lease."),
		disk:     times("disk_write_seconds", "Histogram of the time that a write to the data directory took."),
		change:   times("write_seconds", "Histogram of the time that this node took to answer a successful request to change the table."),
	}
}

// A Post is the result of posting an event to a URL.
type Post string

// The results.
const (
	Delivered Post = "delivered"
	Refused   Post = "refused" // the server does not want this event
	Failed    Post = "failed"  // the event will be posted again
)

// ofNode returns the series of every node.
func (r *Recorder) ofNode() []prometheus.Collector {
	return []prometheus.Collector{r.writes, r.posts, r.grant, r.disk, r.change}
}

// ofDirector returns the series that only directors have.
func (r *Recorder) ofDirector() []prometheus.Collector {
	return []prometheus.Collector{r.roles, r.takeover}
}

// Active records that this director has become active, and how long that took.
func (r *Recorder) Active(took time.Duration) {
	if r != nil {
		r.roles.WithLabelValues("active").Inc()
		r.takeover.Observe(took.Seconds())
	}
}

// Standby records that this director is no longer active.
func (r *Recorder) Standby() {
	if r != nil {
		r.roles.WithLabelValues("standby").Inc()
	}
}

// Lease records how long a majority of the voters took to grant or renew the lease.
func (r *Recorder) Lease(took time.Duration) {
	if r != nil {
		r.grant.Observe(took.Seconds())
	}
}

// Disk records how long a write to the data directory took.
func (r *Recorder) Disk(took time.Duration) {
	if r != nil {
		r.disk.Observe(took.Seconds())
	}
}

// Write records a change to the table that ended with err, an API error or nil.
func (r *Recorder) Write(took time.Duration, err error) {
	switch {
	case r == nil:
	case err == nil:
		r.writes.WithLabelValues("committed").Inc()
		r.change.Observe(took.Seconds())
	case api.KindOf(err) == api.Unknown:
		r.writes.WithLabelValues("unknown").Inc()
	default:
		r.writes.WithLabelValues("refused").Inc()
	}
}

// Post records an attempt to post an event.
func (r *Recorder) Post(result Post) {
	if r != nil {
		r.posts.WithLabelValues(string(result)).Inc()
	}
}
