package configs

import (
	"fmt"
	"strings"
	"testing"
)

func TestMailDefaults(t *testing.T) {
	for entry, want := range map[string]string{
		"server: localhost":                                  "localhost:25 none",
		"server: '::1'":                                      "[::1]:25 none",
		"server: localhost, ca: /ca":                         "localhost:25 starttls",
		"server: m.test, tls: auto, timeout: 30s":            "m.test:25 starttls",
		"server: 'm.test:465'":                               "m.test:465 implicit",
		"server: m.test, tls: implicit":                      "m.test:465 implicit",
		"server: m.test, user: u, password_file: /p":         "m.test:587 starttls",
		"server: '127.0.0.1:25', user: u, password_file: /p": "127.0.0.1:25 none",
	} {
		c, err := parseConfig([]byte(minimal+"mail: {to: a@b.test, "+entry+"}\n"), "f", host("h"))
		if got := fmt.Sprint(c.Mail.Address(), " ", c.Mail.Encryption()); err != nil || got != want {
			t.Errorf("%s: %s, %v; want %s", entry, got, err, want)
		}
	}
}

func TestMailMistakes(t *testing.T) {
	const good = "to: a@b.test, server: m.test, "
	for entry, want := range map[string]string{
		"to: a@b.test":             "needs server",
		"server: m.test":           "needs to",
		"to: []":                   "has 0 entries",
		"to: root":                 "root@localhost",
		"to: 'a@b.test, c@d.test'": "not one mail address",

		`to: "a@b.test\r\nBcc: c@d.test"`:              "not one mail address",
		"server: 'm.test:smtp'":                        "port is not a number",
		"server: 'smtp://u:hunter2@m.test'":            "want HOST or HOST:PORT",
		good + `helo: "a\nb"`:                          "not a host name",
		good + "events: [role]":                        "not one of",
		good + "user: u":                               "both user and password_file",
		good + "tls: none, ca: /ca":                    "has no effect",
		good + "tls: none, user: u, password_file: /p": "clear text",
		good + "user: u, password: hunter2":            "a file of its own",
		good + "user: u, password_file: hunter2":       "a file of its own",
		good + "user: u, password:hunter2":             "a file of its own",
	} {
		_, err := parseConfig([]byte(minimal+"mail: {"+entry+"}\n"), "f", host("h"))
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: %v; want %q, and no password", entry, err, want)
		}
	}
}
