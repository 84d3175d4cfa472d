// Package nodefiles writes the first files of a node: its configuration and the cluster's secret.
package nodefiles

import (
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
	"github.com/ipvs-ha/ipvs-ha/internal/secret"
)

// agentUser is the agent's user in the systemd unit, which reads the secret.
const agentUser = "ipvs-ha"

// Node holds the values of a configuration that "ipvs-ha setup" writes.
type Node struct {
	Name      string
	Cluster   string
	Address   netip.Addr
	Join      []netip.Addr // all nodes that are known
	Expect    int          // 0: the node only joins
	Witness   []netip.Addr // at most one; only the first node knows it
	IsWitness bool
	Pair      bool     // replaces Expect
	Sync      string   // interface; empty: none
	VIP       string   // interface; empty: none
	Track     []string // entries, as YAML
}

// config returns the configuration file.
func (n Node) config(secretFile string) string {
	var b strings.Builder
	b.WriteString("# Written by ipvs-ha setup. For all keys, see /usr/share/doc/ipvs-ha/examples/config.yaml.\n")
	fmt.Fprintf(&b, "node: %q\n", n.Name)
	if n.IsWitness {
		b.WriteString("role: witness\n")
	}
	fmt.Fprintf(&b, "cluster:\n  name: %q\n  address: %q\n", n.Cluster, n.Address)
	if len(n.Join) > 1 || n.Expect == 0 {
		fmt.Fprintf(&b, "  join: [\"%s\"]\n", strings.ReplaceAll(n.JoinList(), ",", `", "`))
	}
	switch {
	case n.Pair:
		b.WriteString("  pair: true\n")
	case n.Expect == 2:
		b.WriteString("  expect: 2\n  allow_two_voters: true\n")
	case n.Expect > 0:
		fmt.Fprintf(&b, "  expect: %d\n", n.Expect)
	}
	fmt.Fprintf(&b, "  secret_file: %q\n", secretFile)
	if n.Sync != "" {
		fmt.Fprintf(&b, "sync: {interface: %q}\n", n.Sync)
	}
	if n.VIP != "" {
		fmt.Fprintf(&b, "vip: {interface: %q}\n", n.VIP)
	}
	if len(n.Track) > 0 {
		fmt.Fprintf(&b, "track:\n  - %s\n", strings.Join(n.Track, "\n  - "))
	}
	return b.String()
}

// JoinList returns the addresses of all nodes, separated by commas.
func (n Node) JoinList() string {
	words := make([]string, len(n.Join))
	for i, a := range n.Join {
		words[i] = a.String()
	}
	return strings.Join(words, ",")
}

// SecretFile returns the path of the secret that belongs to a configuration file.
func SecretFile(file string) string { return filepath.Join(filepath.Dir(file), "secret") }

// Check returns an error if the command would replace a file without --force.
func Check(file, given string) error {
	if _, err := os.Lstat(file); err == nil {
		return fmt.Errorf("%s exists; to replace it, add --force", file)
	}
	if given != "" {
		if old, err := os.ReadFile(SecretFile(file)); err == nil && strings.TrimSpace(strings.ReplaceAll(string(old), "\ufeff", "")) != given {
			return fmt.Errorf("%s contains a different secret; to replace it, add --force", SecretFile(file))
		}
	}
	return nil
}

// ReadSecret returns the content of the secret file: the given one, that of the existing file, or a
// new one.
func ReadSecret(file, given string) (string, error) {
	text := given
	if text == "" {
		old, err := os.ReadFile(SecretFile(file))
		switch {
		case err == nil:
			text = strings.TrimSpace(string(old))
		case errors.Is(err, os.ErrNotExist):
			return newSecret(), nil
		default:
			return "", err
		}
	}
	if _, err := secret.Parse([]byte(text)); err != nil {
		return "", fmt.Errorf("the cluster's secret: %w", err)
	}
	return text, nil
}

// Write checks the configuration, and writes it to file and the secret next to it.
func (n Node) Write(file, secret string) error {
	file, err := filepath.Abs(file)
	if err != nil {
		return err
	}
	secretFile := SecretFile(file)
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
