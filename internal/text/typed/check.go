package typed

import (
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Check returns the health check that the flags --check-http and --check-port define. An empty path means a TCP check,
// and port 0 the server's port.
func Check(path string, port uint16) ipvs.Check {
	check := ipvs.Check{Name: "tcp", Port: port, TCP: &ipvs.TCPCheck{}}
	if path != "" {
		check = ipvs.Check{Name: httpCheckName(path), Port: port, HTTP: &ipvs.HTTPCheck{Path: path}}
	}

	if port != 0 {
		suffix := fmt.Sprint("-port-", port)
		if len(check.Name+suffix) > ipvs.MaxName {
			check.Name = fmt.Sprintf("http-%08x", crc32.ChecksumIEEE([]byte(path)))
		}
		check.Name += suffix
	}
	return check
}

var plainPath = lazy.MustCompile(`^(/[a-z0-9._]{1,16}){1,3}$`)

// httpCheckName returns the name of the check of a path, so that services with the same path share a definition.
func httpCheckName(path string) string {
	switch {
	case path == "/":
		return "http"
	case plainPath().MatchString(path):
		return "http" + strings.ReplaceAll(path, "/", "-")
	}
	return fmt.Sprintf("http-%08x", crc32.ChecksumIEEE([]byte(path)))
}
