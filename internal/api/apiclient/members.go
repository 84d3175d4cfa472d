package apiclient

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Members returns the members of the cluster, and the nodes waiting to join.
func (c *Client) Members(ctx context.Context) (members []api.Member, err error) {
	_, err = c.do(ctx, http.MethodGet, "/v1/members", nil, nil, &members)
	return members, err
}

// RemoveMember removes a member, by name or id, permanently.
func (c *Client) RemoveMember(ctx context.Context, node string) error {
	return c.actOn(ctx, http.MethodDelete, "member", node, "")
}

// ReplaceMember replaces a dead member, by name or id, with the waiting node of the same name.
func (c *Client) ReplaceMember(ctx context.Context, node string) error {
	return c.actOn(ctx, http.MethodPost, "member", node, "/replace")
}

// RepairMember replaces the replicated state of node with that of from. Both are names or ids.
func (c *Client) RepairMember(ctx context.Context, node, from string) error {
	return c.actOn(ctx, http.MethodPost, "member", node, "/repair?from="+url.QueryEscape(from))
}

// Recover makes half of a pair go on without its dead peer. See api.Agent.
func (c *Client) Recover(ctx context.Context, dead string, dryRun bool) error {
	path := "/v1/recover"
	if dryRun {
		path += "/plan"
	}
	if path += "?dead=" + url.QueryEscape(dead); api.Forced(ctx) && !dryRun {
		path += "&force=true"
	}
	return c.act(ctx, http.MethodPost, path)
}

// Configure changes the settings of a director, by name or id. After a drain, it returns when the
// director is no longer active, or when the request times out.
func (c *Client) Configure(ctx context.Context, node string, s api.MemberSettings) (configured api.MemberConfigured, err error) {
	path, err := pathOf("member", node)
	if err != nil {
		return api.MemberConfigured{}, err
	}
	if _, err = c.do(ctx, http.MethodPatch, path, nil, s, &configured); err != nil {
		return api.MemberConfigured{}, err
	}
	return configured, nil
}

// TransferGroup makes node the owner of group, by name or id. For DefaultGroup it is Transfer.
func (c *Client) TransferGroup(ctx context.Context, group, node string) error {
	if group == api.DefaultGroup {
		return c.Transfer(ctx, node)
	}
	if err := ipvs.CheckGroupName(group); err != nil {
		return api.NewProblem(api.Malformed, "group: "+err.Error())
	}
	escaped := strings.ReplaceAll(group, ".", "%2E") // the name ".." would lead to /v1/transfer
	return c.act(ctx, http.MethodPost, "/v1/groups/"+escaped+"/transfer"+transferQuery(ctx, node))
}

func transferQuery(ctx context.Context, node string) string {
	query := "?to=" + url.QueryEscape(node)
	if api.Forced(ctx) {
		query += "&force=true"
	}
	return query
}

// Transfer makes node the leader, by name or id. An empty node selects the best other director.
func (c *Client) Transfer(ctx context.Context, node string) error {
	return c.act(ctx, http.MethodPost, "/v1/transfer"+transferQuery(ctx, node))
}

// Reconcile compares the kernel of each reachable director with the table, and repairs it.
func (c *Client) Reconcile(ctx context.Context) error {
	return c.act(ctx, http.MethodPost, "/v1/reconcile")
}

// Status returns the state of the cluster and of each node.
func (c *Client) Status(ctx context.Context) (status api.Status, err error) {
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
		return "", api.NewProblem(api.NotFound, "the name of the "+kind+" is empty; if it comes from a variable, check that the variable is set")
	case "/":
		return "", api.NewProblem(api.NotFound, fmt.Sprintf("no %s has the name %q", kind, name))
	case ".", "..":
		// Unescaped, they would lead to another path.
		return "/v1/" + kind + "s/" + strings.Repeat("%2E", len(name)), nil
	}
	return "/v1/" + kind + "s/" + url.PathEscape(name), nil
}
