package configs

import (
	"slices"
	"strings"
	"testing"
)

func TestReceivers(t *testing.T) {
	c, err := parseConfig([]byte(minimal+`notify: ["http://a", {url: "http://b", format: slack}, {url_file: /c}]`), "c.yaml", host("d1"))
	want := []Receiver{{URL: "http://a"}, {URL: "http://b", Format: SlackEvents}, {URLFile: "/c"}}
	if err != nil || !slices.Equal(c.AllReceivers(), want) {
		t.Errorf("%v, %v; want %v", c.AllReceivers(), err, want)
	}
}

func TestMistakesInNotifyShowNoURL(t *testing.T) {
	for text, want := range map[string]string{
		` https://a.test/secret`:                             "want a list",
		` https://a.test/secret` + strings.Repeat("x", 200):  "want a list",
		` [a.test/secret]`:                                   "want a URL",
		` [{url: "https://u:secret@a.test", format: teams}]`: "want json, slack or alertmanager",
		` [{url: "https://a.test/secret", url_file: /a}]`:    "either url or url_file",
		` [{url_file: "https://a.test/secret"}]`:             "url_file",
		` [{format: slack}]`:                                 "either url or url_file",
		"\n  - \"https://a.test/secret\n":                    "c.yaml:3",
	} {
		_, err := parseConfig([]byte(minimal+"notify:"+text), "c.yaml", host("d1"))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}
