package webhook

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/outbox"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/metrics"
)

const (
	postTimeout   = 10 * time.Second
	maxRetryAfter = time.Hour
	maxRedirects  = 10
)

// A poster posts events to one URL.
type poster struct {
	to       configs.Receiver
	cluster  string
	client   http.Client
	recorder *metrics.Recorder
}

// Due implements outbox.Carrier: no event waits for others.
func (*poster) Due([]api.Event) time.Time { return time.Time{} }

// Send implements outbox.Carrier. It posts the first event.
func (s *poster) Send(ctx context.Context, waiting []api.Event, _ int) outbox.Result {
	result, pause, err := s.post(ctx, waiting[0])
	s.recorder.Post(result)
	switch result {
	case metrics.Failed:
		return outbox.Result{Err: err, Pause: pause}
	case metrics.Refused:
		return outbox.Result{Done: 1, Refused: true, Err: fmt.Errorf("%w; check the format in notify", err)}
	}
	return outbox.Result{Done: 1}
}

// post posts one event. The error says why it was not delivered, and pause is what the server has asked for.
func (s *poster) post(ctx context.Context, e api.Event) (_ metrics.Post, pause time.Duration, _ error) {
	target, err := s.to.Target()
	if err != nil {
		return metrics.Failed, 0, err
	}
	body, err := json.Marshal(message(s.to.Format, target, s.cluster, e))
	if err != nil {
		return metrics.Refused, 0, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, target.String(), bytes.NewReader(append(body, '\n')))
	if err != nil {
		return metrics.Failed, 0, withoutURL(err)
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("User-Agent", "ipvs-ha")
	response, err := s.client.Do(request)
	if err != nil {
		return metrics.Failed, 0, withoutURL(err)
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, io.LimitReader(response.Body, 64<<10)) // allows the connection to be reused
	result, err := judge(response.StatusCode)
	return result, retryAfter(response.Header), err
}

// judge gives up an event only if the server objects to its content, so that it cannot block the later ones. Any
// other refusal would hit them too.
func judge(code int) (metrics.Post, error) {
	if code/100 == 2 {
		return metrics.Delivered, nil
	}
	err := fmt.Errorf("the server responded with %d %s", code, http.StatusText(code))
	switch code {
	case http.StatusBadRequest, http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity:
		return metrics.Refused, err
	}
	switch {
	case code/100 == 3:
		err = fmt.Errorf("%w; put the final URL into notify", err)
	case code == http.StatusNotFound, code == http.StatusMethodNotAllowed:
		err = fmt.Errorf("%w; check the URL's path, which for Alertmanager ends with %s", err, alertsPath)
	}
	return metrics.Failed, err
}

// checkRedirect follows only redirects that keep the event and its encryption. net/http turns the others into a GET.
func checkRedirect(next *http.Request, via []*http.Request) error {
	if next.Method != http.MethodPost || len(via) >= maxRedirects || via[0].URL.Scheme == "https" && next.URL.Scheme != "https" {
		return http.ErrUseLastResponse
	}
	next.Header.Del("Referer") // the secret URL
	return nil
}

// retryAfter returns the delay that a server asks for. A date is compared with the server's own clock.
func retryAfter(h http.Header) time.Duration {
	text := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		return min(time.Duration(seconds)*time.Second, maxRetryAfter)
	}
	at, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	now, err := http.ParseTime(h.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	return min(at.Sub(now), maxRetryAfter)
}

// withoutURL removes the URL from an error of net/http.
func withoutURL(err error) error {
	var failed *url.Error
	if errors.As(err, &failed) {
		return failed.Err
	}
	return err
}
