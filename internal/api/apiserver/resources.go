package apiserver

import (
	"net/http"

	description "github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// maxLarge is how many requests above MaxRequest are read at once. Each needs a few hundred MB of memory.
const maxLarge = 2

var openAPI = description.OpenAPI

// resources answers the requests for the resources of an agent. The request's context carries the caller.
type resources struct {
	agent api.Agent
	large chan struct{} // one element for each large request being read
}

func newResources(agent api.Agent) *resources {
	return &resources{agent: agent, large: make(chan struct{}, maxLarge)}
}

// routes returns the routes by method and path.
func (rs *resources) routes() map[string]route {
	return map[string]route{
		"GET /v1/table":                        {read, rs.getTable},
		putTable:                               {change, rs.putTable},
		"GET /v1/service":                      {read, rs.getService},
		"POST /v1/changes":                     {change, rs.postChanges},
		postPlan:                               {change, rs.postPlan},
		"GET /v1/history":                      {read, rs.getHistory},
		"GET /v1/history/{revision}":           {read, rs.getRevision},
		"POST /v1/history/{revision}/rollback": {change, rs.postRollback},
		"POST /v1/history/{revision}/confirm":  {change, rs.postConfirm},
		"GET /v1/status":                       {read, rs.getStatus},
		"GET /v1/vips":                         {read, rs.getVIPs},
		"GET /v1/timeline":                     {read, rs.getTimeline},
		"GET /v1/outages":                      {read, rs.getOutages},
		"GET /v1/events":                       {read, rs.getEvents},
		"GET /v1/health":                       {read, rs.getHealth},
		"GET /v1/services":                     {read, rs.getServices},
		"POST /v1/probe":                       {operate, rs.postProbe},
		"GET /v1/members":                      {read, rs.getMembers},
		"PATCH /v1/members/{node}":             {operate, rs.patchMember},
		"DELETE /v1/members/{node}":            {administer, rs.deleteMember},
		"POST /v1/members/{node}/replace":      {administer, rs.replaceMember},
		"POST /v1/members/{node}/repair":       {administer, rs.repairMember},
		"POST /v1/recover":                     {administer, rs.postRecover(false)},
		"POST /v1/recover/plan":                {administer, rs.postRecover(true)},
		"GET /v1/drains":                       {read, rs.getDrains},
		"POST /v1/drains":                      {change, rs.postDrain},
		"DELETE /v1/drains":                    {change, rs.deleteDrain},
		"GET /v1/drains/connections":           {read, rs.getConnections},
		"GET /v1/why":                          {read, rs.getWhy},
		"POST /v1/transfer":                    {operate, rs.postTransfer},
		"POST /v1/groups/{group}/transfer":     {operate, rs.postTransfer},
		"POST /v1/reconcile":                   {operate, rs.postReconcile},
		"POST /v1/hooks/run":                   {operate, rs.postHooks},
		"POST /v1/forget":                      {operate, rs.postForget},
		"POST /v1/reload":                      {operate, rs.postReload},
		postTurn:                               {operate, rs.holdTurn},
		"GET /v1/whoami":                       {read, rs.getWhoami},
		"GET /v1/tokens":                       {administer, rs.getTokens},
		"POST /v1/tokens":                      {administer, rs.postToken},
		"DELETE /v1/tokens/{name}":             {administer, rs.deleteToken},
		"GET /v1/backup":                       {administer, rs.getBackup},
		postRestore:                            {administer, rs.postRestore},
		postRestorePlan:                        {administer, rs.postRestorePlan},
		"GET /v1/openapi.yaml":                 {read, rs.getOpenAPI},
	}
}

func (rs *resources) getOpenAPI(w http.ResponseWriter, _ *http.Request) error {
	w.Header().Set("Content-Type", "application/yaml")
	_, _ = w.Write(openAPI)
	return nil
}
