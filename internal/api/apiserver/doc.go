// Package apiserver serves the HTTP API of an agent, and its web page. It identifies the caller, checks the rights and
// the form of the request, and leaves the rest to an [api.Agent].
//
// A [Server] serves the API on a unix socket, whose users may make every request. It can also serve a read-only
// socket, a TLS listener that requires tokens, and a plain listener for metrics. resources.go lists the endpoints, and
// says who may use each.
package apiserver
