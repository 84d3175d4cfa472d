package apiserver

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// These tables repeat what openapi.yaml requires, because parsing that file would delay each agent's first request.
// TestOpenAPIRequiredFields keeps the two equal.

// A need is met by any one of its fields.
type need struct {
	fields []string
	remedy string
}

// anyOf returns the need for one of the fields, which have spaces between them.
func anyOf(fields, remedy string) need { return need{strings.Fields(fields), remedy} }

// unmet returns the error for an object that does not meet n. path is that of the object, with a final dot.
func (n need) unmet(path string) api.FieldError {
	return api.FieldError{Field: path + strings.Join(n.fields, " or "), Reason: "is missing; " + n.remedy}
}

var (
	needKey      = anyOf("key", "name the service, such as tcp://10.9.0.100:80")
	needServer   = anyOf("address", "name the real server, such as 10.9.0.21")
	needMachine  = anyOf("address name", "name the real server, such as 10.9.0.21 or rs1")
	needEndpoint = anyOf("address", "name the real server and its port, such as 10.9.0.21:80")
	needPeer     = anyOf("dead", "name the peer")
)

// requiredQueries has the parameters that routes need.
var requiredQueries = map[string][]need{
	"GET /v1/service":                {needKey},
	"POST /v1/members/{node}/repair": {anyOf("from", "name the member whose table is right")},
	"POST /v1/recover":               {needPeer},
	"POST /v1/recover/plan":          {needPeer},
	"DELETE /v1/drains":              {needMachine},
	"GET /v1/drains/connections":     {needServer},
	"GET /v1/why":                    {anyOf("client", "give the client's IP address")},
}

// requiredBodies has the shapes of the bodies that routes need.
var requiredBodies = map[string]*shape{
	putTable: {needs: []need{anyOf("services", "[] means none")}, inner: inTable}, // a mistake must not delete all services
	"POST /v1/changes": {
		needs: []need{anyOf("changes", "list the changes, or send a whole table to PUT /v1/table")},
		inner: shapes{"changes": changeShape},
	},
	postPlan: {
		needs: []need{anyOf("changes replace rollback drain", "send exactly one of them")},
		inner: shapes{"changes": changeShape, "replace": {inner: inTable}, "drain": {needs: []need{needServer}}}, // 0.8.0 plans a table without services
	},
	"POST /v1/drains": {needs: []need{needMachine}},
	"POST /v1/probe": {
		needs: []need{anyOf("check", "name a check of the table, or give the definition a name"), needEndpoint},
		inner: shapes{"definition": checkShape},
	},
	"PATCH /v1/members/{node}": {needs: []need{anyOf("drained preference", "set at least one of them")}},
	"POST /v1/forget":          {needs: []need{anyOf("address", "name a VIP and a port, such as 10.9.0.100:80")}},
	"POST /v1/tokens":          {needs: []need{anyOf("name", "give the token a name"), anyOf("role", "write read, operator or admin")}},
}

var (
	inTable = shapes{"services": serviceShape, "vips": vipShape, "groups": groupsShape, "checks": checksShape}

	serviceShape = &shape{needs: []need{anyOf("service", "write the service's key, such as tcp://10.9.0.100:80")}, inner: shapes{
		"destinations": destinationShape,
		"persistence":  {needs: []need{anyOf("timeout", "write a time, such as 5m")}, unmetBy: lacksTimeout},
	}}
	destinationShape = &shape{needs: []need{needEndpoint}}

	vipShape = &shape{needs: []need{anyOf("address", "write the VIP, such as 10.9.0.100")}, inner: shapes{
		"routes": {needs: []need{anyOf("to", "write default or a subnet")}},
		"rules":  {needs: []need{anyOf("table", "write the number of a routing table"), anyOf("from to fwmark", "say which packets the rule is for")}},
	}}
	groupsShape = &shape{each: &shape{needs: []need{anyOf("vips", "list the group's addresses")}, inner: shapes{"vips": vipShape}}}

	checksShape = &shape{each: checkShape}
	checkShape  = &shape{
		needs: []need{anyOf("tcp tls http grpc dns udp ping smtp exec", "set exactly one of them, if only to {}")},
		inner: shapes{"exec": {needs: []need{anyOf("run", "name a command that the directors define")}}},
	}

	needService     = anyOf("service", "send an object with all settings of the service")
	needDestination = anyOf("destination", "send an object with the address and all settings of the real server")

	changeShape = &shape{
		needs: []need{anyOf("op", "name the kind of change, such as add-destination")},
		inner: shapes{"service": serviceShape, "destination": destinationShape, "vips": vipShape, "groups": groupsShape, "checks": checksShape},
		byOp: map[ipvs.Op][]need{
			ipvs.AddService:           {needKey, needService},
			ipvs.SetService:           {needKey, needService},
			ipvs.DeleteService:        {needKey},
			ipvs.AddDestination:       {needKey, needDestination},
			ipvs.SetDestination:       {needKey, needDestination},
			ipvs.DeleteDestination:    {needKey, needEndpoint},
			ipvs.SetSync:              {anyOf("sync", "{} means the defaults")},
			ipvs.SetTimeouts:          {anyOf("timeouts", "{} sets none")},
			ipvs.SetVIPs:              {anyOf("vips", "write auto, or list all VIPs")},
			ipvs.SetChecks:            {anyOf("checks", "send all definitions, or {} for none")},
			ipvs.SetGroups:            {anyOf("groups", "send all groups, or {} for none")},
			ipvs.SetPersistentClients: {anyOf("persistent_clients", "write move or stay")},
		},
	}
)

// lacksTimeout reports whether a persistence has other settings, but no timeout. One with nothing but defaults has always
// meant that there is none.
func lacksTimeout(value []byte) bool {
	var read struct {
		ipvs.Persistence
		Timeout any `json:"timeout"`
	}
	if json.Unmarshal(value, &read) != nil || read.Timeout != nil && read.Timeout != "" {
		return false
	}
	return ipvs.Service{Persistence: read.Persistence}.Normalize().Persistence != ipvs.Persistence{}
}

// requireQuery returns a Problem if r lacks a parameter that its route needs.
func requireQuery(r *http.Request) error {
	has := func(name string) bool { return r.URL.Query().Get(name) != "" }

	var missing []api.FieldError
	for _, n := range requiredQueries[r.Pattern] {
		if !slices.ContainsFunc(n.fields, has) {
			missing = append(missing, n.unmet(""))
		}
	}
	return malformed(missing, nil)
}

// malformed returns the Problem of a request with those missing fields and that other mistake, or nil if it has neither.
func malformed(missing []api.FieldError, other error) error {
	var lines []string
	for _, m := range missing {
		lines = append(lines, m.Field+" "+m.Reason)
	}
	if other != nil {
		lines = append(lines, other.Error())
	}
	if len(lines) == 0 {
		return nil
	}

	p := api.NewProblem(api.Malformed, strings.Join(lines, "\n"))
	p.Errors = missing
	return p
}
