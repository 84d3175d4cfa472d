package command

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"

	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
)

// Unrunnable asks the checker which of the named commands could not start there, and returns the reasons by name. An
// error means that no checker answers.
func (c *Client) Unrunnable(ctx context.Context, names []string) (reasons map[string]string, err error) {
	response, err := c.post(ctx, "unrunnable", names)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		err = json.NewDecoder(io.LimitReader(response.Body, MaxRunning*maxRequest)).Decode(&reasons)
	}
	return reasons, err
}

// unrunnable serves Client.Unrunnable. Only the checker can tell, because its user and its sandbox are not the agent's.
func (c *Checker) unrunnable(w http.ResponseWriter, r *http.Request) {
	var names []string
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, MaxRunning*maxRequest)).Decode(&names); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	reasons := map[string]string{}
	for _, name := range names {
		command, found := c.definition().Commands[name]
		if !found {
			reasons[name] = noCommand(name)
		} else if _, err := exec.LookPath(command[0]); err != nil {
			reasons[name] = fmt.Sprintf("the checker finds no program %q that it may run", withheld.Program(command[0]))
		}
	}
	_ = json.NewEncoder(w).Encode(reasons) // the client has gone
}
