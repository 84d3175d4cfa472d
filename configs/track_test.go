package configs

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestTrack(t *testing.T) {
	local := netip.MustParseAddrPort
	for text, want := range map[string]Tracked{
		`{process: haproxy}`:                                    {Process: "haproxy"},
		`{process: nginx, interval: 5s, fall: 3}`:               {Process: "nginx", Check: ipvs.Check{Interval: ipvs.Duration(5 * time.Second), Fall: 3}},
		`{process: "^/a b", match: command_line, invert: true}`: {Process: "^/a b", Match: "command_line", Invert: true},
		`{process: a, max: 4}`:                                  {Process: "a", Counted: true, Min: 1, Max: 4},
		`{process: a, max: 0}`:                                  {Process: "a", Counted: true},
		`{file: /a, min: -1}`:                                   {File: "/a", Counted: true, Min: -1, Max: 1<<31 - 1},
		`{unit: haproxy.service, rise: 2}`:                      {Unit: "haproxy.service", Check: ipvs.Check{Rise: 2}},
		`{file: /run/maintenance, absent: true}`:                {File: "/run/maintenance", Absent: true},
		`{tcp: 127.0.0.1:80, timeout: 500ms}`:                   {Check: ipvs.Check{TCP: &ipvs.TCPCheck{}, Timeout: ipvs.Duration(500 * time.Millisecond)}, Address: local("127.0.0.1:80")},
		`{tcp: "[::1]:80"}`:                                     {Check: ipvs.Check{TCP: &ipvs.TCPCheck{}}, Address: local("[::1]:80")},
		`{gateway: "fe80::1%eth1"}`:                             {Check: ipvs.Check{Ping: &ipvs.PingCheck{}}, Address: local("[fe80::1%eth1]:0")},
		`{gateway: "fe80::1%e/1"}`:                              {},
		`{http: "http://[fe80::1%eth1]/"}`:                      {Check: ipvs.Check{HTTP: &ipvs.HTTPCheck{Path: "/"}}, Address: local("[fe80::1%eth1]:80")},
		`{http: "http://[fe80::1%25eth1]/"}`:                    {Check: ipvs.Check{HTTP: &ipvs.HTTPCheck{Path: "/"}}, Address: local("[fe80::1%eth1]:80")},
		`{unit: haproxy}`:                                       {Unit: "haproxy.service"},
		`{unit: php8.2-fpm}`:                                    {Unit: "php8.2-fpm.service"},
		`{unit: postgresql@15-main}`:                            {Unit: "postgresql@15-main.service"},
		`{unit: a\x2db}`:                                        {Unit: `a\x2db.service`},
		`{unit: -.mount}`:                                       {Unit: "-.mount"},
		`{tcp: "LocalHost:80"}`:                                 {Check: ipvs.Check{TCP: &ipvs.TCPCheck{}}, Address: local("127.0.0.1:80")},
		`{tcp: "[localhost.]:80"}`:                              {Check: ipvs.Check{TCP: &ipvs.TCPCheck{}}, Address: local("127.0.0.1:80")},
		`{tcp: "ip6-localhost:80"}`:                             {Check: ipvs.Check{TCP: &ipvs.TCPCheck{}}, Address: local("[::1]:80")},
		`{unit: a.service, on_crash: Move}`:                     {Unit: "a.service", MoveOnCrash: true},
		`{unit: a.service, on_crash: wait}`:                     {Unit: "a.service"},
		`{file: /run/leader, primary: true}`:                    {File: "/run/leader", Primary: true},
		`{exec: [/bin/check, "a b"]}`:                           {Check: ipvs.Check{Exec: &ipvs.ExecCheck{Run: `["/bin/check","a b"]`}}},
		`{http: "http://127.0.0.1/h?x=1"}`:                      {Check: ipvs.Check{HTTP: &ipvs.HTTPCheck{Path: "/h?x=1"}}, Address: local("127.0.0.1:80")},
		`{http: "https://[::1]:6443"}`:                          {Check: ipvs.Check{HTTP: &ipvs.HTTPCheck{Path: "/", TLS: &ipvs.TLSCheck{}}}, Address: local("[::1]:6443")},
		`{http: "http://localhost:1/", status: 3}`:              {},
		`{http: "https://localhost/", status: 200-299}`: {
			Check: ipvs.Check{HTTP: &ipvs.HTTPCheck{Path: "/", Host: "localhost", TLS: &ipvs.TLSCheck{}, Status: []ipvs.StatusRange{{Low: 200, High: 299}}}}, Address: local("127.0.0.1:443"),
		},
		`{http: "http://127.0.0.1/", status: [200, 404]}`: {
			Check: ipvs.Check{HTTP: &ipvs.HTTPCheck{Path: "/", Status: []ipvs.StatusRange{{Low: 200, High: 200}, {Low: 404, High: 404}}}}, Address: local("127.0.0.1:80"),
		},
	} {
		c, err := parseConfig([]byte(minimal+"track: ["+text+"]\n"), "c.yaml", host("d1"))
		switch {
		case want == Tracked{}:
			if err == nil {
				t.Errorf("%s is accepted", text)
			}
		case err != nil:
			t.Error(err)
		default:
			if diff := cmp.Diff([]Tracked{want}, c.Track, compareAddr); diff != "" {
				t.Errorf("%s (-want +got)\n%s", text, diff)
			}
		}
	}
}

