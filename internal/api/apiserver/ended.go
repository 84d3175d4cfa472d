package apiserver

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// identityInterval is the time after which a running request checks that its caller still has access.
const identityInterval = 500 * time.Millisecond

// stillIdentified returns an error if the caller of r has lost its access, as when its token was revoked or has expired.
func stillIdentified(r *http.Request) error { return r.Context().Value(identityKey{}).(func() error)() }

// whileIdentified calls handle, and ends its context when the caller of r loses its access.
func whileIdentified(r *http.Request, handle func(*http.Request) error) error {
	ctx, cancel := context.WithCancel(r.Context())
	lost := make(chan error, 1)
	go func() {
		defer cancel()
		lost <- awaitLoss(ctx, r)
	}()

	err := handle(r.WithContext(ctx))
	cancel()

	switch cause := <-lost; {
	case err == nil || cause == nil:
		return err
	case r.Method == http.MethodGet || api.KindOf(err) == api.Unauthenticated:
		return cause
	default:
		return api.NewProblem(api.Unknown, "the request was stopped, and may have taken effect: "+cause.Error())
	}
}

// awaitLoss returns why the caller of r has lost its access, or nil when ctx ends.
func awaitLoss(ctx context.Context, r *http.Request) error {
	look := time.NewTicker(identityInterval)
	defer look.Stop()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-look.C:
			if err := stillIdentified(r); err != nil {
				return err
			}
		}
	}
}

// identifiedBody is the body of a request. It fails at its end if the caller has lost its access since the header, so
// that a request cannot be begun early and completed late.
type identifiedBody struct {
	io.ReadCloser
	request *http.Request
}

// Read implements io.Reader.
func (b identifiedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if errors.Is(err, io.EOF) {
		if lost := stillIdentified(b.request); lost != nil {
			return 0, lost
		}
	}
	return n, err
}
