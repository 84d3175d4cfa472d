package configs

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// omittable leaves out the keys whose none could mean something else: a text, a time without end, or a server that is
// exempt from the checks of its service.
var omittable = lazy.MustCompile(`^(services\.(persistence|flags|checks|health|destinations\.tunnel)|(groups\..+\.)?vips\.(routes|rules)|checks\..+\.(address|port|mark|through))$`)

// takesNone reports whether none, which plan prints for an unset key, is the same as omitting the key of a table at path.
func takesNone(path string) bool { return omittable().MatchString(index().ReplaceAllString(path, "")) }

// noneWords returns the words that omit the key with that name. Only persistence is something to switch off.
func noneWords(name string) []string {
	if name == "persistence" {
		return []string{"none", "off", "no", "false"}
	}
	return []string{"none"}
}

func isNone(name string, n *yaml.Node) bool {
	return plain(n, yaml.ScalarNode) && slices.Contains(noneWords(name), strings.ToLower(trimmed(n)))
}
