package fsm

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// MaxLevel is the highest level that this release supports. Each level allows requests and
// fields that earlier releases refuse. The package comment explains why a cluster needs levels.
const MaxLevel = feature.MaxLevel

// The later levels are rows in package feature.
const (
	// levelChecks allows health checks and related features: backups, verdicts and drained
	// servers.
	levelChecks = 1
	// levelHistory keeps earlier tables, and allows rollbacks and changes that await confirmation.
	// Other changes do not need it: below this level, agents leave out the fields for the history.
	levelHistory = 2
	// levelTokens allows API tokens, and changes that are limited to a part of the table.
	levelTokens = 3
	// levelExtended allows restores, anycast groups, the routes, rules and labels of VIPs, and further fields of
	// checks and sync.
	levelExtended = 4
	// levelOwners allows groups with one owner. Nothing else may need it.
	levelOwners = 5
	// levelNAT allows source NAT and port lists. Earlier releases cannot even decode the key of a list, so every
	// request that names one needs it.
	levelNAT = 6
	// levelTeams allows drains for a scope, more than ipvs.MaxDrains drains, and local names.
	levelTeams = 7
)

// Raise is a Request that raises the cluster to the given level. A cluster never returns to a lower
// level. Propose it only when each member supports the level.
type Raise int

func (r Raise) check(Command) error {
	if r < 1 {
		return fmt.Errorf("level %d: must be 1 or more", r)
	}
	if r > MaxLevel {
		return fmt.Errorf("level %d: this node supports levels up to %d: upgrade this node", r, MaxLevel)
	}
	return nil
}

func (r Raise) level() int { return 0 }

func (r Raise) apply(s State, _ Command, _ *Result) (State, error) {
	s.level = max(s.level, int(r))
	return s, nil
}

// Level returns the level of the cluster, from 0 to MaxLevel. All members support it.
func (s State) Level() int { return s.level }

// Level returns the level that the cluster must have before it accepts c.
func (c Command) Level() int {
	if len(c.Spared) > 0 {
		return max(feature.Servers, c.Request.level())
	}
	if len(c.Team) > 0 {
		return max(levelTeams, c.Request.level())
	}
	if namesList(c.Only) {
		return max(levelNAT, c.Request.level())
	}
	if len(c.Only) > 0 {
		return max(levelTokens, c.Request.level())
	}
	if !c.Time.IsZero() || c.Node != "" || c.Message != "" || c.Confirm != 0 {
		return max(levelHistory, c.Request.level())
	}
	return c.Request.level()
}

// checkLevel refuses a command that needs a higher level. Releases that do not know the level refuse it
// when they decode it, and remember nothing. This release must do the same, or the replicas would differ.
func (s State) checkLevel(need int) error {
	if need > s.level {
		return reject(NeedsLevel, fmt.Errorf("the write needs level %d, the cluster has level %d: %w", need, s.level, ErrLevel))
	}
	return nil
}

// Readable returns an error that matches errors.ErrUnsupported if a log entry has a later format, or
// raises the level above MaxLevel. A node must stop before such an entry: other replicas apply it.
func Readable(entry []byte) error {
	if bytes.HasPrefix(entry, []byte(`{"v":1,`)) && !bytes.Contains(entry, []byte(`"level"`)) {
		return nil // nearly all entries, without decoding them
	}
	return checkRelease("command", entry)
}

// checkRelease reads only the version and the level of a command or of the head of a snapshot, since
// the other fields may be unknown.
func checkRelease(what string, data []byte) error {
	var head struct{ V, Level int }
	_ = json.Unmarshal(data, &head) // all releases reject malformed data alike
	switch {
	case head.V > Version:
		return fmt.Errorf("the %s has format version %d, this node supports version %d: upgrade this node: %w", what, head.V, Version, errors.ErrUnsupported)
	case head.Level > MaxLevel:
		return fmt.Errorf("the %s has level %d, this node supports levels up to %d: upgrade this node: %w", what, head.Level, MaxLevel, errors.ErrUnsupported)
	}
	return nil
}

func anyUsesChecks(services []ipvs.Service) bool {
	return slices.ContainsFunc(services, func(s ipvs.Service) bool { return usesChecks(&s) })
}

// usesChecks reports whether the document form of s has a field of levelChecks.
func usesChecks(s *ipvs.Service) bool {
	return s.Checks != "" || s.Health != (ipvs.Health{}) || slices.ContainsFunc(s.Destinations, hasChecks)
}

func hasChecks(d ipvs.Destination) bool { return d.Checks != "" || d.Backup }

// hasOwners reports whether a group needs levelOwners.
func hasOwners(groups ipvs.Groups) bool {
	return slices.ContainsFunc(groups, func(g ipvs.Group) bool { return !g.Everywhere })
}

// extendsChecks reports whether a definition has a field of levelExtended.
func extendsChecks(checks ipvs.Checks) bool {
	return slices.ContainsFunc(checks, func(c ipvs.Check) bool { return c.Source != "" || c.GRPC != nil && c.GRPC.Host != "" })
}

// extendsSync reports whether the document form of s, which may be nil, has a field of levelExtended.
func extendsSync(s *ipvs.Sync) bool {
	return s != nil && (s.Transport != ipvs.SyncAuto || s.NoPrompt)
}

// had reports whether the drains, the table or one in the history use f.
func (s State) had(f feature.Feature) bool {
	return slices.ContainsFunc(s.revisions(), func(r *Revision) bool { return f.In(r.Table, s.effective.Drains()) })
}

// levelSection keeps the level in the first line of a snapshot.
var levelSection = section{
	head: func(s State, head *snapshotHead) { head.Level = s.level },
	read: func(s *State, head snapshotHead, _ *lineReader) error {
		if head.Level < 0 {
			return fmt.Errorf("line 1: level %d", head.Level)
		}
		s.level = head.Level
		return nil
	},
}
