// Package web contains the page that shows a cluster in a browser. It serves the page to the user of one machine, or
// in front of an API that asks for tokens. The page uses the API of package api, under its own address.
package web

import (
	"embed"
	"net/http"
	"path"
	"sync"
	"time"
)

//go:embed page
var files embed.FS

// policy restricts the page to its own files and the API. Text can never become markup.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"

// fileTimeout is how long a browser may take to read a file.
const fileTimeout = 30 * time.Second

var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8", ".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml",
}

type file struct {
	contentType string
	body        []byte
}

// byPath returns the files by their path in a URL. All responses share these bytes, because anybody may ask for them.
var byPath = sync.OnceValue(func() map[string]file {
	entries, err := files.ReadDir("page")
	if err != nil {
		panic(err) // impossible: the directory is embedded
	}
	all := map[string]file{}
	for _, e := range entries {
		body, err := files.ReadFile("page/" + e.Name())
		if err != nil {
			panic(err) // the page has no subdirectories
		}
		all["/"+e.Name()] = file{contentTypes[path.Ext(e.Name())], body}
	}
	all["/"] = all["/index.html"]
	return all
})

// Page returns a handler for the files of the page.
func Page() http.Handler { return WithPage(http.NotFoundHandler()) }

// WithPage returns a handler that serves the files of the page to anybody, and passes all other requests to api. The
// files say nothing about a cluster. If api answers with status 401, the page asks for a token, and sends it in the
// header Authorization. There is no cookie, which a browser would add to the requests of other sites, and would send
// to other ports of the host.
func WithPage(api http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		protect(w)
		f, found := byPath()[r.URL.Path]
		if !found || r.Method != http.MethodGet && r.Method != http.MethodHead {
			api.ServeHTTP(w, r)
			return
		}
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(fileTimeout)) // else the server's limit applies
		w.Header().Set("Content-Type", f.contentType)
		_, _ = w.Write(f.body) // fails only when the browser is gone
	})
}

// protect sets the headers of every response that a browser shows.
func protect(w http.ResponseWriter) {
	h := w.Header()
	h.Set("Content-Security-Policy", policy)
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	h.Set("Cache-Control", "no-store")
}
