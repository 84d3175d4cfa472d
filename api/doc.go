// Package api provides the HTTP API of an agent, and its client. Both sides of a resource are in
// one file. openapi.yaml describes the API.
//
// The agent serves the API on a unix socket, whose users may make every request. It can also serve a
// read-only socket, and a TLS listener that requires tokens.
//
// resources.go says who may use each endpoint, with the permissions of access.go. socket.go and remote.go
// identify callers, monitor.go has the endpoints that need no authentication, and streamsources.go the
// messages of /v1/stream.
package api
