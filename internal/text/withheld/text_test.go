package withheld

import (
	"cmp"
	"errors"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

func TestMask(t *testing.T) {
	secrets := []string{"--password=Tr0ub4dor", "--pin=42", `q"u\o`, "key=a%2Fb%2Fc"}
	for text, want := range map[string]string{
		"not a primary":                    "not a primary",
		"bad option --password=Tr0ub4dor.": "bad option ***.",
		"denied: TR0UB4DOR":                "denied: ***",
		"cut short: Tr0ub":                 "cut short: ***",
		"42 is wrong, 420 is not":          "*** is wrong, 420 is not",
		`escaped q\"u\\o`:                  "escaped ***",
		"decoded a/b/c":                    "decoded ***",
	} {
		if got := Mask(text, secrets); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
	if got, want := Quotes(`status 1: "status=on" and "cut status`, []string{"status=on"}), `status 1: "***" and "cut ***`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestMaskLeavesOrdinaryMessages(t *testing.T) {
	arguments := []string{"1", "up", "-a", "-t", "--fail", "--connect-timeout=1", "--password=x", "-p", "k9z"}
	for text, want := range map[string]string{
		"not a primary, and can't come up":                    "",
		"Failed to connect to 127.0.0.1: Connection refused":  "",
		"HTTP/1.1 401, wrong password":                        "",
		"unknown: --fail --password=x, with x and with 'k9z'": "unknown: *** ***, with *** and with '***'",
	} {
		if got := Mask(text, arguments); got != cmp.Or(want, text) {
			t.Errorf("%q: got %q", text, got)
		}
	}
}

func TestNamesAreNotMasked(t *testing.T) {
	names := []string{"haproxy.service", "lb1"}
	for command, want := range map[string]string{
		"/usr/bin/systemctl --no-block start dnsmasq":               "start dnsmasq haproxy lb1 hunter2",
		"/usr/bin/sudo -n systemctl start dnsmasq":                  "start dnsmasq haproxy lb1 hunter2",
		"/usr/bin/systemctl start a@hunter2":                        "start dnsmasq haproxy lb1 ***",
		"/usr/bin/systemctl set-environment hunter2":                "start dnsmasq haproxy lb1 ***",
		"/opt/up start haproxy lb1 hunter2":                         "start dnsmasq haproxy lb1 ***",
		"/opt/up AUTH haproxy":                                      "start dnsmasq *** lb1 hunter2",
		"/opt/up.sh status -c hunter2":                              "start dnsmasq haproxy lb1 ***",
		"/bin/bash -c hunter2":                                      "start dnsmasq haproxy lb1 hunter2",
		"/usr/bin/sudo /opt/up https://u:hunter2@h.test/service":    "start dnsmasq haproxy lb1 ***",
		"/usr/bin/sudo -n up /etc/service -p haproxy":               "start dnsmasq *** lb1 hunter2",
		"/usr/bin/sudo -u root /bin/systemctl start dnsmasq":        "start dnsmasq haproxy lb1 hunter2",
		"/usr/bin/systemctl start dnsmasq && up hunter2 -p haproxy": "start dnsmasq *** lb1 ***",
		"/opt/up start dnsmasq":                                     "start *** haproxy lb1 hunter2",
		"/opt/up -p haproxy --password start --as=lb1":              "*** dnsmasq *** *** hunter2",
	} {
		if got := Mask("start dnsmasq haproxy lb1 hunter2", Parameters(WithoutNames(strings.Fields(command), names))); got != want {
			t.Errorf("%s: %s, want %s", command, got, want)
		}
	}
}

func TestArgumentsInTheFirstItem(t *testing.T) {
	for _, first := range []string{"/bin/x --key=hunter", "/bin/x,--key=hunter"} {
		if name, rest := Program(first), Arguments([]string{first}); name != "/bin/x ..." || len(rest) != 1 || rest[0] != "--key=hunter" {
			t.Errorf("%s: the program is %q, the arguments are %q", first, name, rest)
		}
	}
}

func TestOlder(t *testing.T) {
	for text, want := range map[string]string{
		`took over from d1: command "/bin/x","-p","Pw \" 1" fails: exit status 1; more`:      `took over from d1: command "/bin/x" fails: exit status 1; more`,
		`command "/bin/x","Pw" fails: exit status 2: "bad Pw"`:                               `command "/bin/x" fails: exit status 2`,
		`command "/bin/x" fails: exit status 2: "a replica"`:                                 `command "/bin/x" fails: exit status 2: "a replica"`,
		`the state of command "/bin/x","Pw" is unknown: no command "[\"/bin/x\",\"Pw\"]": d`: `the state of command "/bin/x" is unknown: no such command: d`,
		`the state of command "/bin/x Pw" is unknown: fork/exec /bin/x Pw: no such file`:     `the state of command "/bin/x ..." is unknown: fork/exec /bin/x ...: no such file`,
		`exec /bin/x fails: exit status 2: "bad Pw"`:                                         `exec /bin/x fails: exit status 2`,
		`http://127.0.0.1:81/alive?key=Pw fails: connection refused`:                         `http://127.0.0.1:81/alive fails: connection refused`,
		`https://[::1]:81/?Pw fails: malformed HTTP response "GET /?Pw HTTP/1.1"`:            `https://[::1]:81/ fails: malformed HTTP response`,
		`c.yaml:3: track[0].exec: want a list, not "/bin/x Pw"`:                              `c.yaml:3: track[0].exec: want a list, not "..."`,
		`ann drained d1: https://tickets.example.org/?id=7`:                                  `ann drained d1: https://tickets.example.org/?id=7`,
	} {
		if got := Older(text); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
		for end := range len(text) {
			if got := Older(text[:end]); strings.Contains(got, "Pw") {
				t.Errorf("cut short: %s", got)
			}
		}
	}
}

func TestMistakeHasNoValue(t *testing.T) {
	const head = "node: d1\ncluster: {name: lb, address: 10.9.0.11, expect: 1}\n"
	for line, want := range map[string]string{
		`track: [{exec: /bin/x --key=hunter}]`:                `c:3: track[0].exec: want a list, not "..."`,
		`track: [{exec: [/bin/x], hunter}]`:                   `c:3: track[0]: unknown key`,
		`track: [{exec: [/bin/x], --key=hunter: 1}]`:          `c:3: track[0]: unknown key`,
		`track: [{exec: [/bin/x], intervall: 1s}]`:            `c:3: track[0].intervall: unknown key`,
		`track: [{exec: [/bin/x, *hunter]}]`:                  `c:3: `,
		`track: [{exec: [/bin/x, !hunter ]}]`:                 `c:3: track[0].exec[1]: `,
		`track: [{exec: ["x hunter"]}]`:                       `c:3: track[0].exec: `,
		`track: [{http: "http://a:hunter@127.0.0.1/"}]`:       `c:3: track[0].http: "..." is not a URL`,
		`track: [{http: "127.0.0.1/?key=hunter"}]`:            `c:3: track[0].http: "..." is not a URL`,
		`track: [{http: "http://127.0.0.1/?key=hunter two"}]`: `c:3: `,
		`hooks: {active: /bin/x hunter}`:                      `c:3: hooks.active: `,
		`notify: "https://example.org/hunter"`:                `c:3: notify: `,
	} {
		_, err := configs.Parse([]byte(head+line), "c")
		if err == nil {
			t.Fatalf("%s is valid", line)
		}
		if got := Mistake(err); !strings.HasPrefix(got, want) || strings.Contains(got, "hunter") {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
	if got := Mistake(errors.New("one\ntwo")); got != "one" {
		t.Errorf("another error: %q", got)
	}
}
