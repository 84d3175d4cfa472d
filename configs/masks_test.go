package configs

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

func TestEachMistakeOfALineIsMasked(t *testing.T) {
	_, err := Parse([]byte(minimal+`notify: ["ftp://h.test/a", "ftp://h.test/aHidden", "ftp://h.test/aHidden2"]`), "c.yaml")
	if err == nil || !strings.Contains(err.Error(), "notify[2]") || strings.Contains(err.Error(), "Hidden") {
		t.Error(err)
	}
}

// In these files, PW stands for a password.
const (
	configWithSecrets = minimal + `track:
  - {exec: [/bin/check, --password, PW], optional: true}
  - {interval: 5s, http: "http://127.0.0.1/up?token=PW", fall: 2}
  - {exec: [/bin/sh, -c, "login -pPW && echo PW"]}
vip: {interface: eth0, attach: {run: [/bin/move, --key=PW], verify: [/bin/see, -k, PW]}}
checks: {commands: {db: [/bin/db, -u, "root:PW"], disk: [/bin/df]}}
hooks:
  active: [[/bin/a, -p, PW], [/bin/b, -d, '{"pin": "PW"}']] # was PW
  servers: [{server: 10.9.0.21, down: [/bin/page, -t, PW]}]
notify: ["https://u:PW@h.test/PW", {format: slack, url: "https://h.test/services/PW"}]
`
	tableWithSecrets = `checks:
  web: {http: {path: "/up?token=PW", headers: {Authorization: Bearer PW, X-Key: PW}, body: PW}, fall: 2}
  cache: {tcp: {send: "AUTH PW\nPING PW\n", expect: PW}}
  db: {exec: {run: db, args: [PW, --password, PW]}, interval: 5s}
services: [{service: "tcp://10.9.0.100:80", checks: [web]}]
`
)

// styles returns text as it is, in block style, and as JSON in one line and in many.
func styles(t *testing.T, text string) []string {
	var v any
	err := yaml.Unmarshal([]byte(text), &v)
	block, err2 := yaml.Marshal(v)
	line, err3 := json.Marshal(v)
	lines, err4 := json.MarshalIndent(v, "", "  ")
	if err := errors.Join(err, err2, err3, err4); err != nil {
		t.Fatal(err)
	}
	return []string{text, string(block), string(line), string(lines)}
}

var piece = regexp.MustCompile(`(?s)\w+|.`)

// slip returns text with one mistake in a word, a sign or a line.
func slip(r *rand.Rand, text string) string {
	parts := piece.FindAllString(text, -1)
	if r.IntN(4) == 0 {
		parts = strings.SplitAfter(text, "\n")
	}
	const signs = "\"'[]{},#*&!|>-%@\\(x \t\n"
	i, sign := r.IntN(len(parts)), string(signs[r.IntN(len(signs))])
	forms := []string{"", sign, sign + parts[i], parts[i] + parts[i], "  " + parts[i], parts[i][min(r.IntN(9), len(parts[i])):]}
	return strings.Join(slices.Replace(parts, i, i+1, forms[r.IntN(len(forms))]), "")
}

func TestNoMistakeShowsAPassword(t *testing.T) {
	table, config := languages(t)
	passwords := []string{"zqzq", "Xzqzq7", "739739", "zqzq,zqzq", "zqzq zqzq", "*zqzq", "!zqzq", "zqzq(", "zqzq]zqzq", `zqzq"zqzq`, "zqzq/zqzq==", "zqzq#zqzq"}
	for text, l := range map[string]language{configWithSecrets: config, tableWithSecrets: table} {
		r := rand.New(rand.NewPCG(3, 4))
		for _, valid := range styles(t, text) {
			if err := l.parse(valid); err != nil {
				t.Fatal(err)
			}
			const rounds = 400
			refused := 0
			for range rounds {
				wrong := strings.ReplaceAll(slip(r, valid), "PW", passwords[r.IntN(len(passwords))])
				if err := l.parse(wrong); err != nil {
					refused++
					if strings.Contains(err.Error(), "zq") || strings.Contains(err.Error(), "7397") {
						t.Error(err)
					}
				}
			}
			if refused < rounds/2 {
				t.Errorf("only %d files had a mistake", refused)
			}
		}
	}
}

