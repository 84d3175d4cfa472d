package main

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

// agentUser is the agent's user in the systemd unit, which reads the secret.
const agentUser = "ipvs-ha"

// node holds the values of a configuration that "ipvs-ha setup" writes.
type node struct {
	name      string
	cluster   string
	address   netip.Addr
	join      []netip.Addr // all nodes that are known
	expect    int          // 0: the node only joins
	witness   []netip.Addr // at most one; only the first node knows it
	isWitness bool
	sync      string // interface; empty on a witness
	vip       string // interface; empty: none
}

// config returns the configuration file.
func (n node) config(secretFile string) string {
	var b strings.Builder
	b.WriteString("# Written by ipvs-ha setup. For all keys, see /usr/share/doc/ipvs-ha/examples/config.yaml.\n")
	fmt.Fprintf(&b, "node: %q\n", n.name)
	if n.isWitness {
		b.WriteString("role: witness\n")
	}
	fmt.Fprintf(&b, "cluster:\n  name: %q\n  address: %q\n", n.cluster, n.address)
	if len(n.join) > 1 || n.expect == 0 {
		fmt.Fprintf(&b, "  join: [\"%s\"]\n", strings.ReplaceAll(joinAddresses(n.join), ",", `", "`))
	}
	if n.expect > 0 {
		fmt.Fprintf(&b, "  expect: %d\n", n.expect)
	}
	if n.expect == 2 {
		b.WriteString("  allow_two_voters: true\n")
	}
	fmt.Fprintf(&b, "  secret_file: %q\n", secretFile)
	if n.sync != "" {
		fmt.Fprintf(&b, "sync: {interface: %q}\n", n.sync)
	}
	if n.vip != "" {
		fmt.Fprintf(&b, "vip: {interface: %q}\n", n.vip)
	}
	return b.String()
}

// write checks the configuration, and writes it to file and the secret next to it.
func (n node) write(file, secret string) error {
	file, err := filepath.Abs(file)
	if err != nil {
		return err
	}
	secretFile := filepath.Join(filepath.Dir(file), "secret")
	config := n.config(secretFile)
	if _, err := configs.Parse([]byte(config), file); err != nil {
		return fmt.Errorf("nothing was written: %w", err)
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	if err := writeFile(secretFile, secret+"\n", 0o600); err != nil {
		return err
	}
	return writeFile(file, config, 0o644)
}

// writeFile replaces the file at path. If root writes a file that only its owner may read, the file
// belongs to the agent's user, if the host has that user.
func writeFile(path, text string, mode os.FileMode) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".setup-") // has mode 0600
	if err != nil {
		return err
	}
	defer os.Remove(f.Name()) // fails after the rename
	_, err = f.WriteString(text)
	if u, lookup := user.Lookup(agentUser); err == nil && lookup == nil && mode == 0o600 && os.Geteuid() == 0 {
		var id int
		if id, err = strconv.Atoi(u.Uid); err == nil {
			err = f.Chown(id, -1)
		}
	}
	if err = errors.Join(err, f.Chmod(mode), f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return os.Rename(f.Name(), path)
}

// newSecret returns 32 random bytes as text.
func newSecret() string {
	random := make([]byte, 32)
	_, _ = rand.Read(random) // never fails
	return base64.RawStdEncoding.EncodeToString(random)
}

// hostName returns name, or the host's name if name is empty.
func hostName(name string) (string, error) {
	host, err := os.Hostname()
	if name == "" && err != nil {
		return "", fmt.Errorf("read the host's name: %w", err)
	}
	return cmp.Or(name, strings.ToLower(host)), nil
}
