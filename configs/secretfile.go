package configs

import (
	"fmt"
	"strings"
)

// secretFile reads cluster.secret_file.
func (c *Cluster) secretFile() reader {
	return scalar(func(s string) error {
		if c.Open = NamesNoSecret(s); c.Open {
			return nil
		}

		c.SecretFile = s
		if err := checkPath(s); err != nil {
			return fmt.Errorf("%w; name the secret's file, or write none for a cluster that any host may control", err)
		}
		return nil
	})
}

// NamesNoSecret reports whether a value of cluster.secret_file is the word none, and so no file.
func NamesNoSecret(value string) bool { return strings.EqualFold(value, "none") }

// LacksSecretKey reports whether cluster.secret_file is omitted. Such a node runs in a cluster that has no secret, and
// may join one, but helps to form none.
func (c Cluster) LacksSecretKey() bool { return c.SecretFile == "" && !c.Open }
