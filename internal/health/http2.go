package health

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"time"
)

// goAway is the HTTP/2 frame GOAWAY with the code NO_ERROR.
const goAway = "\x00\x00\x08\x07\x00\x00\x00\x00\x00" + "\x00\x00\x00\x00\x00\x00\x00\x00"

// preface is what a client must send first in HTTP/2: a fixed text, and the frame SETTINGS.
const preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + "\x00\x00\x00\x04\x00\x00\x00\x00\x00"

// speaksHTTP2 reports whether the server has chosen HTTP/2 in the TLS handshake.
func (a *attempt) speaksHTTP2() bool {
	return a.tls != nil && a.tls.ConnectionState().NegotiatedProtocol == "h2"
}

// overHTTP2 sends a request on the attempt's connection, and returns what judge says about the response.
func (a *attempt) overHTTP2(request *http.Request, judge func(*http.Response) error) error {
	lent := &lentConn{Conn: a.stream()}
	defer lent.takeBack()
	transport := &http.Transport{
		DialContext:        func(context.Context, string, string) (net.Conn, error) { return lent, nil },
		DisableCompression: true, MaxResponseHeaderBytes: maxBody, Protocols: new(http.Protocols),
	}
	transport.Protocols.SetUnencryptedHTTP2(true) // the stream has TLS already, if any
	client, err := transport.NewClientConn(request.Context(), "http", a.to.String())
	if err != nil {
		return err
	}
	defer client.Close()
	if a.tls != nil {
		request.URL.Scheme = "https"
	}
	answer, err := client.RoundTrip(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	a.goodbye = func() { _, _ = io.WriteString(lent.Conn, goAway) }
	a.note("answer %s", quote(answer.Proto+" "+answer.Status))
	return judge(answer)
}

// lentConn lets the goroutines of net/http use a connection until takeBack, but not close it.
type lentConn struct {
	net.Conn
	inUse sync.RWMutex
	taken bool
}

func (c *lentConn) Read(b []byte) (int, error)  { return c.use(c.Conn.Read, b) }
func (c *lentConn) Write(b []byte) (int, error) { return c.use(c.Conn.Write, b) }
func (c *lentConn) Close() error                { return nil }

func (c *lentConn) use(call func([]byte) (int, error), b []byte) (int, error) {
	c.inUse.RLock()
	defer c.inUse.RUnlock()
	if c.taken {
		return 0, net.ErrClosed
	}
	return call(b)
}

func (c *lentConn) takeBack() {
	_ = c.SetReadDeadline(time.Unix(1, 0))
	c.inUse.Lock()
	defer c.inUse.Unlock()
	c.taken = true
}
