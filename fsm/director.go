package fsm

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Limits on director settings.
const (
	MaxDirectors      = 64 // directors with settings
	MaxPreference     = 100
	DefaultPreference = 50
	maxNode           = 63 // bytes of a node's name
)

// Director holds the operator's settings for one director. They are separate from the
// table, so a new table does not change them. They belong to the name, whether or not the
// cluster has a member with that name.
type Director struct {
	Node       string `json:"node"`
	Drained    bool   `json:"drained"`    // must not be active while another director can be
	Preference int    `json:"preference"` // 0 to MaxPreference; among equally fit directors, the one with the highest becomes active
}

// Configure is a Request that changes director settings.
type Configure []DirectorSetting

// DirectorSetting changes the settings of one director. Nil fields keep their value.
type DirectorSetting struct {
	Node       string `json:"node"` // its name, 1 to 63 bytes of a-z, 0-9, '.' and '-'
	Drained    *bool  `json:"drained,omitempty"`
	Preference *int   `json:"preference,omitempty"` // 0 to MaxPreference
	// IfNotDrained refuses the whole request if this director is drained. It needs levelExtended.
	IfNotDrained bool `json:"if_not_drained,omitempty"`
}

func (c Configure) check(Command) error {
	if len(c) == 0 {
		return errNotOne
	}
	var errs []error
	if len(c) > MaxDirectors {
		errs = append(errs, fmt.Errorf("%d settings of directors, the limit is %d", len(c), MaxDirectors))
	}
	for _, setting := range c {
		errs = append(errs, setting.check())
	}
	return errors.Join(errs...)
}

func (c Configure) level() int {
	if slices.ContainsFunc(c, func(d DirectorSetting) bool { return d.IfNotDrained }) {
		return levelExtended
	}
	return 0
}

func (c Configure) apply(s State, _ Command, result *Result) (State, error) {
	for _, d := range c {
		if d.IfNotDrained && s.Director(d.Node).Drained {
			return s, reject(Conflict, fmt.Errorf("%s is drained", d.Node))
		}
	}
	directors, err := set(s.directors, c)
	if err != nil {
		return s, err
	}
	before := s.orders
	s.directors, s.orders = directors, nil
	for _, d := range directors {
		order := before[d.Node]
		if slices.ContainsFunc(c, func(o DirectorSetting) bool { return o.Node == d.Node && o.Drained != nil }) {
			order = result.Index
		}
		if d.Drained && order != 0 {
			if s.orders == nil {
				s.orders = map[string]uint64{}
			}
			s.orders[d.Node] = order
		}
	}
	return s, nil
}

// DrainOrder returns the log index of the newest order to drain a drained director. It is 0 if that came before this
// replica's snapshot. Replicas therefore differ in it, and no command may depend on it.
func (s State) DrainOrder(node string) uint64 { return s.orders[node] }

func (d DirectorSetting) check() error {
	var errs []error
	if d.Node == "" || len(d.Node) > maxNode || strings.Trim(d.Node, "abcdefghijklmnopqrstuvwxyz0123456789.-") != "" {
		errs = append(errs, fmt.Errorf("node %q: must have 1 to %d of a-z, 0-9, '.' and '-'", d.Node, maxNode))
	}
	if d.Preference != nil && (*d.Preference < 0 || *d.Preference > MaxPreference) {
		errs = append(errs, fmt.Errorf("preference %d of node %s: must be 0 to %d", *d.Preference, d.Node, MaxPreference))
	}
	if d.Drained == nil && d.Preference == nil && !d.IfNotDrained {
		errs = append(errs, fmt.Errorf("node %s: nothing is set", d.Node))
	}
	return errors.Join(errs...)
}

// Director returns the settings of the director with that name.
func (s State) Director(node string) Director {
	i, found := slices.BinarySearchFunc(s.directors, node, byNode)
	if !found {
		return Director{Node: node, Preference: DefaultPreference}
	}
	return s.directors[i]
}

func byNode(d Director, node string) int { return cmp.Compare(d.Node, node) }

// set returns a copy of directors with the settings applied, sorted by name. It leaves out
// directors whose settings are all at their defaults.
func set(directors []Director, settings []DirectorSetting) ([]Director, error) {
	directors = slices.Clone(directors)
	for _, setting := range settings {
		d := State{directors: directors}.Director(setting.Node)
		if setting.Drained != nil {
			d.Drained = *setting.Drained
		}
		if setting.Preference != nil {
			d.Preference = *setting.Preference
		}
		i, found := slices.BinarySearchFunc(directors, d.Node, byNode)
		if found {
			directors = slices.Delete(directors, i, i+1)
		}
		if d != (Director{Node: d.Node, Preference: DefaultPreference}) {
			directors = slices.Insert(directors, i, d)
		}
	}
	if len(directors) > MaxDirectors {
		return nil, fmt.Errorf("%d directors would have settings, the limit is %d: undrain the directors that no longer exist, and set their preference to %d", len(directors), MaxDirectors, DefaultPreference)
	}
	return directors, nil
}

// directorsSection keeps the settings in the first line of a snapshot.
var directorsSection = section{
	head: func(s State, head *snapshotHead) { head.Directors = s.directors },
	read: func(s *State, head snapshotHead, _ *lineReader) error {
		s.directors = head.Directors
		if err := checkDirectors(s.directors); err != nil {
			return fmt.Errorf("line 1: %w", err)
		}
		return nil
	},
}

// checkDirectors reports an error unless set can return directors.
func checkDirectors(directors []Director) error {
	for i, d := range directors {
		if err := (DirectorSetting{Node: d.Node, Drained: &d.Drained, Preference: &d.Preference}).check(); err != nil {
			return err
		}
		if i > 0 && directors[i-1].Node >= d.Node {
			return fmt.Errorf("node %s: the directors are not in the order of their names", d.Node)
		}
	}
	if len(directors) > MaxDirectors {
		return fmt.Errorf("%d directors, the limit is %d", len(directors), MaxDirectors)
	}
	return nil
}
