package track

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/command"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestFaultsOfALimitedChecker(t *testing.T) {
	for want, answer := range map[string]http.HandlerFunc{
		"unknown: permission denied": func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "permission denied", http.StatusInternalServerError)
		},
		`timeout after 200ms: "with ***"`: func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintln(w, `{"running": true, "output": "with hunter2secret\nPermission denied"}`)
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		},
	} {
		l, err := net.Listen("unix", t.TempDir()+"/s")
		if err != nil {
			t.Fatal(err)
		}
		checker := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Ipvs-Ha-Limited", "true")
			_, _ = io.Copy(io.Discard, r.Body)
			answer(w, r)
		})}
		go func() { _ = checker.Serve(l) }()
		t.Cleanup(func() { checker.Close() })
		check := ipvs.Check{Exec: &ipvs.ExecCheck{Run: `["/bin/x","hunter2secret"]`}, Timeout: ipvs.Duration(200 * time.Millisecond)}
		tracker := New(Config{Objects: []Object{{Check: check}}, Probes: health.Config{Commands: command.NewClient(l.Addr().String(), health.ErrNoResult)}})
		run(t, tracker)
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
			if f := tracker.Faults()[0]; strings.HasSuffix(f.Message, want) && strings.Contains(f.Remedy, "ping_group_range") {
				break
			} else if time.Now().After(deadline) {
				t.Fatalf("got %+v, want %s and a remedy", f, want)
			}
		}
	}
}
