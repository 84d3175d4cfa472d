// Package stream adds to the stream of an older agent what each group's clients get, because the page only shows that.
package stream

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
)

// maxMessage limits one message of the agent's stream.
const maxMessage = 64 << 20

// A Completer passes requests on to Agent, and completes each status in the answer to /v1/stream.
type Completer struct{ Agent http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (c Completer) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := c.Agent.RoundTrip(r)
	if err == nil && r.URL.Path == "/v1/stream" && answer.StatusCode == http.StatusOK {
		s := &completedStream{Closer: answer.Body, messages: bufio.NewScanner(answer.Body)}
		s.messages.Buffer(nil, maxMessage)
		s.messages.Split(scanMessages)
		answer.Body = s
	}
	return answer, err
}

// scanMessages splits server-sent events, each of which ends with an empty line.
func scanMessages(data []byte, _ bool) (int, []byte, error) {
	if end := bytes.Index(data, []byte("\n\n")); end >= 0 {
		return end + 2, data[:end+2], nil
	}
	return 0, nil, nil
}

// A completedStream passes on the agent's messages, except for a status that lacks the groups' states.
type completedStream struct {
	io.Closer
	messages *bufio.Scanner
	unread   bytes.Buffer

	// status is the last one of an older agent, and fields has it as that agent has sent it.
	status   api.Status
	fields   map[string]any
	services []api.ServiceState
	// sent is the last completed status.
	sent []byte
}

func (s *completedStream) Read(p []byte) (int, error) {
	for s.unread.Len() == 0 {
		if !s.messages.Scan() {
			if err := s.messages.Err(); err != nil {
				return 0, err
			}
			return 0, io.EOF
		}
		s.take(s.messages.Bytes())
	}
	return s.unread.Read(p)
}

func (s *completedStream) take(message []byte) {
	if data, found := bytes.CutPrefix(message, []byte("event: status\ndata: ")); found {
		s.status, s.fields = api.Status{}, nil
		if json.Unmarshal(data, &s.status) == nil && s.status.Default == nil && json.Unmarshal(data, &s.fields) == nil {
			s.send()
			return
		}
	}
	s.unread.Write(message)
	var report api.ServicesReport
	if data, found := bytes.CutPrefix(message, []byte("event: services\ndata: ")); found && json.Unmarshal(data, &report) == nil {
		s.services = report.Services
		s.send()
	}
}

// send passes on the completed status if it has changed. Fields that the agent lacks stay away, because the page tells
// them from empty ones.
func (s *completedStream) send() {
	if s.fields == nil {
		return
	}
	complete := clients.Complete(s.status, s.services)
	s.fields["default_group"], s.fields["faults"] = complete.Default, complete.Faults
	if len(complete.Groups) > 0 {
		s.fields["groups"] = complete.Groups
	}
	if data, err := json.Marshal(s.fields); err == nil && !bytes.Equal(data, s.sent) {
		s.sent = data
		s.unread.Write(slices.Concat([]byte("event: status\ndata: "), data, []byte("\n\n")))
	}
}
