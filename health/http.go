package health

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// maxBody is the number of body bytes that are matched against patterns.
	maxBody = 64 << 10
	// maxDigest is the size in bytes of the largest body for which a digest is computed.
	maxDigest = 16 << 20
)

// userAgent names the prober in the servers' logs.
const userAgent = "ipvs-ha"

// askHTTP reads the response directly from the connection: http.Client costs twice as much, and would
// follow redirects, decompress and use proxies.
func askHTTP(c *ipvs.HTTPCheck, client *tlsClient) question {
	status := c.Status
	if len(status) == 0 {
		status = []ipvs.StatusRange{{Low: 200, High: 299}}
	}
	body, notBody, method := patternOf(c.Body), patternOf(c.NotBody), cmp.Or(c.Method, http.MethodGet)
	headers := headersOf(c)
	return func(ctx context.Context, a *attempt) error {
		host := cmp.Or(c.Host, a.target.Address.String())
		conn, err := a.dialHTTP(ctx, client, host)
		if err != nil {
			return err
		}
		defer conn.Close()
		if c.MD5 != "" {
			conn.left = maxDigest + maxAnswer
		}
		request := fmt.Appendf(nil, "%s %s HTTP/1.1\r\nHost: %s\r\n%s\r\n", method, cmp.Or(c.Path, "/"), host, headers)
		if _, err := conn.stream.Write(request); err != nil {
			return err
		}
		a.note("sent %s %s", method, cmp.Or(c.Path, "/"))
		answer, err := readResponse(conn.stream, method)
		if err != nil {
			return conn.cause(err)
		}
		a.note("answer %s", quote(answer.Proto+" "+answer.Status))
		if !accepts(status, answer.StatusCode) {
			return fmt.Errorf("status %d, want %s", answer.StatusCode, rangesText(status))
		}
		if c.MD5 != "" {
			return checkDigest(answer.Body, c.MD5)
		}
		text, err := io.ReadAll(io.LimitReader(answer.Body, maxBody))
		switch {
		case err != nil:
			return err
		case body != nil && !body.Match(text):
			return fmt.Errorf("the body does not match: %s", quote(text))
		case notBody != nil && notBody.Match(text):
			return fmt.Errorf("the body contains %s", quote(notBody.Find(text)))
		}
		return nil
	}
}

// httpConn is a connection with or without TLS.
type httpConn struct {
	*conn
	stream io.ReadWriter
}

func (a *attempt) dialHTTP(ctx context.Context, client *tlsClient, host string) (*httpConn, error) {
	if client == nil {
		c, err := a.dialTCP(ctx)
		return &httpConn{c, c}, err
	}
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	c, err := a.dialTLS(ctx, client, strings.Trim(host, "[]"), "http/1.1")
	if err != nil {
		return nil, err
	}
	return &httpConn{c.NetConn().(*conn), c}, nil
}

// headersOf returns the lines of all headers except Host.
func headersOf(c *ipvs.HTTPCheck) string {
	header := http.Header{"User-Agent": {userAgent}, "Accept": {"*/*"}, "Connection": {"close"}}
	for name, value := range c.Headers {
		header.Set(name, value)
	}
	header.Del("Host")
	var lines bytes.Buffer
	_ = header.Write(&lines) // writes to a bytes.Buffer never fail
	return lines.String()
}

// readResponse returns the first response that is not informational.
func readResponse(r io.Reader, method string) (*http.Response, error) {
	const maxInformational = 5
	reader, request := bufio.NewReader(r), &http.Request{Method: method}
	for range maxInformational {
		response, err := http.ReadResponse(reader, request)
		if err != nil || response.StatusCode >= 200 || response.StatusCode == http.StatusSwitchingProtocols {
			return response, err
		}
	}
	return nil, fmt.Errorf("more than %d informational answers", maxInformational-1)
}

func accepts(ranges []ipvs.StatusRange, status int) bool {
	for _, r := range ranges {
		if r.Low <= status && status <= r.High {
			return true
		}
	}
	return false
}

func rangesText(ranges []ipvs.StatusRange) string {
	texts := make([]string, len(ranges))
	for i, r := range ranges {
		texts[i] = r.String()
	}
	return strings.Join(texts, " or ")
}

func checkDigest(body io.Reader, want string) error {
	digest := md5.New()
	n, err := io.Copy(digest, io.LimitReader(body, maxDigest+1))
	if err != nil {
		return err
	}
	if n > maxDigest {
		return fmt.Errorf("the body is larger than %d MiB, the limit for a digest", maxDigest>>20)
	}
	if have := hex.EncodeToString(digest.Sum(nil)); !strings.EqualFold(have, want) {
		return fmt.Errorf("the MD5 digest of the body is %s", have)
	}
	return nil
}
