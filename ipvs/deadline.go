package ipvs

import (
	"cmp"
	"encoding/json"
	"net/netip"
	"slices"
	"time"
)

// Deadline limits the length of a drain. The zero value means no limit. The document form is that of Seconds.
type Deadline struct {
	After Seconds // 0 = at once
	Set   bool
}

// DeadlineAfter returns a deadline of at most MaxTimeout.
func DeadlineAfter(s Seconds) Deadline { return Deadline{After: s, Set: true} }

// MarshalJSON writes a duration, or null for the zero value.
func (d Deadline) MarshalJSON() ([]byte, error) {
	if !d.Set {
		return []byte("null"), nil
	}
	return json.Marshal(d.After)
}

// UnmarshalJSON reads a duration, a number of seconds, or null.
func (d *Deadline) UnmarshalJSON(b []byte) error {
	*d = Deadline{Set: string(b) != "null"}
	if !d.Set {
		return nil
	}
	if err := d.After.UnmarshalJSON(b); err != nil {
		return named("deadline", err)
	}
	return nil
}

// End returns the time of the deadline, by the clock that has set Since. It is zero without a deadline.
func (d Drain) End() time.Time {
	if !d.Deadline.Set {
		return time.Time{}
	}
	return d.Since.Add(d.Deadline.After.Duration())
}

func (d Drain) endsBefore(o Drain) bool {
	if d.Ended != o.Ended {
		return d.Ended
	}
	return d.Deadline.Set && (!o.Deadline.Set || d.End().Before(o.End()))
}

// Replacing returns what to store for the request d in place of former, which is zero if the server was not drained.
// A drain with a deadline keeps its beginning and can only get shorter, so no clock can postpone its end. A request without a name
// keeps the former one.
func (d Drain) Replacing(former Drain) Drain {
	d.Name = cmp.Or(d.Name, former.Name)
	d.Ended = d.Ended || former.Ended || d.Deadline == DeadlineAfter(0)
	if !former.Deadline.Set {
		return d
	}
	length := former.Deadline.After
	if d.Deadline.Set && !former.Ended {
		passed := min(max(d.Since.Sub(former.Since), 0), length.Duration())
		length = min(length, Seconds((passed+time.Second-1)/time.Second)+d.Deadline.After)
	}
	d.Since, d.Deadline = former.Since, DeadlineAfter(length)
	return d
}

// A Countdown is a running deadline of a drain, or the delay of a deleted server. It is comparable. It names no
// service, because an edit of a port list changes the list's key.
type Countdown struct {
	Server netip.AddrPort `json:"server"` // port 0 = every port
	Since  time.Time      `json:"since"`  // UTC
	Length Seconds        `json:"length"`
}

func (d Drain) countdown() Countdown {
	return Countdown{netip.AddrPortFrom(d.Address, d.Port), d.Since.UTC(), d.Deadline.After}
}

// Countdowns returns the deadlines and delays that have not ended, in any order and perhaps several times.
func (d Drains) Countdowns() (list []Countdown) {
	for _, one := range d.list {
		if one.Deadline.Set && !one.Ended {
			list = append(list, one.countdown())
		}
	}
	for _, servers := range d.deleted {
		for _, one := range servers {
			list = append(list, one.Drain().countdown())
		}
	}
	return list
}

// Timed reports whether d has a deleted server, or a drain with a deadline, even one that has passed.
func (d Drains) Timed() bool {
	return len(d.deleted) > 0 || slices.ContainsFunc(d.list, func(one Drain) bool { return one.Deadline.Set })
}

// WithEnded returns e after the end of the countdowns. Those that e lacks have no effect.
func (e Effective) WithEnded(countdowns ...Countdown) Effective {
	ended := map[Countdown]bool{}
	for _, c := range countdowns {
		c.Since = c.Since.UTC()
		ended[c] = true
	}
	end := func(d Drain) Drain {
		d.Ended = d.Ended || d.Deadline.Set && ended[d.countdown()]
		return d
	}
	list := slices.Clone(e.drains.list)
	for i, one := range list {
		list[i] = end(one)
	}
	if !slices.Equal(list, e.drains.list) {
		e = e.WithDrains(e.drains.withList(list))
	}
	return e.withDelays(func(server DeletedServer) Drain { return end(server.Drain()) })
}

// WithShorterDelays returns e with the deadline of d, if it has one, applied to the deleted servers that d covers.
func (e Effective) WithShorterDelays(d Drain) Effective {
	if !d.Deadline.Set || !e.drains.HasDeleted(d.Target()) {
		return e
	}
	r := reachOf(d.Target())
	return e.withDelays(func(server DeletedServer) Drain {
		if r.covers(server.Service, server.Destination.Addr) {
			return d.Replacing(server.Drain())
		}
		return server.Drain()
	})
}

// withDelays gives each deleted server the deadline of the drain that next returns for it, or drops it if that has ended.
func (e Effective) withDelays(next func(DeletedServer) Drain) Effective {
	var kept []DeletedServer
	for _, server := range e.drains.Deleted() {
		d := next(server)
		server.Delay = d.Deadline.After
		if !d.Ended {
			kept = append(kept, server)
		}
	}
	return e.withDeleted(kept)
}
