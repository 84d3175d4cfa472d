package configs_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

func TestHiddenCausesAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"// ours\n{\n  \"services\": []\n}\n":                         "line 1 has a comment",
		"/*\n * ours\n */\n{\n  \"services\": []\n}\n":                "a comment",
		"{\n  \"vips\": [], // none\n  \"services\": []\n}\n":         "a comment",
		"{\n  // none\n  \"services\": []\n}\n":                       "a comment",
		"{\n  \"services\": [] /* none */\n}\n":                       "a comment",
		"{\n  \"services\": []\n}\n// end\n":                          "a comment",
		"{\"services\": [], \"sync\": {\"enabled\": true // on\n}}\n": "a comment",
		"services\uff1a []\n":                                         "full-width character",
		"services:\n\u2011 service: fwmark://1\n":                     "typographic dash",
		"{\n\t\"services\": [{\"service\": \"fwmark://1\",},],\n}\n":  "<nil>",
		"{\"services\": [{\"service\": \"fwmark://1\"},, {}]}":        "table:1:",
	} {
		if _, err := configs.ParseTable([]byte(text), "table"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestMessagesQuoteLittle(t *testing.T) {
	long := strings.Repeat("x", 100_000)
	for _, form := range []string{
		`{"services": [], "%s": 1}`, `{"services": [{"service": "%s"}]}`, `{"services": [], "checks": {"%s": {"tcp": 1}}}`,
		"services: *%s", "services: !%s 1", `{"cluster": {"%s": 1}}`, `{"node": "%s"}`,
	} {
		data := fmt.Appendf(nil, form, long)
		_, asTable := configs.ParseTable(data, "file")
		_, asConfig := configs.Parse(data, "file")
		if text := fmt.Sprint(asTable, asConfig); asTable == nil || len(text) > 10_000 {
			t.Errorf("%s: %d bytes: %.200s", form, len(text), text)
		}
	}
}
