package cluster

import (
	"log/slog"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

func TestCheckPace(t *testing.T) {
	for _, tt := range []struct {
		profile string
		commit  time.Duration
		member  bool
		refused bool
	}{
		{"rack", time.Second, false, true},
		{"rack", time.Second, true, false},
		{"fast", time.Second, false, false},
	} {
		profile, _ := timing.ByName(tt.profile)
		disk := datadir.NewDisk(t.TempDir(), patience)
		disk.Commit = tt.commit
		identity, err := datadir.OpenIdentity(disk, "lb")
		succeed(t, err)
		defer identity.Close()
		_, err = identity.Update(func(r *record) error { r.Member = tt.member; return nil })
		succeed(t, err)
		n := &Node{
			base: &base{disk: disk, cfg: Config{Profile: profile}, log: slog.New(slog.DiscardHandler), identity: identity},
		}
		if err := n.checkPace(); (err != nil) != tt.refused {
			t.Errorf("%+v: %v", tt, err)
		}
	}
}
