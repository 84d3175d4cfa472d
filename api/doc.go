// Package api provides the HTTP API of an agent, and its client. Both sides of a resource are in
// one file. openapi.yaml describes the API.
//
// The agent serves the API on a unix socket, whose users may make every request. It can also serve a
// read-only socket, and a TLS listener that requires tokens.
package api
