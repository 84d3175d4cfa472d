package e2e_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

const (
	// nginxServer needs about five seconds for a file of downloadSize.
	downloadSize = 1000 << 10
	// requestLimit leaves a download time for several retransmissions.
	requestLimit = 15 * time.Second
)

// A requestCount says how the requests for one path have ended.
type requestCount struct {
	sent   int
	failed []error
}

func (c requestCount) String() string { return fmt.Sprintf("%d of %d", len(c.failed), c.sent) }

// requestsDuring asks the VIP for 20 empty pages and two downloads a second, while do runs.
func (l *lab) requestsDuring(do func()) (pages, downloads requestCount) {
	ctx, stop := context.WithCancel(l.t.Context())
	var clients sync.WaitGroup
	clients.Go(func() { pages = l.keepRequesting(ctx, 50*time.Millisecond, "/", 0) })
	clients.Go(func() { downloads = l.keepRequesting(ctx, 500*time.Millisecond, "/file", downloadSize) })
	l.t.Cleanup(clients.Wait)
	do()
	stop()
	clients.Wait()
	return pages, downloads
}

// keepRequesting begins a request at every interval, whether or not the last one has ended.
func (l *lab) keepRequesting(ctx context.Context, every time.Duration, path string, size int64) (count requestCount) {
	var mu sync.Mutex
	var open sync.WaitGroup
	for tick := time.Tick(every); ctx.Err() == nil; <-tick {
		count.sent++
		open.Go(func() {
			began := time.Now()
			if err := l.getOnce(path, size); err != nil {
				mu.Lock()
				defer mu.Unlock()
				count.failed = append(count.failed, fmt.Errorf("GET %s at %s: %w", path, began.Format(time.StampMilli), err))
			}
		})
	}
	open.Wait()
	return count
}

// getOnce has a connection of its own, because an http.Client repeats some failed requests.
func (l *lab) getOnce(path string, size int64) error {
	deadline := time.Now().Add(requestLimit)
	conn, err := netlab.Dial(l.client, net.Dialer{Deadline: deadline}, pairVIP+":80")
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(deadline)
	if _, err := fmt.Fprintf(conn, "GET %s HTTP/1.0\r\n\r\n", path); err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	got, err := io.Copy(io.Discard, response.Body)
	complete := err == nil && response.StatusCode == http.StatusOK && got == size
	return unless(complete, "%s, %d of %d bytes: %v", response.Status, got, size, err)
}
