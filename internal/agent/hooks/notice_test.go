package hooks

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/command"
)

func TestRemedyForMissingRights(t *testing.T) {
	r := roleRunner{host: host{log: slog.New(slog.DiscardHandler)}}
	for _, limited := range []string{"true", ""} {
		l, err := net.Listen("unix", t.TempDir()+"/s")
		if err != nil {
			t.Fatal(err)
		}
		checker := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Ipvs-Ha-Limited", limited)
			fmt.Fprintln(w, `{"status": 2, "output": "Permission denied"}`)
		})}
		go func() { _ = checker.Serve(l) }()
		r.note(onActive, command.NewClient(l.Addr().String(), health.ErrNoResult).Tell(t.Context(), "x", nil, nil))
		checker.Close()
		if remedy := r.fault.Load().Remedy; strings.Contains(remedy, "ipvs-ha checker privileges root") != (limited != "") {
			t.Errorf("limited: %q: remedy %q", limited, remedy)
		}
	}
}
