package apiclient

import (
	"encoding/json"
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// readProblem returns the error in a response.
func readProblem(status int, body []byte) error {
	var p api.Problem
	if err := json.Unmarshal(body, &p); err != nil || p.Kind == "" {
		return api.NewProblem(api.Internal, fmt.Sprintf("the agent answered with status %d", status))
	}
	return &p
}
