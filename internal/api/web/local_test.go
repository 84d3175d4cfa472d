package web_test

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api/web"
)

// echo is an agent that answers with what it gets.
type echo struct{}

func (echo) RoundTrip(r *http.Request) (*http.Response, error) {
	answer := httptest.NewRecorder()
	_, _ = io.WriteString(answer, r.Method+" "+r.URL.Path+" "+r.Header.Get("Cookie"))
	return answer.Result(), nil
}

func ask(l http.Handler, method, url string, header http.Header) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, url, nil)
	for name, values := range header {
		r.Header[name] = values
	}
	w := httptest.NewRecorder()
	l.ServeHTTP(w, r)
	return w
}

// TestLocalIsForOneBrowser checks that neither other users of the machine nor web sites get in.
func TestLocalIsForOneBrowser(t *testing.T) {
	l := web.NewLocal(echo{}, nil)
	link := l.URL(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 8080})
	if w := ask(l, "GET", strings.Replace(link, "127.0.0.1", "evil.example", 1), nil); w.Code != http.StatusMisdirectedRequest {
		t.Errorf("another host name: %d", w.Code)
	}
	if w := ask(l, "GET", link+"x", nil); w.Code != http.StatusForbidden || w.Header().Get("Set-Cookie") != "" {
		t.Errorf("a wrong code: %d", w.Code)
	}
	first := ask(l, "GET", link, nil)
	cookies := first.Result().Cookies()
	if first.Code != http.StatusOK || len(cookies) != 1 || !cookies[0].HttpOnly || cookies[0].SameSite != http.SameSiteStrictMode {
		t.Fatalf("the first use of the link: %d, cookies %v", first.Code, cookies)
	}
	if w := ask(l, "GET", link, nil); w.Code != http.StatusForbidden || w.Header().Get("Set-Cookie") != "" {
		t.Errorf("the second use of the link: %d", w.Code)
	}
	page, cookie := "http://127.0.0.1:8080"+cookies[0].Path, cookies[0].Name+"="+cookies[0].Value
	if !strings.Contains(first.Body.String(), "url="+cookies[0].Path) {
		t.Errorf("the link does not lead to the page: %s", first.Body)
	}
	for _, tt := range []struct {
		name, method, url string
		header            http.Header
		status            int
		body              string
	}{
		{"the page", "GET", page, http.Header{"Cookie": {cookie}}, 200, "<!doctype html>"},
		{"the API", "GET", page + "v1/status", http.Header{"Cookie": {cookie}}, 200, "GET /v1/status "},
		{"a change", "POST", page + "v1/transfer", http.Header{"Cookie": {cookie}, "Sec-Fetch-Site": {"same-origin"}}, 200, "POST /v1/transfer "},
		{"no cookie", "GET", page + "v1/status", nil, 403, ""},
		{"a wrong cookie", "GET", page + "v1/status", http.Header{"Cookie": {cookie + "x"}}, 403, ""},
		{"a wrong path", "GET", "http://127.0.0.1:8080/v1/status", http.Header{"Cookie": {cookie}}, 403, ""},
		{"a change by another site", "POST", page + "v1/transfer", http.Header{"Cookie": {cookie}, "Sec-Fetch-Site": {"cross-site"}}, 403, ""},
		{"a change by another local server", "POST", page + "v1/transfer", http.Header{"Cookie": {cookie}, "Sec-Fetch-Site": {"same-site"}}, 403, ""},
	} {
		if w := ask(l, tt.method, tt.url, tt.header); w.Code != tt.status || !strings.HasPrefix(w.Body.String(), tt.body) {
			t.Errorf("%s: %d %.60q, want %d %q", tt.name, w.Code, w.Body, tt.status, tt.body)
		}
	}
}
