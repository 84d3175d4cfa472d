package command

import (
	"context"
	"net/http"
	"time"
)

// maxHold limits how long a stopping checker waits for an agent: time for two commands.
const maxHold = 2 * maxTime

// Hold keeps the checker from stopping until ctx ends; see Checker.Linger. It returns early if no checker runs.
// The commands that follow report that.
func (c *Client) Hold(ctx context.Context) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://checker/hold", nil)
	if err != nil {
		return
	}
	if response, err := c.http.Do(r); err == nil {
		response.Body.Close()
	}
}

// hold counts a client until it closes the connection.
func (c *Checker) hold(_ http.ResponseWriter, r *http.Request) {
	c.holds.Add(1)
	<-r.Context().Done()
	c.release()
}

func (c *Checker) release() {
	c.holds.Add(-1)
	c.released.Tell()
}

// linger waits for a stopping agent to call Hold, and then for its end.
func (c *Checker) linger() {
	first, last := time.After(c.definition().Linger), time.After(maxHold)
	for {
		released := c.released.Next()
		if first == nil && c.holds.Load() == 0 {
			return
		}
		select {
		case <-first:
			first = nil
		case <-released:
			first = nil
		case <-last:
			return
		}
	}
}
