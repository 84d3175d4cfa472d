package keepalived

import (
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// joinWords returns "a, b and c".
func joinWords(list []string) string {
	if len(list) < 2 {
		return strings.Join(list, "")
	}
	return strings.Join(list[:len(list)-1], ", ") + " and " + list[len(list)-1]
}

// yamlText returns text as a value in a YAML list or mapping on one line, with quotes where they are
// needed.
func yamlText(text string) string {
	plain := strings.Trim(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-") == ""
	number := strings.Trim(text, "0123456789._-+eExob") == "" && strings.Count(text, ".") < 2
	switch strings.ToLower(text) {
	case "", "true", "false", "yes", "no", "on", "off", "null", "y", "n":
		plain = false
	}
	if !plain || number || strings.HasPrefix(text, "-") {
		return strconv.Quote(text)
	}
	return text
}

func yamlList(words []string) string {
	return "[" + shorten.Join(words, ", ", yamlText) + "]"
}
