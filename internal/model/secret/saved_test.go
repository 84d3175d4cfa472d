package secret

import (
	"reflect"
	"strings"
	"testing"
)

func TestSecretAsEditorsSaveIt(t *testing.T) {
	one, two := strings.Repeat("k", MinLength), strings.Repeat("q", MinLength)
	keys := func(text string) [][]byte {
		s, err := Parse([]byte(text))
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		keys, err := s.GossipKeys()
		if err != nil {
			t.Fatal(err)
		}
		return keys
	}
	want := keys(one + "\n" + two + "\n")
	wide := "\xff\xfe" + strings.Join(strings.Split(one+"\r\n"+two, ""), "\x00") + "\x00"
	for _, text := range []string{wide, one + "\n" + two + "\r", "\ufeff" + one + "\r\n" + two, one + "\n\ufeff" + two, "\ufeff\n\t" + one + "\u00a0\n" + two} {
		if !reflect.DeepEqual(keys(text), want) {
			t.Errorf("a node with %q has other keys", text)
		}
	}
	for text, says := range map[string]string{
		strings.Repeat("k\x00", MinLength): "save it as UTF-8",
		one + "\r" + two:                   "CR alone",
		one + "\ufeff" + two:               "character 33 is U+FEFF",
		"\ufeff" + one + "\xe9":            "character 33 is not text",
		one + "\u00a0" + one:               "character 33 is a no-break space",
		"secret: " + one:                   "character 8 is a space",
		one + "\u200b":                     "character 33 is U+200B",
		"{{ cluster_secret }}":             "render the template",
		"${SECRET}":                        "render the template",
	} {
		if _, err := Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), says) || strings.Contains(err.Error(), "kkk") {
			t.Errorf("%q: got %v, want an error without the secret that says %q", text, err, says)
		}
	}
}
