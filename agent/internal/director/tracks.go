package director

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/tracked"
	"github.com/ipvs-ha/ipvs-ha/track"
)

// Tracks derives the checks of all directors from this node's file and the others' declarations. It keeps the last result,
// because each renewal of a lease needs it. The zero value is ready for use.
type Tracks struct{ last atomic.Pointer[derivedTracks] }

type derivedTracks struct {
	cfg    *configs.Config
	others []cluster.Declaration

	all                tracked.Cluster
	declares, requires string
}

// All returns the checks of this node, and then those of the others. The caller must not modify them.
func (t *Tracks) All(cfg *configs.Config, others []cluster.Declaration) tracked.Cluster {
	return t.derive(cfg, others).all
}

// Declare returns the values of cluster.Config.Declares and Requires.
func (t *Tracks) Declare(cfg *configs.Config) (declares, requires string) {
	d := t.last.Load()
	if d == nil || d.cfg != cfg {
		d = t.derive(cfg, nil)
	}
	return d.declares, d.requires
}

func (t *Tracks) derive(cfg *configs.Config, others []cluster.Declaration) *derivedTracks {
	if d := t.last.Load(); d != nil && d.cfg == cfg && slices.Equal(d.others, others) {
		return d
	}
	d := &derivedTracks{cfg: cfg, others: others, all: tracked.Cluster{ownChecks(cfg)}}
	d.declares, d.requires = d.all[0].Declare()
	for _, o := range others {
		d.all = append(d.all, tracked.Declared(o.Name, o.Declares, o.Requires))
	}
	t.last.Store(d)
	return d
}

// ownChecks returns the entries of track as the other directors compare them.
func ownChecks(cfg *configs.Config) tracked.Director {
	d := tracked.Director{Name: cfg.Node}
	anyHost := regexp.MustCompile(`\b` + regexp.QuoteMeta(cfg.Cluster.Address.String()) + `\b`)
	anyName := regexp.MustCompile(anyHost.String() + `|\b` + regexp.QuoteMeta(cfg.Node) + `\b`)
	for _, t := range cfg.Track {
		kind, name := track.Object(t).Summary(cfg.Cluster.Address)
		if t.OwnerOnly { // it has no result on a standby, so it must not pass for another director's primary check
			name += " (owner only)"
		}
		var text, fixed string // text may have this host's address
		switch c := t.Check; {
		case c.Exec != nil:
			text = c.Exec.Run
		case c.HTTP != nil:
			_, text, _ = strings.Cut(c.HTTP.Path, "?")
			fixed = fmt.Sprint(c.HTTP.Status)
		case t.Match != "name":
			fixed = t.Match
		}
		// Arguments and queries may contain passwords, so the others get only a short digest.
		digest := func(text string) string { return fmt.Sprintf("%.4x", sha256.Sum256([]byte(fixed+text))) }
		check := tracked.Check{
			Name: kind + " " + strings.ReplaceAll(name, "\n", " "), Primary: t.Primary, Groups: t.Groups,
			Digests: slices.Compact([]string{digest(text), digest(anyHost.ReplaceAllString(text, "\x00"))}),
		}
		if !t.Optional {
			check.Nameless = digest(anyName.ReplaceAllString(text, "\x00"))
		}
		d.Checks = append(d.Checks, check)
	}
	return d
}

// PrimaryChecks returns the entries of track that have "primary: true".
func PrimaryChecks(cfg *configs.Config) []tracked.Check {
	return slices.DeleteFunc(ownChecks(cfg).Checks, func(c tracked.Check) bool { return !c.Primary })
}
