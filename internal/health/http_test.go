package health

import (
	"crypto/md5"
	"encoding/hex"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// webServer returns the address of an HTTP server with a few pages.
func webServer(t *testing.T) netip.AddrPort {
	t.Helper()
	s := httptest.NewServer(pages())
	t.Cleanup(s.Close)
	return s.Listener.Addr().(*net.TCPAddr).AddrPort()
}

func pages() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/ok", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "all is well") })
	mux.HandleFunc("/moved", func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/ok", http.StatusFound) })
	mux.HandleFunc("/hints", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusEarlyHints) })
	mux.HandleFunc("/echo", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, strings.Join([]string{r.Method, r.Host, r.Header.Get("X-Test"), r.UserAgent(), r.URL.RawQuery}, " "))
	})
	return mux
}

func TestHTTP(t *testing.T) {
	web := webServer(t)
	sum := md5.Sum([]byte("all is well"))
	digest := hex.EncodeToString(sum[:])
	const head = "HTTP/1.1 200 OK\r\n\r\n"
	get := func(c ipvs.HTTPCheck) ipvs.Check { return ipvs.Check{HTTP: &c} }
	quick := func(c ipvs.HTTPCheck) ipvs.Check { return ipvs.Check{HTTP: &c, Timeout: short} }
	for _, c := range []probeCase{
		{"passes", get(ipvs.HTTPCheck{Path: "/ok"}), web, ""},
		{"wrong status", get(ipvs.HTTPCheck{Path: "/none"}), web, "status 404, want 200-299"},
		{"expected status", get(ipvs.HTTPCheck{Path: "/none", Status: []ipvs.StatusRange{{Low: 200, High: 200}, {Low: 400, High: 404}}}), web, ""},
		{"does not follow", get(ipvs.HTTPCheck{Path: "/moved"}), web, "status 302, want 200-299"},
		{"informational answer first", get(ipvs.HTTPCheck{Path: "/hints"}), web, ""},
		{"request", get(ipvs.HTTPCheck{
			Path: "/echo?a=%zz", Method: "PUT", Host: "www.example.org", Headers: map[string]string{"x-test": "yes"},
			Body: "^PUT www.example.org yes ipvs-ha a=%zz$",
		}), web, ""},
		{"body", get(ipvs.HTTPCheck{Path: "/ok", Body: "bad"}), web, `the body does not match: "all is well"`},
		{"unwanted body", get(ipvs.HTTPCheck{Path: "/ok", NotBody: "w.*l"}), web, `the body contains "well"`},
		{"digest", get(ipvs.HTTPCheck{Path: "/ok", MD5: strings.ToUpper(digest)}), web, ""},
		{"wrong digest", get(ipvs.HTTPCheck{Path: "/ok", MD5: strings.Repeat("0", 32)}), web, "the MD5 digest of the body is " + digest},
		{"digest and body", get(ipvs.HTTPCheck{Path: "/ok", MD5: digest, Body: "bad"}), web, `the body does not match: "all is well"`},
		{"digest and unwanted body", get(ipvs.HTTPCheck{Path: "/ok", MD5: digest, NotBody: "well"}), web, `the body contains "well"`},
		{"all conditions", get(ipvs.HTTPCheck{Path: "/ok", MD5: digest, Body: "well", NotBody: "bad"}), web, ""},
		{"unwanted body may be cut off", get(ipvs.HTTPCheck{Body: "ok", NotBody: "bad"}), serve(t, reply("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nok")), "the server closed the connection"},
		{"host among the headers", get(ipvs.HTTPCheck{Path: "/echo", Headers: map[string]string{"host": "a.example"}, Body: "^GET a.example "}), web, ""},
		{"HTTP/2", get(ipvs.HTTPCheck{TLS: &ipvs.TLSCheck{ALPN: []string{"h2"}}}), grpcServer(t, true), "status 418, want 200-299"},
		{"end of the body", get(ipvs.HTTPCheck{Body: "^ok$"}), serve(t, reply("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n1\r\n?\r\n0\r\n\r\n")), `the body does not match: "ok?"`},
		{"no last chunk", get(ipvs.HTTPCheck{NotBody: "bad"}), serve(t, reply("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n")), "the server closed the connection"},
		{"refuses", get(ipvs.HTTPCheck{}), refusing(t), "connection refused"},
		{"stalls", quick(ipvs.HTTPCheck{}), serve(t, stall), "timeout after 200ms"},
		{"drips headers", quick(ipvs.HTTPCheck{}), serve(t, drip(head)), "timeout after 200ms"},
		{"drips the body", quick(ipvs.HTTPCheck{Body: "y"}), serve(t, func(c net.Conn) { reply(head)(c); drip("x")(c) }), "timeout after 200ms"},
		{"endless body", get(ipvs.HTTPCheck{}), serve(t, flood(head, "x")), ""},
		{"endless body and digest", get(ipvs.HTTPCheck{MD5: digest}), serve(t, flood(head, "x")), "the body is larger than 16 MiB, the limit for a digest"},
		{"endless headers", get(ipvs.HTTPCheck{}), serve(t, flood("HTTP/1.1 200 OK\r\n", "a: b\r\n")), "the answer is too long"},
		{"endless line", get(ipvs.HTTPCheck{}), serve(t, flood("HTTP/1.1 200 OK\r\n", "x")), "the answer is too long"},
		{"no HTTP", get(ipvs.HTTPCheck{}), serve(t, flood("\x00\x1b\n", "x")), "malformed HTTP response..."},
	} {
		c.run(t, New(Config{}))
	}
}
