package cli

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"
)

func TestUI(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	end := (&chronicle{}).serve(t, path)
	defer end()
	lines, stop := background(t, "ui", "--no-browser", "--api", "unix://"+path)
	if !lines.Scan() {
		t.Fatal("no link")
	}
	answer, err := http.Get(lines.Text())
	if err != nil {
		t.Fatal(err)
	}
	answer.Body.Close()
	http.DefaultClient.CloseIdleConnections()
	if answer.StatusCode != http.StatusOK || len(answer.Cookies()) != 1 {
		t.Errorf("the link answers %s", answer.Status)
	}
	lines.Scan()
	if code := stop(); code != exitOK {
		t.Errorf("exit status %d after an interrupt", code)
	}
	c := &cli{t: t}
	if _, errOut, code := c.run("", "ui", "--listen", "0.0.0.0:80"); code != exitUsage || !strings.Contains(errOut, "loopback") {
		t.Errorf("exit status %d: %s", code, errOut)
	}
}
