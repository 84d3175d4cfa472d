package webhook

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/metrics"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/outbox"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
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
		return outbox.Result{Done: 1, Refused: true, Err: err}
	}
	return outbox.Result{Done: 1}
}

// post posts one event. The error says why it was not delivered, and pause is what the server has asked for.
func (s *poster) post(ctx context.Context, e api.Event) (_ metrics.Post, pause time.Duration, _ error) {
	target, err := s.to.Target()
	if err != nil {
		return metrics.Failed, 0, err
	}
	format, secrets := formatOf(s.to.Format, target), withheld.OfURL(target)
	body, err := json.Marshal(message(format, target, s.cluster, e))
	if err != nil {
		return metrics.Refused, 0, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, target.String(), bytes.NewReader(append(body, '\n')))
	if err != nil {
		return metrics.Failed, 0, withoutURL(err, secrets)
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("User-Agent", "ipvs-ha")
	response, err := s.client.Do(request)
	if err != nil {
		return metrics.Failed, 0, withoutURL(err, secrets)
	}
	defer response.Body.Close()
	answer, _ := io.ReadAll(io.LimitReader(response.Body, 64<<10)) // also allows the connection to be reused
	result, err := judge(response.StatusCode, format, reasonIn(answer, secrets))
	return result, retryAfter(response.Header), err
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

// withoutURL removes the URL from an error of net/http, which also quotes an answer or a Location that it cannot read.
func withoutURL(err error, secrets []string) error {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err
	}
	if text := withheld.Quotes(err.Error(), secrets); text != err.Error() {
		return errors.New(text)
	}
	return err
}
