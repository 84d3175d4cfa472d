package command

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
)

// A Will is a hook that the checker runs if the process of its client dies.
type Will struct {
	// Names, Args and Env are as for Client.Tell. The commands run in order, each for at most Timeout.
	Names   []string      `json:"names"`
	Args    []string      `json:"args,omitempty"`
	Env     []string      `json:"env"`
	Timeout time.Duration `json:"timeout"`
}

// Deposit leaves w with the checker, and revokes it when ctx ends. It returns earlier if the checker does not keep it.
//
// The request lacks its last byte, which is the revocation. So the kernel tells of a death, by closing the connection.
func (c *Client) Deposit(ctx context.Context, w Will) {
	conn, err := c.http.Transport.(*http.Transport).DialContext(ctx, "", "")
	if err != nil {
		return
	}
	defer conn.Close()
	body, _ := json.Marshal(w) // only strings and a number
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Now()) })()
	_ = conn.SetWriteDeadline(time.Now().Add(headerTimeout))
	if _, err := fmt.Fprintf(conn, "POST /will HTTP/1.0\r\nContent-Length: %d\r\n\r\n%s", len(body)+1, body); err != nil {
		return
	}
	_, _ = conn.Read(make([]byte, 1))
	_ = conn.SetWriteDeadline(time.Now().Add(headerTimeout))
	_, _ = io.WriteString(conn, "\n")
}

// keepWill serves Client.Deposit until running ends.
func (c *Checker) keepWill(running context.Context, w http.ResponseWriter, r *http.Request) {
	control := http.NewResponseController(w)
	defer context.AfterFunc(running, func() { _ = control.SetReadDeadline(time.Now()) })()
	body, err := io.ReadAll(io.LimitReader(r.Body, MaxRunning*maxRequest))
	var will Will
	if err == nil || running.Err() != nil || json.Unmarshal(body, &will) != nil {
		return
	}
	c.holds.Add(1)
	defer c.release()
	q := request{Env: will.Env}
	slots, leave := c.telling.enter(q.group())
	defer leave()
	slots <- struct{}{}
	defer func() { <-slots }()
	runtime.LockOSThread() // the kernel kills the command when the thread that started it ends
	defer runtime.UnlockOSThread()
	for _, name := range will.Names {
		command, found := c.definition().Commands[name]
		if !found {
			c.log.Error("the agent was killed, and its hook cannot run: " + noCommand(name))
			continue
		}
		ctx, cancel := WithTimeout(running, min(will.Timeout, maxTime))
		p, err := start(slices.Concat(command, will.Args), q.environment())
		worked := err == nil && p.wait(ctx, c.detach).failure(maxHookQuote) == nil
		cancel()
		c.log.Warn("ran a hook because the agent was killed", "program", withheld.Program(command[0]), "succeeded", worked)
	}
}
