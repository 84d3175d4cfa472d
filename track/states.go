package track

import (
	"net/netip"
	"strings"
)

// State is the state of one object, without the arguments and queries that may contain passwords.
type State struct {
	Kind, Name string // see Object.Summary
	Primary    bool
	Failing    string // why, by the last result; empty: it passed, or there was none
	Unknown    string // why there is no current result; empty: there is one
}

// States returns the state of each object, in the order of the configuration. own is the address of this host.
func (t *Tracker) States(own netip.Addr) []State {
	t.mu.Lock()
	defer t.mu.Unlock()
	list := make([]State, len(t.entries))
	for i, e := range t.entries {
		s := State{Primary: e.Primary, Failing: e.failing.Message, Unknown: e.unknown.Message}
		s.Kind, s.Name = e.Summary(own)
		if e.Check.Exec != nil || e.Check.HTTP != nil {
			kind, name := e.summary(netip.Addr{})
			short := strings.NewReplacer(e.String(), kind+" "+name)
			s.Failing, s.Unknown = short.Replace(s.Failing), short.Replace(s.Unknown)
		}
		list[i] = s
	}
	return list
}
