package apiserver

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func (rs *resources) getMembers(w http.ResponseWriter, r *http.Request) error {
	members, err := rs.agent.Members(r.Context())
	if err != nil {
		return err
	}
	return writeJSON(w, orEmpty(members))
}

func (rs *resources) deleteMember(w http.ResponseWriter, r *http.Request) error {
	node := r.PathValue("node")
	return act(rs.agent, w, r, api.EventMemberRemoved, "removed the member "+node, func(ctx context.Context) error { return rs.agent.RemoveMember(ctx, node) })
}

func (rs *resources) replaceMember(w http.ResponseWriter, r *http.Request) error {
	node := r.PathValue("node")
	return act(rs.agent, w, r, api.EventMemberReplaced, "replaced the member "+node, func(ctx context.Context) error { return rs.agent.ReplaceMember(ctx, node) })
}

func (rs *resources) repairMember(w http.ResponseWriter, r *http.Request) error {
	node, from := r.PathValue("node"), r.URL.Query().Get("from")
	return act(rs.agent, w, r, api.EventMemberRepaired, "repaired "+node+" from "+from, func(ctx context.Context) error { return rs.agent.RepairMember(ctx, node, from) })
}

// postRecover returns the handler of a recovery, or of its plan.
func (rs *resources) postRecover(dryRun bool) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		dead := r.URL.Query().Get("dead")
		force, err := boolQuery(r, "force")
		if err != nil {
			return err
		}
		return done(w, perform(rs.agent, r, operation{kind: api.EventDeclaredDead, did: "declared " + dead + " dead"}, func(ctx context.Context) (bool, error) {
			return !dryRun, rs.agent.Recover(api.WithForce(ctx, force), dead, dryRun)
		}))
	}
}

func (rs *resources) patchMember(w http.ResponseWriter, r *http.Request) error {
	var settings api.MemberSettings
	if err := readJSON(r, &settings); err != nil {
		return err
	}
	node := r.PathValue("node")
	op := operationOf(settings, node)
	settings.By = author(r, settings.By)
	var configured api.MemberConfigured
	err := perform(rs.agent, r, op, func(ctx context.Context) (_ bool, err error) {
		configured, err = rs.agent.Configure(ctx, node, settings)
		return configured.Changed, err
	})
	if err != nil {
		return err
	}
	return writeJSON(w, configured)
}

// operationOf describes the change of node's settings to s.
func operationOf(s api.MemberSettings, node string) operation {
	op := operation{kind: api.EventPreferred, by: s.By}
	switch {
	case s.Drained == nil:
	case *s.Drained:
		op.kind, op.did = api.EventDrained, "drained "+node
	default:
		op.kind, op.did = api.EventUndrained, "undrained "+node
	}
	if s.Preference != nil {
		op.did = strings.TrimPrefix(fmt.Sprintf("%s and set the preference of %s to %d", op.did, node, *s.Preference), " and ")
	}
	return op
}

func (rs *resources) postTransfer(w http.ResponseWriter, r *http.Request) error {
	to, group := r.URL.Query().Get("to"), cmp.Or(r.PathValue("group"), api.DefaultGroup)
	if r.URL.Query().Has("group") { // ignoring it would move the default group
		return api.NewProblem(api.Malformed, "group is no parameter: use POST /v1/groups/GROUP/transfer")
	}
	force, err := boolQuery(r, "force")
	if err != nil {
		return err
	}
	r = r.WithContext(api.WithForce(r.Context(), force))

	heir := cmp.Or(to, "the next director")
	if force {
		heir += ", by force"
	}
	if group == api.DefaultGroup {
		return act(rs.agent, w, r, api.EventTransferred, "transferred the active role to "+heir, func(ctx context.Context) error { return rs.agent.Transfer(ctx, to) })
	}
	op := operation{kind: api.EventTransferred, did: "transferred group " + group + " to " + heir, groups: []string{group}}
	return done(w, perform(rs.agent, r, op, func(ctx context.Context) (bool, error) { return true, rs.agent.TransferGroup(ctx, group, to) }))
}

func (rs *resources) postReconcile(w http.ResponseWriter, r *http.Request) error {
	return act(rs.agent, w, r, api.EventReconciled, "had the kernels compared with the table", rs.agent.Reconcile)
}

func (rs *resources) getStatus(w http.ResponseWriter, r *http.Request) error {
	status, err := completeStatus(r.Context(), rs.agent, operate.in(callerOf(r).Grant()))
	if err != nil {
		return err
	}
	return writeLarge(w, r, func() any { return status })
}

// completeStatus returns the agent's status with no nil lists, which JSON would show as null. Without
// fingerprints it lacks those of the secrets, against which a caller could try out guesses.
func completeStatus(ctx context.Context, agent api.Agent, fingerprints bool) (api.Status, error) {
	status, err := agent.Status(ctx)
	if err != nil {
		return api.Status{}, err
	}
	status.Warnings, status.Nodes = orEmpty(status.Warnings), slices.Clone(orEmpty(status.Nodes))
	status.Faults = orEmpty(status.Faults)
	for i := range status.Nodes {
		n := &status.Nodes[i]
		n.VIPs, n.Obstacles, n.Faults = orEmpty(n.VIPs), orEmpty(n.Obstacles), orEmpty(n.Faults)
		n.SyncDaemons, n.ForeignServices, n.Errors = orEmpty(n.SyncDaemons), orEmpty(n.ForeignServices), orEmpty(n.Errors)
		if !fingerprints {
			n.Secrets = nil
		}
	}
	return status, nil
}

// done answers a request whose response has no body. It returns err.
func done(w http.ResponseWriter, err error) error {
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}
