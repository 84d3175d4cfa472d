package e2e_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestNginx does what a new user does. One command puts two untouched hosts with nginx behind the VIP of a pair
// with default settings. Downloads from behind a router then survive the loss of the active director.
func TestNginx(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Guest)
	l := newLab(t, aPair, withoutSyncKey)
	nginx := l.unpacked("nginx/usr/sbin/nginx")
	for _, n := range l.nodes {
		l.net().Sysctl(n.ns, "net.ipv4.ip_forward=1")
	}
	content := make([]byte, 4<<20)
	_, _ = rand.Read(content)
	var logs []string
	for _, last := range []string{"21", "22"} {
		ns := l.prefix + "r" + last
		l.host(ns, "10.9.0."+last)
		l.defaultRoutes(ns, "10.9.0.1")
		log, _ := l.nginxServer(nginx, ns, content)
		logs = append(logs, log)
	}
	l.startAll()
	first := l.awaitLeader()
	l.await("a whole pair", func() error { return errors.Join(l.nodes[0].paired(), l.nodes[1].paired()) })

	t.Log(first.mustHA(strings.Fields("service add tcp://10.9.0.100:80 --name web --server 10.9.0.21,10.9.0.22 --snat --check-http /")...))
	active := l.awaitOwners(api.DefaultGroup)[api.DefaultGroup]
	active.awaitCheck()
	t.Log(active.mustHA("status"), active.mustHA("service", "show", "web"))
	active.consult(0).finds(0, "!server-")
	// A mistake that the health checks do not notice: a server is still prepared for droute.
	l.runIn(l.prefix+"r22", "sh", "-c", "sysctl -qw net.ipv4.conf.all.arp_ignore=1 && ip address add 10.9.0.100/32 dev lo")
	active.consult(0).finds(1, "server-setup*10.9.0.22*10.9.0.100", "!server-setup*10.9.0.21")
	l.runIn(l.prefix+"r22", "ip", "address", "del", "10.9.0.100/32", "dev", "lo")

	downloads := map[string]*exec.Cmd{}
	for i := range 4 {
		file := filepath.Join(l.dir, fmt.Sprint("download", i))
		downloads[file] = exec.CommandContext(t.Context(), "busybox", "timeout", "90", "busybox", "wget", "-q", "-O", file, "http://10.9.0.100/file")
		must(t, netlab.Enter(l.far, downloads[file].Start))
		l.await("download under way", func() error {
			info, err := os.Stat(file)
			return unless(err == nil && info.Size() >= 200<<10, "%v, %v", info, err)
		})
	}
	t.Log(active.mustHA("why", "10.8.0.60", "web"))
	powerCut(l, active)
	for file := range downloads {
		if len(fileText(t, file)) > len(content)*3/4 {
			t.Fatalf("%s has all but ended before the loss", file)
		}
	}
	for file, wget := range downloads {
		err := wget.Wait()
		if got, _ := os.ReadFile(file); err != nil || !bytes.Equal(got, content) {
			l.logs()
			t.Fatalf("%s: %d of %d bytes: %v", file, len(got), len(content), err)
		}
	}
	for _, log := range logs {
		if text := fileText(t, log); !strings.Contains(text, "10.9.0.100 /file") {
			t.Errorf("%s has no download by the VIP:\n%s", log, text)
		}
	}
}

// nginxServer serves content slowly as /file, and returns the name of the access log.
func (l *lab) nginxServer(nginx, ns string, content []byte) (log string, stop func()) {
	l.t.Helper()
	dir := filepath.Join(l.dir, ns)
	config := `daemon off; master_process off; pid pid; events {}
		http { log_format short '$remote_addr $uri'; access_log log short; server { listen 80; listen [::]:80; root .; limit_rate 200k; } }`
	cmd := exec.Command(nginx, "-p", dir, "-c", "config", "-e", "stderr")
	cmd.Stderr = os.Stderr
	err := errors.Join(os.Mkdir(dir, 0o755), os.MkdirAll("/var/lib/nginx", 0o755), os.WriteFile(dir+"/file", content, 0o644),
		os.WriteFile(dir+"/index.html", nil, 0o644), os.WriteFile(dir+"/config", []byte(config), 0o644), netlab.Enter(ns, cmd.Start))
	must(l.t, err)
	stop = func() { _, _ = cmd.Process.Kill(), cmd.Wait() }
	l.t.Cleanup(stop)
	return dir + "/log", stop
}
