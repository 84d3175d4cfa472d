package replica_test

import (
	"cmp"
	"encoding/hex"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestTokensOfARestore(t *testing.T) {
	const older, newer, upgraded = "load A, unbound a", "start A, create a", "load A, unbound a, upgrade"
	keep, asked := api.Restore{KeepTokens: true}, api.Restore{RestoreTokens: true}
	for name, tt := range map[string]struct {
		before, after string // the steps around the backup
		rebuilt       bool
		nameless      bool // the backup names no secret
		restore       api.Restore
		want, warning string
	}{
		"revoked":                     {before: newer, after: "revoke a, create b", want: "b"},
		"revoked, and asked for":      {before: newer, after: "revoke a, create b", restore: asked, want: "a", warning: "revoked-token"},
		"replaced secret":             {before: newer, after: "start B", restore: asked, want: "-a", warning: "other-secret"},
		"older, replaced secret":      {before: older, after: "upgrade, revoke a, start B", restore: asked, want: "-a", warning: "other-secret"},
		"older, from step 2":          {before: older + ", load BA", after: "upgrade, start B", restore: asked, want: "-a", warning: "other-secret"},
		"rebuilt":                     {before: newer, rebuilt: true, after: "start A", want: "a"},
		"rebuilt, and kept":           {before: newer, rebuilt: true, after: "start A, create b", restore: keep, want: "b"},
		"rebuilt, other secret":       {before: newer, rebuilt: true, after: "start B", want: "-a", warning: "other-secret"},
		"rebuilt, both secrets":       {before: newer, rebuilt: true, after: "start BA", want: "a"},
		"upgraded, rebuilt":           {before: upgraded, rebuilt: true, after: "start A", want: "a"},
		"upgraded, other secret":      {before: upgraded, rebuilt: true, after: "start B", want: "-a", warning: "other-secret"},
		"older, rebuilt":              {before: older, rebuilt: true, after: "start A", want: "a"},
		"older, other secret":         {before: older, rebuilt: true, after: "start B", want: "-a", warning: "other-secret"},
		"nameless":                    {before: older, nameless: true, rebuilt: true, after: "start A", want: "-a", warning: "other-secret"},
		"nameless, and asked for":     {before: older, nameless: true, rebuilt: true, after: "start A", restore: asked, want: "a"},
		"nameless, without a secret":  {before: older, nameless: true, rebuilt: true, after: "start", want: "a"},
		"another cluster with tokens": {before: newer, rebuilt: true, after: "start A, create b", restore: api.Restore{FromCluster: "other"}, want: "b"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newTokenCluster(t, 1)
				c.play(tt.before)

				origin := fsm.BackupOrigin{Cluster: cmp.Or(tt.restore.FromCluster, "lb")}
				if !tt.nameless {
					origin.Authority = hex.EncodeToString(c.secrets.Authorities[0][:])
				}
				if tt.rebuilt {
					origin.ClusterID = "former"
				}
				file, err := c.node.Replica.State().Backup(origin)
				c.must(err)

				if tt.rebuilt {
					c.node = withServices(t, 0, "")
				}
				c.play(tt.after)

				restore := tt.restore
				restore.File = file
				archive := replica.NewArchive(c.node.Replica, "lb", c.secrets.Authorities...)
				result, err := archive.Restore(t.Context(), api.Write{ID: "restore"}, restore)
				c.must(err)
				c.play("want " + tt.want + ", upgrade, want " + tt.want)

				var codes []string
				for _, w := range result.Warnings {
					codes = append(codes, w.Code)
				}
				if got := strings.Join(codes, " "); got != tt.warning {
					t.Errorf("warnings %+v, want %q", result.Warnings, tt.warning)
				}
				if again, err := archive.Restore(t.Context(), api.Write{ID: "restore"}, restore); err != nil || !again.Repeated {
					t.Errorf("a retry: %+v, %v", again, err)
				}
			})
		})
	}
}

func TestRollbackKeepsTheTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTokenCluster(t, 1)
		c.play("start A, create a")
		changeOften(t, c.node, 1)
		earlier := c.node.Replica.State().Revision()
		changeOften(t, c.node, 2)
		c.play("revoke a, create b")

		_, err := c.node.Replica.Write(t.Context(), api.Write{ID: "rollback", Rollback: &earlier})
		c.must(err)
		c.want("b")
	})
}
