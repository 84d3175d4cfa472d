package health

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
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
	judge, method, path := judgeOf(c), cmp.Or(c.Method, http.MethodGet), cmp.Or(c.Path, "/")
	header := headerOf(c)
	name := cmp.Or(c.Host, header.Get("Host"))
	header.Del("Host")
	var lines strings.Builder
	_ = header.Write(&lines) // writes to a strings.Builder never fail
	return func(ctx context.Context, a *attempt) error {
		host := cmp.Or(name, hostOf(a.target.Address))
		if err := a.dialTLS(ctx, client, host, "http/1.1"); err != nil {
			return err
		}
		if c.MD5 != "" {
			a.conn.left = maxDigest + maxAnswer
		}
		if a.speaksHTTP2() {
			request, err := http.NewRequestWithContext(ctx, method, "https://"+host+path, nil)
			if err != nil {
				return err
			}
			request.Header = header.Clone()
			request.Header.Del("Connection")
			a.conn.left += maxHangUpBytes // net/http reads ahead
			return a.overHTTP2(request, func(r *http.Response) error { return judge(r.StatusCode, r.Body) })
		}
		// If the write fails, the server may still have answered without waiting for it.
		_, unsent := fmt.Fprintf(a.stream(), "%s %s HTTP/1.1\r\nHost: %s\r\n%s\r\n", method, path, host, lines.String())
		if unsent == nil {
			a.note("sent %s %s", method, path)
		}
		answer, err := readResponse(a.stream(), method)
		if err != nil {
			return cmp.Or(unsent, err)
		}
		a.note("answer %s", quote(answer.line))
		a.goodbye = func() { _, _ = io.Copy(io.Discard, answer.body) }
		return judge(answer.status, answer.body)
	}
}

// judgeOf returns a function that applies all conditions of a check to a response.
func judgeOf(c *ipvs.HTTPCheck) func(status int, body io.Reader) error {
	ranges := c.Status
	if len(ranges) == 0 {
		ranges = []ipvs.StatusRange{{Low: 200, High: 299}}
	}
	wanted, unwanted := patternOf(c.Body), patternOf(c.NotBody)
	return func(status int, body io.Reader) error {
		if !accepts(ranges, status) {
			return fmt.Errorf("status %d, want %s", status, rangesText(ranges))
		}
		if wanted == nil && unwanted == nil && c.MD5 == "" {
			return nil
		}
		if unwanted == nil && c.MD5 == "" && !wanted.needsEnd {
			return awaitMatch(body, wanted)
		}
		text, err := io.ReadAll(io.LimitReader(body, maxBody))
		if err != nil {
			return err
		}
		if wanted != nil && !wanted.matches(text) {
			return wanted.mismatch("body", text)
		}
		if unwanted != nil {
			if match, found := unwanted.forbids(text); found {
				return fmt.Errorf("the body contains %s", quote(match))
			}
		}
		if c.MD5 == "" {
			return nil
		}
		return checkDigest(io.MultiReader(bytes.NewReader(text), body), c.MD5)
	}
}

// awaitMatch reads a body until it matches. The rest may be missing, or never end.
func awaitMatch(body io.Reader, wanted *pattern) error {
	const maxTries = 16 // before the end; each one searches all that has arrived
	body = io.LimitReader(body, maxBody)
	var text []byte
	for tries := 0; ; tries++ {
		text = slices.Grow(text, max(512, len(text)))
		n, err := body.Read(text[len(text):cap(text)])
		text = text[:len(text)+n]
		switch {
		case (tries < maxTries || err != nil) && wanted.matches(text):
			return nil
		case err == io.EOF:
			return wanted.mismatch("body", text)
		case err != nil:
			return err
		}
	}
}

func headerOf(c *ipvs.HTTPCheck) http.Header {
	header := http.Header{"User-Agent": {userAgent}, "Accept": {"*/*"}, "Connection": {"close"}}
	if c.Method == http.MethodPost || c.Method == http.MethodPut || c.Method == http.MethodPatch {
		header.Set("Content-Length", "0") // some servers answer 411 without it
	}
	for name, value := range c.Headers {
		header.Set(name, value)
	}
	return header
}

func accepts(ranges []ipvs.StatusRange, status int) bool {
	return slices.ContainsFunc(ranges, func(r ipvs.StatusRange) bool { return r.Low <= status && status <= r.High })
}

func rangesText(ranges []ipvs.StatusRange) string {
	return shorten.Join(ranges, " or ", ipvs.StatusRange.String)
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