func TestMaskedMistakesStayHelpful(t *testing.T) {
	for text, want := range map[string]string{
		"track: [{exec: [/bin/check, -p, zqzq], optinal: true}]":           "[{exec: [/bin/check, -*, ****], optinal: true}]",
		"track: [{exec: [/bin/check, zqzq], fall: few}]":                   `fall: "few" is not a whole number`,
		`track: [{exec: [/bin/a, '{"name": "zqzq"}'], fall: 0}]`:           "fall: 0}]",
		"track: [{exec: /bin/check zqzq}]":                                 `want a list, not "/bin/check ****"`,
		"track: [{tcp: 'redis://:zqzq@10.9.0.1:6379'}]":                    "is not ADDRESS:PORT",
		"track: [{tcp: 'root:zqzq@10.9.0.1'}]":                             "is not ADDRESS:PORT",
		"track: [{tcp: 'root:zqzq'}]":                                      "is not ADDRESS:PORT",
		"track: [{process: 'a -p (zqzq', match: pattern}]":                 "missing closing )",
		"track:\n- exec:\n  - /bin/a\n  - zqzq: zqzq":                      "exec[1]: want a single value",
		"track:\n- fall: 2\n    zqzq":                                      "is not a whole number",
		"mail: {pasword: zqzq}":                                            "mail.pasword: unknown key",
		"mail: {pasword_file zqzq}":                                        "unknown key",
		"mail: smtp://u:zqzq@m.test":                                       "want a mapping",
		"track:\n- exec:\n  # - /bin/a\n  - zqzq":                          "is not an absolute path",
		"api: {key: zqzq}":                                                 "is not an absolute path",
		"webhook: https://h.test/zqzq":                                     "webhook: https://***",
		"role: leader # zqzq":                                              "role: leader # ****",
		"track: [{tcp: 'user1:zqzq'}]":                                     "is not ADDRESS:PORT",
		"track: [{tcp: 'root:1zqzq'}]":                                     "is not ADDRESS:PORT",
		"track: [{exec: [/bin/a, 'tcp://u:zqzq/x'], fall: 0}]":             "fall: 0}]",
		"track:\n- exec:\n  - /bin/a\n  - 'id: zqzq' x":                    "did not find",
		"mail: {server: 'm.test:25:me:zqzq'}":                              "want HOST",
		"mail: {password: backup}":                                         "password: ******",
		"hooks: {master: [/usr/bin/up.sh, zqzq]}":                          "master: [/usr/bin/up.sh, ****]",
		"vip: {initial: ['2001:db8:0:0:0:0:0:1/200']}":                     `"2001:db8:0:0:0:0:0:1/200" is not`,
		"track: [{unti: haproxy.service, fall: 2}]":                        "{unti: haproxy.service, fall: 2}",
		"mail: {usser: zqzq}":                                              "usser: ****",
		"code: zqzq":                                                       "code: ****",
		"track: [{htp: zqzq}, {htttp: zqzq}, {execc: [/bin/a, zqzq]}]":     "execc: [/bin/a, ****]",
		"hooks: {actve: [/usr/bin/systemctl, start, dnsmasq, zqzq]}":       "[/usr/bin/systemctl, start, dnsmasq, ****]",
		"hooks: {actve: [[/usr/bin/systemctl], [/bin/a, start, zqzq]]}":    "[/bin/a, *****, ****]",
		"hooks: {actve: '/usr/bin/systemctl start a; /bin/b status zqzq'}": "/bin/b ****** ****",
		"hooks: {actve: [/usr/bin/systemctl, --now, enable, dnsmasq]}":     "enable, dnsmasq]",
		"vip: {<<: *comon}":                                                "'comon'",
	} {
		_, err := ParseForHost([]byte(minimal+text), "c.yaml", "d1")
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "zq") {
			t.Errorf("%s: %v\nwant %s", text, err, want)
		}
	}
}

func TestMistypedKeyShowsItsValue(t *testing.T) {
	table, _ := languages(t)
	if err := table.parse("services:\n- service: tcp://10.9.0.100:80\n  sheduler: wrr\n"); !strings.Contains(fmt.Sprint(err), "sheduler: wrr") {
		t.Error(err)
	}
}

func TestKeyNearASecretOneHidesItsValue(t *testing.T) {
	table, _ := languages(t)
	if err := table.parse("checks:\n  web: {post: zqzq}\n"); !strings.Contains(fmt.Sprint(err), "post: ****") {
		t.Error(err)
	}
}

func TestMasksInCluster(t *testing.T) {
	_, err := ParseForHost([]byte("cluster: {expect: three, join: ['root:zqzq']}"), "c.yaml", "d1")
	if got := fmt.Sprint(err); !strings.Contains(got, `"three" is not`) || !strings.Contains(got, `port "****"`) {
		t.Error(err)
	}
}

func TestHarmlessLinesHaveNoStars(t *testing.T) {
	for _, line := range []string{
		"  expect: 3", `  secret_file: "/etc/ipvs-ha/secret"`, "- 10.9.0.21 80", "- 10.9.0.21:8o", "- 2001:db8::g", "- gateway: fe80::1%eth0",
		"- service: tcp://10.9.0.100:80,443", "- service: tcp:/10.9.0.100:80", "- service: tcp://*:80", "- http: http://localhost:8080/",
	} {
		if got := MaskLine(line); got != line {
			t.Errorf("got %s, want %s", got, line)
		}
	}
}

func BenchmarkMistakesInOneLine(b *testing.B) {
	text := []byte(minimal + "vip: {initial: [" + strings.Repeat("10.9.0.100, ", 19_999) + "]}")
	for b.Loop() {
		if _, err := Parse(text, "c.yaml"); err == nil {
			b.Fatal("no mistake")
		}
	}
}
