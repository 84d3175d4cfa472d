package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func (rs *resources) getMembers(w http.ResponseWriter, r *http.Request) error {
	members, err := rs.agent.Members(r.Context())
	if err != nil {
		return err
	}
	return writeJSON(w, orEmpty(members))
}

// Members returns the members of the cluster, and the nodes waiting to join.
func (c *Client) Members(ctx context.Context) (members []Member, err error) {
	_, err = c.do(ctx, http.MethodGet, "/v1/members", nil, nil, &members)
	return members, err
}

func (rs *resources) deleteMember(w http.ResponseWriter, r *http.Request) error {
	node := r.PathValue("node")
	return act(rs.agent, w, r, EventMemberRemoved, "removed the member "+node, func(ctx context.Context) error { return rs.agent.RemoveMember(ctx, node) })
}

// RemoveMember removes a member, by name or id, permanently.
func (c *Client) RemoveMember(ctx context.Context, node string) error {
	return c.actOn(ctx, http.MethodDelete, "member", node, "")
}

func (rs *resources) replaceMember(w http.ResponseWriter, r *http.Request) error {
	node := r.PathValue("node")
	return act(rs.agent, w, r, EventMemberReplaced, "replaced the member "+node, func(ctx context.Context) error { return rs.agent.ReplaceMember(ctx, node) })
}

// ReplaceMember replaces a dead member, by name or id, with the waiting node of the same name.
func (c *Client) ReplaceMember(ctx context.Context, node string) error {
	return c.actOn(ctx, http.MethodPost, "member", node, "/replace")
}

func (rs *resources) repairMember(w http.ResponseWriter, r *http.Request) error {
	from := r.URL.Query().Get("from")
	if from == "" {
		return NewProblem(Malformed, "from is missing: name the member whose table is right")
	}
	agent, ok := rs.agent.(Repairer)
	if !ok {
		return NewProblem(Refused, "this agent cannot repair members")
	}
	node := r.PathValue("node")
	return act(rs.agent, w, r, EventMemberRepaired, "repaired "+node+" from "+from, func(ctx context.Context) error { return agent.RepairMember(ctx, node, from) })
}

// RepairMember implements Repairer.
func (c *Client) RepairMember(ctx context.Context, node, from string) error {
	return c.actOn(ctx, http.MethodPost, "member", node, "/repair?from="+url.QueryEscape(from))
}

// postRecover returns the handler of a recovery, or of its plan.
func (rs *resources) postRecover(dryRun bool) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		dead := r.URL.Query().Get("dead")
		if dead == "" {
			return NewProblem(Malformed, "dead is missing: name the peer")
		}
		force, err := boolQuery(r, "force")
		if err != nil {
			return err
		}
		agent, ok := rs.agent.(Recoverer)
		if !ok {
			return NewProblem(Refused, "this agent cannot recover a pair")
		}
		return done(w, perform(rs.agent, r, operation{kind: EventDeclaredDead, did: "declared " + dead + " dead"}, func(ctx context.Context) (bool, error) {
			return !dryRun, agent.Recover(ForceRecovery(ctx, force), dead, dryRun)
		}))
	}
}

// Recover implements Recoverer.
func (c *Client) Recover(ctx context.Context, dead string, dryRun bool) error {
	path := "/v1/recover"
	if dryRun {
		path += "/plan"
	}
	if path += "?dead=" + url.QueryEscape(dead); RecoveryForced(ctx) && !dryRun {
		path += "&force=true"
	}
	return c.act(ctx, http.MethodPost, path)
}

func (rs *resources) patchMember(w http.ResponseWriter, r *http.Request) error {
	var settings MemberSettings
	if err := readJSON(r, &settings); err != nil {
		return err
	}
	if settings.Drained == nil && settings.Preference == nil {
		return NewProblem(Malformed, "neither drained nor preference is set")
	}
	node := r.PathValue("node")
	op := settings.operation(node)
	settings.By = author(r, settings.By)
	var configured MemberConfigured
	err := perform(rs.agent, r, op, func(ctx context.Context) (_ bool, err error) {
		configured, err = rs.agent.Configure(ctx, node, settings)
		return configured.Changed, err
	})
	if err != nil {
		return err
	}
	return writeJSON(w, configured)
}

// operation describes the change of node's settings to s.
func (s MemberSettings) operation(node string) operation {
	op := operation{kind: EventPreferred, by: s.By}
	switch {
	case s.Drained == nil:
	case *s.Drained:
		op.kind, op.did = EventDrained, "drained "+node
	default:
		op.kind, op.did = EventUndrained, "undrained "+node
	}
	if s.Preference != nil {
		op.did = strings.TrimPrefix(fmt.Sprintf("%s and set the preference of %s to %d", op.did, node, *s.Preference), " and ")
	}
	return op
}

// Configure changes the settings of a director, by name or id. After a drain, it returns when the
// director is no longer active, or when the request times out.
func (c *Client) Configure(ctx context.Context, node string, s MemberSettings) (configured MemberConfigured, err error) {
	path, err := pathOf("member", node)
	if err != nil {
		return MemberConfigured{}, err
	}
	if _, err = c.do(ctx, http.MethodPatch, path, nil, s, &configured); err != nil {
		return MemberConfigured{}, err
	}
	return configured, nil
}

