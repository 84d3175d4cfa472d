// Package apiclient calls the HTTP API of an agent. The requests, the answers and the errors are those of package api.
//
// A [Client] talks to one agent, which need not be the leader. [Client.Write] changes the table on all directors, and
// [Client.Status] reports the state of each node. On the agent's host, give [NewClient] the address of its socket. From
// another host, give it an ssh address, or use [NewTokenClient].
//
// The tests that need a real server are in package apiserver.
package apiclient
