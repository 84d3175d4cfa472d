package director

import (
	"slices"
	"sync/atomic"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/director/declared"
	"github.com/ipvs-ha/ipvs-ha/internal/model/tracked"
)

// Tracks derives the checks of all directors from this node's file and the others' declarations. It keeps the last result,
// because each renewal of a lease needs it. The zero value is ready for use.
type Tracks struct{ last atomic.Pointer[derivedTracks] }

type derivedTracks struct {
	cfg    *configs.Config
	others []cluster.Declaration

	all      tracked.Cluster
	declares string
}

// All returns the checks of this node, and then those of the others. The caller must not modify them.
func (t *Tracks) All(cfg *configs.Config, others []cluster.Declaration) tracked.Cluster {
	return t.derive(cfg, others).all
}

// Declare returns the value of cluster.Config.Declares.
func (t *Tracks) Declare(cfg *configs.Config) string {
	d := t.last.Load()
	if d == nil || d.cfg != cfg {
		d = t.derive(cfg, nil)
	}
	return d.declares
}

func (t *Tracks) derive(cfg *configs.Config, others []cluster.Declaration) *derivedTracks {
	if d := t.last.Load(); d != nil && d.cfg == cfg && slices.Equal(d.others, others) {
		return d
	}
	d := &derivedTracks{cfg: cfg, others: others, all: tracked.Cluster{declared.Own(cfg)}}
	d.declares = d.all[0].Declare()
	for _, o := range others {
		d.all = append(d.all, tracked.Declared(o.Name, o.Declares))
	}
	t.last.Store(d)
	return d
}

// PrimaryChecks returns the entries of track that have "primary: true".
func PrimaryChecks(cfg *configs.Config) []tracked.Check {
	return slices.DeleteFunc(declared.Own(cfg).Checks, func(c tracked.Check) bool { return !c.Primary })
}
