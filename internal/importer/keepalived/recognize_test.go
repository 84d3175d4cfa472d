package keepalived

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived/internal/syntax"
)

func TestRecognize(t *testing.T) {
	for command, want := range map[string]string{
		"killall -q -s 0 proxy":                         "{process: proxy}",
		"pgrep -x proxy":                                "{process: proxy}",
		"pgrep proxy":                                   "{process: proxy, match: pattern}",
		"pkill -0 proxy":                                "{process: proxy, match: pattern}",
		"pgrep -af 'app.jar --main'":                    `{process: "app.jar --main", match: command_line}`,
		"pgrep -x 'a|b'":                                `{process: "^(a|b)$", match: pattern}`,
		"sh -c 'pidof proxy >/dev/null 2>&1'":           "{process: proxy}",
		"sh -c '! pidof proxy'":                         "{process: proxy, invert: true}",
		"sh -c '! [ ! -e /run/a ]'":                     "{file: /run/a}",
		"systemctl -q is-active a.socket":               "{unit: a.socket}",
		"nc -zw2 ::1 80":                                `{tcp: "[::1]:80"}`,
		"bash -c 'exec 3<>/dev/tcp/10.9.0.5/80'":        `{tcp: "10.9.0.5:80"}`,
		"curl -sk https://localhost/":                   `{http: "https://localhost/", status: 100-599}`,
		"curl -sfo /dev/null --max-time=1 127.0.0.1:81": `{http: "http://127.0.0.1:81", status: 200-399}`,
		"ping -c1 -w2 10.9.0.1":                         "{gateway: 10.9.0.1}",
	} {
		if b := recognize(syntax.ShellWords(command, true)); trackEntry(b.keys, b.invert) != want {
			t.Errorf("%s: %+v, want %s", command, b, want)
		}
	}
	for _, command := range []string{
		"killall proxy", "killall -0 -u www proxy", "killall -0 a b", "killall -s 1 proxy", "/opt/bin/pidof proxy", "pidof /opt/proxy",
		"pkill proxy", "pgrep -v proxy", "pgrep -u www proxy", `pgrep '\\<proxy'`, "pgrep 'a('", "pgrep proxy | wc -l",
		"systemctl --user is-active a", "systemctl is-active a b", "systemctl is-active 'a*'", "systemctl is-failed a",
		"nc localhost 80", "nc -zu localhost 53", "nc -z db.example 80", "nc -z localhost 80-90", "nc -z -w",
		"curl -fL http://localhost/", "curl -I http://localhost/", "curl --haproxy-protocol http://localhost/", "curl https://localhost/",
		"curl -o /run/out http://localhost/", "curl http://localhost/[1-2]", "curl -m x http://localhost/", "wget -q http://localhost/",
		"ping 10.9.0.1", "ping -c1 -I eth1 10.9.0.1", "ping -c5 -w1 10.9.0.1", "ping -c1 router",
		"test -s /run/a", "test -e a", "[ -e /run/a", "sh -c 'test -e /run/a*'", "sh -c 'pidof $A'", "sh -c '! nc -z ::1 80'",
		"sh -c '</dev/tcp/127.0.0.1/80'", "bash -c '</dev/tcp/127.0.0.1/80 || true'",
	} {
		if b := recognize(syntax.ShellWords(command, true)); b.keys != "" {
			t.Errorf("%s: %+v, want that it stays a command", command, b)
		}
	}
}
