package stream

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
)

type agent string

func (a agent) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(iotest.OneByteReader(strings.NewReader(string(a))))}, nil
}

func passed(t *testing.T, messages string) string {
	answer, err := Completer{agent(messages)}.RoundTrip(httptest.NewRequest(http.MethodGet, "/v1/stream?limit=200", nil))
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestCompleter(t *testing.T) {
	const (
		fields   = `"services":1,"vip_count":1,"faults":[],"serving":{"node":"d1"},"nodes":[{"name":"d1","role":"director","serving":{"node":"d1"}}]`
		others   = ": still here\n\nid: d1-1\nevent: event\ndata: {}\n\n"
		services = "event: services\ndata: " + `{"services":[{"service":"tcp://10.9.0.100:80","servers":1,"up":0}]}` + "\n\n"
	)
	current := "event: status\ndata: {" + fields + `,"default_group":{"clients":"served"}}` + "\n\n" + others + services
	if got := passed(t, current); got != current {
		t.Errorf("the stream of a current agent was changed:\n%s", got)
	}
	got := passed(t, "event: status\ndata: {"+fields+"}\n\n"+others+services+services)
	before, after, _ := strings.Cut(got, others+services)
	if !strings.Contains(before, `"clients":"served"`) || strings.Count(after, `"clients":"not served"`) != 1 || strings.Contains(got, `"judgement"`) {
		t.Errorf("the stream of an older agent:\n%s", got)
	}
}
