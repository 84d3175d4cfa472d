package localagent

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestFindsWhatTheHostHas(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	h := Host{Config: filepath.Join(dir, "config.yaml"), Socket: filepath.Join(dir, "api.sock")}
	want := func(situation, dev, advice string) {
		t.Helper()
		if h.Dev() != dev || !strings.Contains(h.Advice(), advice) {
			t.Errorf("%s: agent %q, advice %q; want %q, %q", situation, h.Dev(), h.Advice(), dev, advice)
		}
	}
	start := func(n int) net.Listener {
		must(t, os.Mkdir(DevDirectory(n), 0o700))
		l, err := net.Listen("unix", filepath.Join(DevDirectory(n), "api.sock"))
		must(t, err)
		t.Cleanup(func() { l.Close() })
		return l
	}
	want("a fresh host", "", "ipvs-ha setup\nto manage a cluster from here, run: ipvs-ha login")

	first, second := start(1), start(2).Addr().String()
	want("two agents", "", "--api unix://"+second)
	first.(*net.UnixListener).SetUnlinkOnClose(false)
	first.Close()
	want("one was killed", second, second)
	must(t, os.Chmod(DevDirectory(2), 0o777))
	want("others can write there", "", "login")
	must(t, os.Chmod(DevDirectory(2), 0o700))

	must(t, os.WriteFile(h.Config, []byte("nonsense"), 0o600))
	want("a node", "", "systemctl start ipvs-ha")
	must(t, os.WriteFile(h.Config, []byte("{node: d1, cluster: {name: lb, address: 127.0.0.1, expect: 1}, sync: {interface: lo}, api: {socket: /other/api.sock}}"), 0o600))
	want("another socket", "", "add: --api unix:///other/api.sock")
}
