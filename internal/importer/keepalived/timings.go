package keepalived

import (
	"cmp"
	"time"
)

// timings are the settings of health checks. A virtual server, a real server and a check can have
// them; nil is inherited.
type timings struct {
	interval, timeout, retryAfter *time.Duration
	retries                       *int64
	host                          string // virtualhost
}

// Defaults of keepalived.
const (
	defaultInterval = 60 * time.Second
	defaultTimeout  = 5 * time.Second
)

// over returns t with its missing values taken from outer.
func (t timings) over(outer timings) timings {
	t.interval = cmp.Or(t.interval, outer.interval)
	t.timeout = cmp.Or(t.timeout, outer.timeout)
	t.retryAfter = cmp.Or(t.retryAfter, outer.retryAfter)
	t.retries = cmp.Or(t.retries, outer.retries)
	t.host = cmp.Or(t.host, outer.host)
	return t
}

// read takes a timing from s. It returns false for other statements.
func (t *timings) read(c *converter, s *statement) bool {
	var to **time.Duration
	switch s.Keyword() {
	case "delay_loop":
		to = &t.interval
	case "connect_timeout":
		to = &t.timeout
	case "delay_before_retry":
		to = &t.retryAfter
	case "retry", "nb_get_retry":
		low, outer := int64(0), s.In == "virtual_server" || s.In == "real_server"
		if outer {
			low = 1
		}
		if n, ok := c.number(s, low, 1<<32-1, outer); ok {
			t.retries = &n
		}
		return true
	case "virtualhost":
		if s.Arg(1) == "" {
			c.ignore(s, "the name is missing")
		}
		t.host = cmp.Or(s.Arg(1), t.host)
		return true
	default:
		return false
	}
	if d, ok := c.seconds(s); ok && d == 0 && to != &t.retryAfter {
		c.ignore(s, "the time must be above 0")
	} else if ok {
		*to = &d
	}
	return true
}
