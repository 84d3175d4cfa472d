// Package api has the types of the HTTP API, and the rules that need nothing else, such as the headline of a
// [Status]. [Agent] is what stands behind the API. api/openapi.yaml describes it for other languages.
//
// The client is in package apiclient, and the server in package apiserver. A resource has the same file name in all
// three. Most of the agent needs these types, so this package must import neither of the two, nor the web page or
// openapi.yaml: an edit of those would then rebuild nearly everything.
//
// # Errors
//
// An agent's refusal is a [*Problem], whose [Kind] is meant for programs. After the kind [Unknown], a write
// may have been committed. To repeat a [Write] safely, give it an ID from [NewID] before the first try.
package api
