package apiclient

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// maxMessage bounds the size of a stream message, in bytes.
const maxMessage = 4 << 20

// FollowEvents calls each for every event after query.Since, and then for new events as they happen, until ctx
// ends, each returns an error or the connection breaks. It advances query.Since past each event, so a caller that
// calls it again with the same query misses none.
func (c *Client) FollowEvents(ctx context.Context, query *api.EventQuery, each func(api.Event) error) error {
	parameters := url.Values{"only": {"event"}}
	if query.Node != "" {
		parameters.Set("node", query.Node)
	}
	if len(query.Since) > 0 {
		parameters.Set("since", query.Since.String())
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "/v1/stream?"+parameters.Encode(), nil)
	if err != nil {
		return err
	}
	response, err := c.RoundTrip(r)
	if err != nil {
		return c.noAnswer(err, false)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		body, _ := io.ReadAll(io.LimitReader(response.Body, api.MaxRequest))
		return readProblem(response.StatusCode, body)
	}
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(nil, maxMessage)
	var position api.Position // just past the event in the next data field
	for lines.Scan() {
		if id, ok := strings.CutPrefix(lines.Text(), "id: "); ok {
			if position, err = api.ParsePosition(id); err != nil {
				return fmt.Errorf("decode an event id: %w", err)
			}
		}
		data, ok := strings.CutPrefix(lines.Text(), "data: ")
		if !ok {
			continue
		}
		var e api.Event
		if err := json.Unmarshal([]byte(data), &e); err != nil {
			return fmt.Errorf("decode an event: %w", err)
		}
		query.Since = position
		if err := each(e); err != nil {
			return err
		}
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("the connection to the agent at %s broke: %w", c.address, err)
	}
	return errors.New("the agent ended the connection")
}
