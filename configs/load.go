package configs

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

// maxFile is the largest accepted file, in bytes.
const maxFile = 32 << 20

// Load reads the configuration file at path. The error joins one *source.Error for each mistake.
func Load(path string) (Config, error) {
	data, err := read(path)
	if err != nil {
		return Config{}, fmt.Errorf("configuration: %w", err)
	}
	return parseConfig(data, path, os.Hostname)
}

// Parse parses a configuration. Errors are those of Load, and use name as the file name.
func Parse(data []byte, name string) (Config, error) { return parseConfig(data, name, os.Hostname) }

// ParseForHost is Parse for another host, whose name is the default of Config.Node. It has the size limit of Load.
func ParseForHost(data []byte, name, host string) (Config, error) {
	if len(data) > maxFile {
		return Config{}, &source.Error{File: name, Reason: fmt.Sprintf("larger than the limit of %d MiB", maxFile>>20)}
	}
	return parseConfig(data, name, func() (string, error) { return host, nil })
}

func read(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	switch {
	case err != nil:
		return nil, err
	case len(data) > maxFile:
		return nil, fmt.Errorf("%s: larger than the limit of %d MiB", path, maxFile>>20)
	}
	return data, nil
}

func parseConfig(data []byte, name string, hostname func() (string, error)) (Config, error) {
	f, err := parse(name, data, nil)
	if err != nil {
		return Config{}, err
	}
	c := Default()
	if f.root != nil {
		f.keys(f.root, "", c.keys())
	}
	if c.Node == "" && !f.has("node") {
		c.nameAfterHost(f, hostname)
	}
	c.check(f)
	if err := source.Join(f.errs); err != nil {
		return Config{}, err
	}
	return c, nil
}

func (c *Config) nameAfterHost(f *file, hostname func() (string, error)) {
	host, err := hostname()
	if err != nil {
		f.failf("node", "cannot read the host name, so the node needs a name: %v", err)
		return
	}
	c.Node = strings.ToLower(host)
	if err := checkName(c.Node); err != nil {
		f.failf("node", "the host name is not a valid node name: %v", err)
	}
}