func (rs *resources) postTransfer(w http.ResponseWriter, r *http.Request) error {
	to, group := r.URL.Query().Get("to"), cmp.Or(r.PathValue("group"), DefaultGroup)
	if r.URL.Query().Has("group") { // ignoring it would move the default group
		return NewProblem(Malformed, "group is no parameter: use POST /v1/groups/GROUP/transfer")
	}
	heir := cmp.Or(to, "the next director")
	if group == DefaultGroup {
		return act(rs.agent, w, r, EventTransferred, "transferred the active role to "+heir, func(ctx context.Context) error { return rs.agent.Transfer(ctx, to) })
	}
	agent, ok := rs.agent.(GroupTransferrer)
	if !ok {
		return NewProblem(Refused, "this agent cannot move groups")
	}
	op := operation{kind: EventTransferred, did: "transferred group " + group + " to " + heir, groups: []string{group}}
	return done(w, perform(rs.agent, r, op, func(ctx context.Context) (bool, error) { return true, agent.TransferGroup(ctx, group, to) }))
}

// TransferGroup implements GroupTransferrer. For DefaultGroup it is Transfer.
func (c *Client) TransferGroup(ctx context.Context, group, node string) error {
	if group == DefaultGroup {
		return c.Transfer(ctx, node)
	}
	if err := ipvs.CheckGroupName(group); err != nil {
		return NewProblem(Malformed, "group: "+err.Error())
	}
	escaped := strings.ReplaceAll(group, ".", "%2E") // the name ".." would lead to /v1/transfer
	return c.act(ctx, http.MethodPost, "/v1/groups/"+escaped+"/transfer?to="+url.QueryEscape(node))
}

// Transfer makes node the leader, by name or id. An empty node selects the best other director.
func (c *Client) Transfer(ctx context.Context, node string) error {
	return c.act(ctx, http.MethodPost, "/v1/transfer?to="+url.QueryEscape(node))
}

func (rs *resources) postReconcile(w http.ResponseWriter, r *http.Request) error {
	return act(rs.agent, w, r, EventReconciled, "had the kernels compared with the table", rs.agent.Reconcile)
}

// Reconcile compares the kernel of each reachable director with the table, and repairs it.
func (c *Client) Reconcile(ctx context.Context) error {
	return c.act(ctx, http.MethodPost, "/v1/reconcile")
}

func (rs *resources) getStatus(w http.ResponseWriter, r *http.Request) error {
	status, err := completeStatus(r.Context(), rs.agent)
	if err != nil {
		return err
	}
	return writeLarge(w, r, func() any { return status })
}

// completeStatus returns the agent's status with no nil lists, which JSON would show as null.
func completeStatus(ctx context.Context, agent Agent) (Status, error) {
	status, err := agent.Status(ctx)
	if err != nil {
		return Status{}, err
	}
	status.Warnings, status.Nodes = orEmpty(status.Warnings), slices.Clone(orEmpty(status.Nodes))
	status.Faults = orEmpty(status.Faults)
	for i := range status.Nodes {
		n := &status.Nodes[i]
		n.VIPs, n.Obstacles, n.Faults = orEmpty(n.VIPs), orEmpty(n.Obstacles), orEmpty(n.Faults)
		n.SyncDaemons, n.ForeignServices, n.Errors = orEmpty(n.SyncDaemons), orEmpty(n.ForeignServices), orEmpty(n.Errors)
	}
	return status, nil
}

// Status returns the state of the cluster and of each node.
func (c *Client) Status(ctx context.Context) (status Status, err error) {
	_, err = c.do(ctx, http.MethodGet, "/v1/status", nil, nil, &status)
	return status, err
}

// act makes a request whose response has no body.
func (c *Client) act(ctx context.Context, method, path string) error {
	_, err := c.do(ctx, method, path, nil, nil, nil)
	return err
}

// actOn is act for the path of a member or token, followed by rest.
func (c *Client) actOn(ctx context.Context, method, kind, name, rest string) error {
	path, err := pathOf(kind, name)
	if err != nil {
		return err
	}
	return c.act(ctx, method, path+rest)
}

// pathOf returns the path of a member or token. It refuses the names that would lead to no route.
func pathOf(kind, name string) (string, error) {
	switch name {
	case "":
		return "", NewProblem(NotFound, "the name of the "+kind+" is empty; if it comes from a variable, check that the variable is set")
	case "/":
		return "", NewProblem(NotFound, fmt.Sprintf("no %s has the name %q", kind, name))
	case ".", "..":
		// Unescaped, they would lead to another path.
		return "/v1/" + kind + "s/" + strings.Repeat("%2E", len(name)), nil
	}
	return "/v1/" + kind + "s/" + url.PathEscape(name), nil
}

// done answers a request whose response has no body. It returns err.
func done(w http.ResponseWriter, err error) error {
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}