func TestTrackRefuses(t *testing.T) {
	for text, says := range map[string]string{
		`{process: /usr/sbin/haproxy}`:                    "track[0].process: \"/usr/sbin/haproxy\" is not the name of a process",
		`{unit: /usr/sbin/haproxy}`:                       "is a path",
		`{unit: postgresql@}`:                             "is a template",
		`{unit: "hap*"}`:                                  "is not the name of a program",
		`{unit: .service}`:                                "is not the name of a program",
		`{unit: "a b.service"}`:                           "is not the name of a program",
		`{tcp: localhost}`:                                "has no port",
		`{process: a, unit: a.service}`:                   "track[0]: want exactly one of interface,",
		`{process: "a(", match: pattern}`:                 "track[0].process: error parsing regexp: missing closing )",
		`{process: a, match: part}`:                       "track[0].match: \"part\" is not name, pattern or command_line",
		`{process: a, min: 3, max: 2}`:                    "track[0].max: 2 is less than min, 3",
		`{process: a, interval: 1s, retry_interval: 1s}`:  "track[0].retry_interval: is only for gateway, tcp, http, exec",
		`{tcp: 127.0.0.1:80, retry_interval: 2s}`:         "track[0].retry_interval: needs interval",
		`{unit: a.service, on_crash: true}`:               `track[0].on_crash: "true" is not move or wait`,
		`{unit: a.service, on_crash: move, invert: true}`: "track[0].on_crash: cannot be combined with invert: true",
		`{process: a, on_crash: move}`:                    "track[0].on_crash: is only for unit",
		`{unit: a.service, min: 1}`:                       "track[0].min: is only for process, file",
		`{file: /a, absent: true, max: 0}`:                "track[0].absent: cannot be combined with min or max",
		`{file: /a, invert: true, primary: true}`:         "track[0].invert: cannot be combined with primary: true",
		`{process: a, absent: true}`:                      "track[0].absent: is only for file",
		`{tcp: 127.0.0.1:80, status: 200}`:                "track[0].status: is only for http",
		`{tcp: 127.0.0.1:0}`:                              "track[0].tcp: port 0 is not from 1 to 65535",
		`{tcp: 80}`:                                       "track[0].tcp: \"80\" is not ADDRESS:PORT",
		`{http: 127.0.0.1}`:                               "is not a URL like",
		`{http: "http://web/"}`:                           "has a host name; want an address, or localhost",
		`{http: "http://127.0.0.1:99999/"}`:               "port",
		`{exec: check}`:                                   "track[0].exec: want a list",
		`{exec: [check]}`:                                 "track[0].exec: \"check\" is not an absolute path",
		`{file: here}`:                                    "track[0].file: \"here\" is not an absolute path",
		`{interface: eth0, fall: 3}`:                      "track[0].fall: is not for interfaces",
		`{process: a, interval: 10ms}`:                    "track[0].interval: 10ms is not from 200ms to 1h",
		`{exec: [/bin/true], timeout: 5m}`:                "track[0].timeout: 5m",
		`{http: "http://127.0.0.1/", status: ok}`:         "track[0].status: ",
	} {
		_, err := parseConfig([]byte(minimal+"track: ["+text+"]\n"), "c.yaml", host("d1"))
		if err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v\nwant %s", text, err, says)
		}
	}
}

// TestCommands checks that the checker knows the commands that the agent asks for.
func TestCommands(t *testing.T) {
	c, err := parseConfig([]byte(minimal+"checks: {commands: {disk: [/bin/df]}}\ntrack: [{exec: [/bin/check, a b]}]\nhooks: {standby: [/bin/down]}\n"), "c.yaml", host("d1"))
	if err != nil {
		t.Fatal(err)
	}
	want := map[string][]string{"disk": {"/bin/df"}, c.Track[0].Check.Exec.Run: {"/bin/check", "a b"}, CommandName(c.Hooks.Standby): {"/bin/down"}}
	if diff := cmp.Diff(want, c.Commands()); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
	if ipvs.CheckCheckName(c.Track[0].Check.Exec.Run) == nil {
		t.Error("an exec check of the table may run the command")
	}
}
