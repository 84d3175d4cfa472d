package command

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"unicode"

	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
)

// Client runs commands in the checker of this host. It opens a connection for each command. Its
// methods are safe for concurrent use.
type Client struct {
	// Names returns the names that are no secret, even as a command's arguments. It may be nil. Set it before the first use.
	Names func() []string

	noResult error
	http     http.Client
	// passed has the name and hook of each command that has passed in a limited checker.
	passed sync.Map
}

// NewClient returns a client of the checker that listens on the unix socket at path. Errors whose cause
// is on this host, and which say nothing about a server, match noResult.
func NewClient(path string, noResult error) *Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}
	return &Client{noResult: noResult, http: http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}}
}

// Run runs the named command from the administrator's configuration, and kills it when ctx is
// done; the error then matches that of ctx. args follow the configured arguments. The
// command finds the server in its environment, in IPVS_HA_ADDRESS and IPVS_HA_PORT. Run returns the
// percentage of its weight that the server gets, 1 to 100. An error is a failure of the server, unless
// it matches the error given to NewClient.
func (c *Client) Run(ctx context.Context, name string, args []string, server netip.AddrPort) (uint8, error) {
	end, err := c.run(ctx, request{Run: name, Args: args, Server: server}, maxQuote)
	if err != nil {
		return 0, err
	}
	share, err := end.share()
	return share, c.mark(err)
}

// Weigh is like Run for a command that may also report an absolute weight. That is 0 if it has reported none.
func (c *Client) Weigh(ctx context.Context, name string, args []string, server netip.AddrPort) (share uint8, weight int32, err error) {
	end, err := c.run(ctx, request{Run: name, Args: args, Server: server}, maxQuote)
	if err != nil {
		return 0, 0, err
	}

	share, weight, err = end.weight()
	return share, weight, c.mark(err)
}

// Tell runs the command with that name like Run, with the variables in env, each IPVS_HA_NAME=VALUE.
// The output only matters in the error of a command that fails.
func (c *Client) Tell(ctx context.Context, name string, args, env []string) error {
	_, err := c.run(ctx, request{Run: name, Args: args, Env: env}, maxHookQuote)
	return err
}

// Ask is like Tell, and also returns the exit status. That is 0 with an error if the command did not exit by itself.
func (c *Client) Ask(ctx context.Context, name string, env []string) (status int, err error) {
	end, err := c.run(ctx, request{Run: name, Env: env}, maxQuote)
	return end.Status, err
}

// mark makes errors whose cause is on this host match noResult.
func (c *Client) mark(err error) error {
	var host hostError
	if errors.As(err, &host) {
		host.is = c.noResult
		return host
	}
	return err
}

// run returns how the command ended. Unless it has passed, the error quotes at most that many bytes of its output.
func (c *Client) run(ctx context.Context, q request, most int) (outcome, error) {
	q.Progress = true
	if c.Names != nil {
		q.Names = c.Names()
	}
	response, err := c.post(ctx, "run", q)
	if err != nil {
		return outcome{}, c.mark(notStarted(ctx, err))
	}
	defer response.Body.Close()
	end, err := readOutcome(ctx, q, response)
	err = c.mark(cmp.Or(err, end.failure(most)))
	key := [2]string{q.Run, q.value("IPVS_HA_STATE")} // one script may need rights for only one of its hooks
	interrupted := end.Running && !errors.Is(err, context.DeadlineExceeded)
	switch _, passed := c.passed.Load(key); {
	case response.Header.Get(limitedHeader) == "", interrupted:
	case err == nil:
		c.passed.Store(key, true)
	case lackedRights(q, end, err, passed):
		err = limitedError{err}
	}
	return end, err
}

// readOutcome returns the last outcome in the response to q, and an error unless the command has ended by itself.
func readOutcome(ctx context.Context, q request, response *http.Response) (end outcome, err error) {
	body, command := io.LimitReader(response.Body, maxResponse), withheld.Command(q.Run)
	switch response.StatusCode {
	case http.StatusOK:
	case http.StatusNotFound:
		return end, hostErrorf("%s", noCommand(q.Run))
	default:
		text, _ := io.ReadAll(body)
		return end, hostErrorf("%s", strings.ReplaceAll(printable(text), command[0], withheld.Program(command[0])))
	}
	end.Running = true
	for outcomes := json.NewDecoder(body); end.Running && err == nil; {
		var next outcome
		if err = outcomes.Decode(&next); err == nil {
			end = next
		}
	}
	switch end = end.without(q.secrets(command)); {
	case err == nil:
		return end, nil
	case ctx.Err() != nil:
		return end, killedError{fmt.Errorf("the command was killed: %w", ctx.Err()), firstLine(strings.TrimSpace(end.Output))}
	}
	return end, hostErrorf("the checker killed the command: it stopped, or %v have passed", maxTime)
}

// notStarted returns why a request got no response.
func notStarted(ctx context.Context, err error) error {
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return hostErrorf("the checker did not start the command in time; it runs at most %d at once", MaxRunning)
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, syscall.ENOENT), errors.Is(err, syscall.ECONNREFUSED):
		return hostErrorf("the checker is not running; start it here: systemctl enable --now ipvs-ha-checker")
	}
	return hostErrorf("request to the checker: %v", err)
}

// printable returns the first line of a text from the checker without control characters.
func printable(text []byte) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, firstLine(string(text[:min(len(text), 1024)])))
}
