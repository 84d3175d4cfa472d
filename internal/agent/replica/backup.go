package replica

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
)

// Archive saves and restores the replicated state.
type Archive struct {
	replica *Replica
	cluster string // its name
	secrets Secrets
}

// NewArchive returns the backups of r, in the cluster with that name. For authorities, see Secrets.
func NewArchive(r *Replica, cluster string, authorities ...[32]byte) Archive {
	return Archive{replica: r, cluster: cluster, secrets: Secrets{Authorities: authorities}}
}

// current returns the state with all acknowledged writes, unless this node's copy is known to be wrong.
func (a Archive) current(ctx context.Context) (fsm.State, error) {
	return a.unlessWrong(ctx, a.replica.readBriefly)
}

func (a Archive) unlessWrong(ctx context.Context, read func(context.Context) (fsm.State, error)) (fsm.State, error) {
	if d := a.replica.node.Divergence(); d != nil && d.Wrong {
		return fsm.State{}, api.NewProblem(api.Refused, "the table on "+a.replica.name+" is wrong: ask another node, and see ipvs-ha status")
	}
	return read(ctx)
}

// Backup implements api.Agent.
func (a Archive) Backup(ctx context.Context) ([]byte, error) {
	// The survivor among reinstalled hosts has the last copy, and no leader will ever confirm it. Any other node without
	// a leader must fail, or a regular backup could be old unnoticed.
	read := a.replica.readBriefly
	if s := a.replica.node.State(); s.Recovery != "" && s.Leader == "" && a.replica.node.Alone() == nil {
		read = a.replica.readStored
	}
	state, err := a.unlessWrong(ctx, read)
	if err != nil {
		return nil, err
	}

	origin := fsm.BackupOrigin{
		Cluster: a.cluster, ClusterID: a.replica.node.State().ClusterID, Node: a.replica.name, Time: time.Now().UTC().Truncate(time.Second),
	}
	if len(a.secrets.Authorities) > 0 {
		origin.Authority = hex.EncodeToString(a.secrets.Authorities[0][:])
	}
	return state.Backup(origin)
}

// PlanRestore implements api.Agent.
func (a Archive) PlanRestore(ctx context.Context, restore api.Restore) (api.RestorePlan, error) {
	b, before, plan, err := a.open(ctx, &restore)
	if err != nil {
		return plan, err
	}
	c := fsm.Command{ID: "plan", Request: b.Restore(restore.KeepTokens)}
	after, err := before.Preview(c)
	if err != nil {
		return plan, reply.Problem(err)
	}
	traffic := a.replica.rehearse(ctx, before, after, true)
	ofRules, err := a.replica.checkRules(ctx, c, before.Effective().Merged(), after.Effective().Merged())
	broken := a.replica.Breaks(ctx, before, after, traffic.VIPs, nil)
	plan.VIPs, plan.Warnings = traffic.VIPs, slices.Concat(ofRules, traffic.Warnings, broken, plan.Warnings, a.replica.NoDowngrade(c))
	return plan, err
}

// Restore implements api.Agent. The guard treats a restore like a new table.
func (a Archive) Restore(ctx context.Context, w api.Write, restore api.Restore) (api.WriteResult, error) {
	leftOpen := !restore.KeepTokens && !restore.RestoreTokens
	b, now, plan, err := a.open(ctx, &restore)
	if err != nil {
		return api.WriteResult{}, err
	}
	if w.AllowDeletes == nil && plan.OnlyInitial { // a rebuilt cluster has nothing to lose
		w.AllowDeletes = new(len(now.Table().VIPs()))
	}
	w.Replace = new(b.State.Table().Document())
	w.Message = withReason(fmt.Sprintf("restore of revision %d of cluster %s, saved %s", b.State.Revision(), b.Cluster, b.Time.UTC().Format(time.RFC3339)), w.Message)
	result, err := a.replica.write(ctx, w, b.Restore(restore.KeepTokens))
	if api.KindOf(err) == api.IDReused && leftOpen && restore.KeepTokens {
		// This may be a retry in a rebuilt cluster, which the first attempt has made an ordinary one.
		result, err = a.replica.write(ctx, w, b.Restore(false))
	}
	if err != nil {
		return result, err
	}
	result.Restored = &api.Restored{Backup: plan.Restored.Backup}
	if !result.Repeated {
		result.Restored, result.Warnings = &plan.Restored, append(result.Warnings, plan.Warnings...)
	}
	return result, nil
}

// open reads a backup that this cluster can restore. It returns the current state too, and the part of the plan that
// is not about the table. It sets restore.KeepTokens, unless the operator wants the backup's tokens or the cluster was rebuilt.
func (a Archive) open(ctx context.Context, restore *api.Restore) (b *fsm.Backup, now fsm.State, plan api.RestorePlan, err error) {
	b, err = fsm.ReadBackup(restore.File)
	switch want := cmp.Or(restore.FromCluster, a.cluster); {
	case errors.Is(err, errors.ErrUnsupported):
		err = api.NewProblem(api.Refused, fmt.Sprintf("nothing was changed: the agent on %s cannot read the file: %v", a.replica.name, err))
	case err != nil:
		err = api.NewProblem(api.Invalid, fmt.Sprintf("nothing was changed: %v; use another copy", err))
	case b.Cluster != want:
		err = api.NewProblem(api.Refused, fmt.Sprintf("the backup is from cluster %s, not %s, so nothing was changed; to restore it into %s, add --from-cluster %[1]s (API: from_cluster=%[1]s)", b.Cluster, want, a.cluster))
	default:
		now, err = a.current(ctx)
	}
	if err != nil {
		return nil, now, plan, err
	}

	if b, err = a.bind(b, now, restore.RestoreTokens); err != nil {
		return nil, now, plan, err
	}
	if !restore.RestoreTokens && !a.rebuilt(b, now) {
		restore.KeepTokens = true
	}

	members := a.replica.node.State().Members
	level := fsm.Command{Request: b.Restore(restore.KeepTokens)}.Level()
	if old := tooOld(members, level); len(old) > 0 && !a.replica.knownToAll(level) {
		return nil, now, plan, api.NewProblem(api.Refused, "nothing was changed: a restore needs a newer release on every member:\n"+strings.Join(old, "\n"))
	}
	plan.Restored = api.Restored{Backup: impact.OfBackup(b), Changes: impact.OfRestore(now, b.State, restore.KeepTokens)}
	plan.OnlyInitial = onlyInitialized(now)
	for _, d := range b.State.Directors() {
		if !slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Name == d.Node }) {
			plan.Warnings = append(plan.Warnings, api.Warning{Code: impact.NoMember, Message: fmt.Sprintf(
				"the backup has a preference or a drain for %s, which is no member; it applies when a node of that name joins", d.Node)})
		}
	}
	if !restore.KeepTokens {
		plan.Warnings = append(plan.Warnings, a.tokenWarnings(b, now)...)
	}
	return b, now, plan, nil
}
