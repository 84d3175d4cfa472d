package command

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"syscall"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
)

// A Definition is what the administrator's configuration says about a Checker.
type Definition struct {
	Commands map[string][]string // as for NewChecker
	Linger   time.Duration       // see Checker.Linger
}

// reloadRequest asks a Checker to read its own configuration again. It cannot define a command.
type reloadRequest struct {
	Digest  string   `json:"digest"`             // of the commands that the client has found in that file
	KeepAll bool     `json:"keep_all,omitempty"` // the former commands stay too
	Keep    []string `json:"keep,omitempty"`     // these former commands stay
}

func digest(commands map[string][]string) string {
	sum := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(commands)) {
		fmt.Fprintf(sum, "%q %q\n", name, commands[name])
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// definition returns what is in force.
func (c *Checker) definition() Definition {
	if d := c.reloaded.Load(); d != nil {
		return *d
	}
	return Definition{c.commands, c.Linger}
}

// reload replaces the commands. Those that are running go on.
func (c *Checker) reload(w http.ResponseWriter, r *http.Request) {
	var q reloadRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequest)).Decode(&q); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	c.reloading.Lock()
	defer c.reloading.Unlock()
	next, err := c.Load()
	if err == nil && digest(next.Commands) != q.Digest {
		err = errors.New("its configuration has other commands than that of the agent; give both the same --config")
	}
	if err != nil {
		c.log.Error("the commands were not reloaded", "error", withheld.Mistake(err))
		http.Error(w, withheld.Mistake(err), http.StatusConflict)
		return
	}
	former, commands := c.definition(), map[string][]string{}
	for _, name := range q.Keep {
		if command, found := former.Commands[name]; found {
			commands[name] = command
		}
	}
	maps.Copy(commands, next.Commands)
	if q.KeepAll { // the agent may still refuse the file, so no command changes its meaning yet
		maps.Copy(commands, former.Commands)
		next.Linger = former.Linger
	}
	c.use(Definition{commands, next.Linger})
	if !maps.EqualFunc(commands, former.Commands, slices.Equal) {
		c.log.Info("reloaded", "commands", withheld.Programs(commands))
	}
}

// Extend makes the checker read its configuration again, and add the commands that are new there. It fails unless
// the checker finds exactly the given commands. A checker that is not running is no error: it reads the file when
// it starts.
func (c *Client) Extend(ctx context.Context, commands map[string][]string) error {
	return c.reload(ctx, reloadRequest{Digest: digest(commands), KeepAll: true})
}

// Replace is like Extend, and also changes and removes commands. Of those that the configuration no longer has, only
// the names in keep stay.
func (c *Client) Replace(ctx context.Context, commands map[string][]string, keep []string) error {
	return c.reload(ctx, reloadRequest{Digest: digest(commands), Keep: keep})
}

func (c *Client) post(ctx context.Context, path string, q any) (*http.Response, error) {
	body, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://checker/"+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	return c.http.Do(r)
}

func (c *Client) reload(ctx context.Context, q reloadRequest) error {
	response, err := c.post(ctx, "reload", q)
	if errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ECONNREFUSED) {
		return nil
	} else if err != nil {
		return fmt.Errorf("request to the checker: %w", err)
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return nil
	}
	text, _ := io.ReadAll(io.LimitReader(response.Body, maxOutput)) // the status says that it has failed
	return fmt.Errorf("the checker cannot reload: %s", printable(text))
}
