package replica_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
)

func TestOnlyARebuiltClusterGetsTheBackupsTokens(t *testing.T) {
	for name, tt := range map[string]struct {
		services, changes int  // before and after the backup
		rebuilt, ownToken bool // or else recovered
	}{
		"recovered":                         {services: 2},
		"recovered with an empty table":     {},
		"recovered, and changed":            {services: 2, changes: 3},
		"recovered, beyond the history":     {services: 2, changes: 110},
		"rebuilt":                           {services: 2, rebuilt: true},
		"rebuilt, with a table and a token": {services: 2, changes: 5, rebuilt: true, ownToken: true},
	} {
		t.Run(name, func(t *testing.T) {
			node := withServices(t, tt.services, "")
			tokens := func(c fsm.ChangeTokens) {
				if _, _, err := node.Replica.Propose(t.Context(), fsm.Command{ID: api.NewID(), Request: c}); err != nil {
					t.Fatal(err)
				}
			}
			token := func(letter string) *fsm.Token {
				return &fsm.Token{SHA256: strings.Repeat(letter, 64), Token: access.Token{Name: letter, Role: access.Read}}
			}
			tokens(fsm.ChangeTokens{Create: token("a")})
			file, err := node.Replica.State().Backup(fsm.BackupOrigin{Cluster: "lb", ClusterID: "former"})
			if err != nil {
				t.Fatal(err)
			}
			tokens(fsm.ChangeTokens{Revoke: "a"})
			if tt.rebuilt {
				node = withServices(t, 0, "")
			}
			if tt.ownToken {
				tokens(fsm.ChangeTokens{Create: token("b")})
			}
			changeOften(t, node, tt.changes)

			for _, repeated := range []bool{false, true} {
				got, err := replica.NewArchive(node.Replica, "lb").Restore(t.Context(), api.Write{ID: "restore"}, api.Restore{File: file})
				isBack := slices.ContainsFunc(node.Replica.State().Tokens(), func(t fsm.BoundToken) bool { return t.Name == "a" })
				if err != nil || got.Repeated != repeated || isBack != tt.rebuilt {
					t.Errorf("%+v, %v; the token is back: %t", got, err, isBack)
				}
			}
		})
	}
}

func changeOften(t *testing.T, node *nodetest.Node, count int) {
	for i := range count {
		doc, err := configs.ParseTable(fmt.Appendf(nil, "services: [{service: 'tcp://10.9.0.100:80', destinations: [{address: '10.9.0.22:80', weight: %d}]}]", i+1), "table")
		if err == nil {
			_, err = node.Replica.Write(t.Context(), api.Write{ID: api.NewID(), Replace: &doc, AllowDeletes: new(1)})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
