// Package api is the Go client of an ipvs-ha cluster, and the HTTP server that answers it in each agent.
//
// A [Client] talks to one agent, which need not be the leader. This prints the cluster's services:
//
//	client := api.NewClient("unix:///run/ipvs-ha/api.sock")
//	defer client.Close()
//	view, err := client.Table(ctx, false)
//	if err != nil {
//		log.Fatal(err)
//	}
//	for service := range view.Table.Services() {
//		fmt.Println(service.Key, service.Scheduler)
//	}
//
// [Client.Write] changes the table on all directors, and [Client.Status] reports the state of each node.
// From another host, give [NewClient] an ssh address, or use [NewTokenClient].
//
// # Errors
//
// An agent's refusal is a [*Problem], whose [Kind] is meant for programs. After the kind [Unknown], a write
// may have been committed. To repeat a [Write] safely, give it an ID from [NewID] before the first try.
//
// # The server
//
// A [Server] serves the API on a unix socket, whose users may make every request. It can also serve a
// read-only socket, and a TLS listener that requires tokens. openapi.yaml describes the API for other languages.
//
// In the source, the client's and the server's side of a resource share a file, and resources.go says who
// may use each endpoint.
package api
