package configs

import (
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/limits"
)

// failback reads off, or a duration.
func failback(to *time.Duration) reader {
	return taking(among("off"), func(f *file, path string, n *yaml.Node) {
		switch word := strings.ToLower(n.Value); word {
		case "off", "no", "false":
			*to = 0
		case "on", "yes", "true", "0", "0s":
			f.failAt(n, path, "write off, or how long this director must be eligible before it takes the VIPs back, such as 30s")
		default:
			duration(to, limits.MinFailback, limits.MaxFailback)(f, path, n)
		}
	})
}
