package configs

import (
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
)

// failback reads off, a duration, or a number of seconds.
func failback(to *time.Duration) reader {
	return taking(among("off"), func(f *file, path string, n *yaml.Node) {
		switch word := strings.ToLower(n.Value); word {
		case "off", "no", "false":
			*to = 0
		case "on", "yes", "true", "0", "0s":
			f.failAt(n, path, "write off, or how long this director must be eligible before it takes the VIPs back, such as 30s")
		default:
			if text := typed.WithUnit(trimmed(n)); text != trimmed(n) {
				n = new(*n) // an alias may share the node
				n.Value = text
			}
			taking(between(1, int64(limits.MaxFailback/time.Second)), duration(to, limits.MinFailback, limits.MaxFailback))(f, path, n)
		}
	})
}
