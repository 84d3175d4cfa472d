package apiserver

import (
	"net/http"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
)

// TestPageOnRemote checks that only the files of the page need no token.
func TestPageOnRemote(t *testing.T) {
	agent := newFake(t)
	c := remote(t, NewServer(agent, nil), agent)["admin"]
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: secret.PinAPI(c.Authority)}}
	defer client.CloseIdleConnections()
	for request, want := range map[string]int{
		"GET /": http.StatusOK, "HEAD /page.js": http.StatusOK, "POST /": http.StatusUnauthorized, "GET /page/": http.StatusUnauthorized,
		"GET /v1/status": http.StatusUnauthorized, "GET /metrics": http.StatusUnauthorized, "OPTIONS /v1/transfer": http.StatusUnauthorized,
	} {
		method, path, _ := strings.Cut(request, " ")
		r, err := http.NewRequestWithContext(t.Context(), method, "https://"+c.Addresses[0]+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		answer, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		if h := answer.Header; answer.StatusCode != want || !strings.Contains(h.Get("Content-Security-Policy"), "frame-ancestors 'none'") || h.Get("Access-Control-Allow-Origin") != "" {
			t.Errorf("%s: status %d, want %d with a policy and without CORS; header %v", request, answer.StatusCode, want, h)
		}
	}
}
