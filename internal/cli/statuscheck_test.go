package cli

import (
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
)

// A package leaves the old agent running if the upgrade skips a release, and the first release sends no faults.
func TestNoCheckPassesWithoutAListOfFaults(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	agent := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, `{"cluster": "lb"}`)
	})}
	go agent.Serve(listener)
	defer agent.Close()

	_, errOut, code := newCLI(t).run("", "status", "--check", "--api", "unix://"+socket)
	if code == exitOK || !strings.Contains(errOut, "too old") {
		t.Errorf("exit status %d: %s", code, errOut)
	}
}
