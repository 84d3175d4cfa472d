// Package api has the description of the HTTP API. The code is in internal/api and below.
package api

import _ "embed"

// OpenAPI is the content of openapi.yaml.
//
//go:embed openapi.yaml
var OpenAPI []byte
