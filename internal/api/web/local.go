package web

import (
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"strings"
	"sync/atomic"
)

const cookieName = "ipvs-ha"

// Local serves the page and the API to one browser, on a loopback address of the user's own machine. Others can
// connect to it too: other users of the machine, and web sites in the same browser. So the browser first opens a
// link that works once, and gets a cookie in return.
type Local struct {
	code   string // in the link
	used   atomic.Bool
	path   string // of the page. Other servers on the machine do not know it, so browsers never send them the cookie
	cookie string
	served http.Handler
}

// NewLocal returns a Local that passes requests for the API on to agent. A nil log discards.
func NewLocal(agent http.RoundTripper, log *slog.Logger) *Local {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	l := &Local{code: rand.Text(), path: "/" + rand.Text() + "/", cookie: rand.Text()}
	proxy := &httputil.ReverseProxy{
		Transport: agent,
		Rewrite: func(r *httputil.ProxyRequest) {
			for _, own := range []string{"Cookie", "Origin", "Sec-Fetch-Site"} { // already checked
				r.Out.Header.Del(own)
			}
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, unreachable(err), http.StatusBadGateway)
		},
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	mux := http.NewServeMux()
	mux.Handle("/", Page())
	mux.Handle("/v1/", proxy)
	l.served = http.NewCrossOriginProtection().Handler(http.StripPrefix(strings.TrimSuffix(l.path, "/"), mux))
	return l
}

// unreachable says why a request has not reached the agent, or has had no answer. The error of a socket tells the
// reader of the page nothing more. Others do, such as that of a certificate.
func unreachable(err error) string {
	_, ofSocket := errors.AsType[*net.OpError](err)
	if ofSocket || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return "the agent does not answer; check that it runs, or run ipvs-ha ui on another node"
	}
	return "the agent does not answer: " + err.Error()
}

// URL returns the link that opens the page once. address is where l is served.
func (l *Local) URL(address net.Addr) string {
	return fmt.Sprintf("http://%s/?code=%s", address, l.code)
}

// ServeHTTP implements http.Handler.
func (l *Local) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !isLoopback(r.Host) { // another name that resolves to this host, such as a web site's
		http.Error(w, "open this page by its address, 127.0.0.1", http.StatusMisdirectedRequest)
		return
	}
	if r.URL.Path == "/" && r.Method == http.MethodGet {
		l.admit(w, r)
		return
	}
	cookie, err := r.Cookie(cookieName)
	if err != nil || !equal(cookie.Value, l.cookie) || !strings.HasPrefix(r.URL.Path, l.path) {
		http.Error(w, "this page belongs to another browser or has ended; run again: ipvs-ha ui", http.StatusForbidden)
		return
	}
	l.served.ServeHTTP(w, r)
}

// admit gives the cookie to the first browser that has the code.
func (l *Local) admit(w http.ResponseWriter, r *http.Request) {
	protect(w)
	if !equal(r.URL.Query().Get("code"), l.code) || !l.used.CompareAndSwap(false, true) {
		http.Error(w, "this link is wrong or has been used; if you did not use it, somebody else on this machine did: stop ipvs-ha ui, and run it again", http.StatusForbidden)
		return
	}
	http.SetCookie(w, &http.Cookie{Name: cookieName, Value: l.cookie, Path: l.path, HttpOnly: true, SameSite: http.SameSiteStrictMode})
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	// After a redirect, the browser would not send the cookie if the link is on another site.
	fmt.Fprintf(w, "<!doctype html><title>ipvs-ha</title><meta http-equiv=\"refresh\" content=\"0;url=%s\">\n", l.path)
}

func equal(x, y string) bool { return subtle.ConstantTimeCompare([]byte(x), []byte(y)) == 1 }

// isLoopback reports whether a request's host is a loopback address or localhost, with any port.
func isLoopback(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	address, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return host == "localhost" || err == nil && address.IsLoopback()
}
