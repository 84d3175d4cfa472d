package peer

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"time"
)

const (
	maxRequestTime = 15 * time.Minute // for one request, whatever the caller asks for
	nextTimeout    = 2 * idleTimeout  // until the next request begins; the caller closes an idle connection earlier
	messageTimeout = 10 * time.Second // to receive or send the rest of a message that has begun
)

// ServeRequests answers the requests that arrive on a stream of type [StreamRequest], one
// at a time. It returns when the stream ends or fails.
//
// The context passed to answer ends when the caller stops waiting, or after 15 minutes at most. An
// answer may be up to [MaxAnswer] bytes. On error, the caller gets the [Code] and the first
// 8 KiB of the text.
func ServeRequests(ctx context.Context, conn net.Conn, answer func(context.Context, Request) ([]byte, error)) {
	for {
		var header requestHeader
		body, err := readRequest(conn, &header)
		if err != nil {
			return
		}
		timeout := min(max(time.Duration(header.Timeout)*time.Millisecond, 0), maxRequestTime)
		answerCtx, cancel := context.WithTimeout(ctx, timeout)
		body, err = answer(answerCtx, Request{Method: header.Method, Agent: header.Agent, By: header.By, Reason: header.Reason, Body: body})
		cancel()
		if err == nil && len(body) > MaxAnswer {
			err = fmt.Errorf("answer of %d bytes is too large: at most %d", len(body), MaxAnswer)
		}
		if err != nil {
			body = nil
		}
		conn.SetWriteDeadline(time.Now().Add(messageTimeout))
		if err := writeMessage(conn, answerTo(err), body, MaxAnswer); err != nil {
			return
		}
	}
}

// answerTo returns the header of the answer to a request that ended with err, which may be nil.
func answerTo(err error) answerHeader {
	if err == nil {
		return answerHeader{}
	}
	text := err.Error()
	return answerHeader{cmp.Or(Code(err), codeFailed), text[:min(len(text), maxHeader/8)]} // a byte may need six in JSON
}

// readRequest waits up to a minute for a request to begin, and then up to 10 seconds for the
// rest.
func readRequest(conn net.Conn, header *requestHeader) ([]byte, error) {
	conn.SetReadDeadline(time.Now().Add(nextTimeout))
	return readMessage(&begunReader{conn: conn}, header, MaxRequest)
}

// A begunReader shortens the connection's read deadline to messageTimeout when the first
// bytes arrive.
type begunReader struct {
	conn  net.Conn
	begun bool
}

func (r *begunReader) Read(p []byte) (int, error) {
	n, err := r.conn.Read(p)
	if n > 0 && !r.begun {
		r.begun = true
		r.conn.SetReadDeadline(time.Now().Add(messageTimeout))
	}
	return n, err
}
