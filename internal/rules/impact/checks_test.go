package impact

import (
	"fmt"
	"strings"
	"testing"
)

func TestWarningsAboutChecks(t *testing.T) {
	for check, want := range map[string]string{
		`tcp: {send: "PING\r\n", expect: "hex:30 84"}`: "",
		`tcp: {send: "grüß \\n\n", expect: '^\x84'}`:   "",
		`udp: {send: "\x00\x01"}`:                      "",
		`http: {method: HEAD}`:                         "",
		`dns: {}`:                                      "",
		`tcp: {send: 'PING\r\n'}`:                      "check c: send has a backslash",
		`udp: {send: '\x00\x01'}`:                      "send has a backslash",
		`tcp: {send: "\x30\x84"}`:                      "two bytes",
		`udp: {send: "\x00\xff"}`:                      "two bytes",
		`tcp: {expect: "hex:308"}`:                     "expect is matched as text",
		`udp: {expect: "^hex:30"}`:                     "expect is matched as text",
		`http: {not_body: "hex:0x00"}`:                 "not_body is matched as text",
		`http: {body: "hex:3g"}`:                       " body is matched as text",
		`http: {method: HEAD, not_body: error}`:        "no body",
	} {
		next := state{table(t, "services: []\nchecks: {c: {"+check+"}}")}
		if got := Of(state{}, next).Warnings; len(got) != min(len(want), 1) || !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%s: %v, want %q", check, got, want)
		}
		if got := Of(next, next).Warnings; len(got) > 0 {
			t.Errorf("%s, unchanged: %v", check, got)
		}
	}
}
