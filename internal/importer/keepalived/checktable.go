package keepalived

import (
	"cmp"
	"encoding/json"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// definedChecks are the checks of the table so far.
type definedChecks struct {
	names map[string]string // by their JSON form
	used  uniqueNames
	bytes int // of their document form
}

// uniqueNames holds the names in use, each with the last number that was appended to it.
type uniqueNames map[string]int

// next returns base, or base with a number, and marks that name as used.
func (u *uniqueNames) next(base string) string {
	if *u == nil {
		*u = uniqueNames{}
	}
	name := base
	for (*u)[name] > 0 {
		(*u)[base]++
		name = base + "-" + strconv.Itoa((*u)[base])
	}
	(*u)[name] = 1
	return name
}

// checksOf returns the names of the checks of r, which is d in a service of v, and defines them.
func (c *converter) checksOf(v *virtual, r *server, d ipvs.Destination) ipvs.CheckNames {
	var names []string
	for _, p := range r.probes {
		if len(names) == ipvs.MaxServiceChecks {
			c.notes.Omit(p.at, r.Keyword(), "a destination has at most %d checks; the others are left out", ipvs.MaxServiceChecks)
			break
		}
		if name := c.define(p, v, r, d); name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return ipvs.CheckNamesOf(names...)
}

// define returns the name of the definition of p for d, or "" if there can be none.
func (c *converter) define(p probe, v *virtual, r *server, d ipvs.Destination) string {
	t := p.timings.over(r.timings).over(v.timings)
	switch {
	case p.command != nil:
		if p.Exec = c.exec(p, d); p.Exec == nil {
			return ""
		}
		p.name, p.Port = p.Exec.Run, 0
		// Without misc_timeout, keepalived takes the interval of the virtual server, even if the check has its own.
		t.timeout = cmp.Or(p.timings.timeout, v.timings.interval, new(defaultInterval))
	case p.Ping != nil:
		p.Port = 0
	case p.Port == 0 && d.Addr.Port() == 0:
		c.notes.Omit(p.at, p.name, "the check is left out, because neither the check nor the real server has a port; add connect_port")
		return ""
	case p.Port == 0:
		c.notes.add(Differs, p.at, p.name, "neither the check nor the real server has a port, so keepalived probes port 0; here the check uses the port of the service")
	}
	if p.HTTP != nil {
		p.HTTP = c.withHost(p, t.host, v.timings.host)
	}
	if p.Address == d.Addr.Addr() {
		p.Address = netip.Addr{}
	}
	if p.Port == d.Addr.Port() {
		p.Port = 0
	}
	p.Source = c.source(p)
	c.setTimings(&p, t)
	return c.nameOf(p)
}

// setTimings writes all timings, because the defaults differ from keepalived's.
func (c *converter) setTimings(p *probe, t timings) {
	interval := *cmp.Or(t.interval, new(defaultInterval))
	p.Interval = c.between(p, "delay_loop", interval, 200*time.Millisecond, time.Hour)
	keyword := "connect_timeout"
	if p.Exec != nil {
		keyword = "misc_timeout"
	}
	p.Timeout = c.between(p, keyword, *cmp.Or(t.timeout, new(defaultTimeout)), 10*time.Millisecond, time.Minute)
	retries := *cmp.Or(t.retries, &p.retries)
	if retries > 99 {
		c.notes.add(Differs, p.at, "retry", "%d becomes 99, which is the limit", retries)
	}
	p.Rise, p.Fall = 1, int(min(retries, 99)+1)
	after := *cmp.Or(t.retryAfter, new(min(cmp.Or(p.after, interval), time.Duration(p.Interval))))
	switch {
	case retries > 0:
		p.Retry = c.between(p, "delay_before_retry", after, 100*time.Millisecond, time.Duration(p.Interval))
	case p.timings.retryAfter != nil:
		c.notes.add(Ignored, p.at, "delay_before_retry", "%s has no effect, because retry is 0", ipvs.Duration(after))
	}
}

// between clamps a duration to the range that a check can have.
func (c *converter) between(p *probe, keyword string, d, low, high time.Duration) ipvs.Duration {
	limited := min(max(d, low), high)
	if limited != d {
		c.notes.add(Differs, p.at, keyword, "%s becomes %s, because the value must be from %s to %s", ipvs.Duration(d), ipvs.Duration(limited), ipvs.Duration(low), ipvs.Duration(high))
	}
	return ipvs.Duration(limited)
}

// nameOf returns the name of the definition that equals p, or "". Equal checks have one definition.
func (c *converter) nameOf(p probe) string {
	defined := &c.defined
	text, err := json.Marshal(p.Check)
	if name, known := defined.names[string(text)]; known {
		return name
	}
	if p.Name = p.name; err == nil {
		err = p.Validate()
	}
	if err != nil {
		c.notes.Omit(p.at, p.name, "the check is left out, because it is not valid here: %v", err)
		return ""
	}
	size := len(p.name) + len(`"-1000":,`) + len(text)
	if len(c.doc.Checks) == ipvs.MaxChecks || defined.bytes+size >= ipvs.MaxCheckBytes {
		c.notes.Omit(p.at, p.name, "the check is left out, and its server counts as up, because a table has at most %d different checks with %d KiB in all; let the servers share checks", ipvs.MaxChecks, ipvs.MaxCheckBytes>>10)
		return ""
	}
	if defined.names == nil {
		defined.names = map[string]string{}
	}
	p.Name = defined.used.next(p.name)
	defined.names[string(text)] = p.Name
	defined.bytes += size
	c.doc.Checks = append(c.doc.Checks, p.Check)
	return p.Name
}
