package logins

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFile(t *testing.T) {
	home := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", home)
	path := filepath.Join(home, "ipvs-ha", "clusters.yaml")
	if c, err := Read(); err != nil || len(c.ByName) > 0 {
		t.Fatalf("without a file: %v, %v", c, err)
	}
	if err := (Clusters{Current: "lb", ByName: map[string]Account{"lb": {SSH: "ssh://d1"}, "edge": {Token: "x"}}}).Write(); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file: %v, %v", info, err)
	}
	c, err := Read()
	if err != nil {
		t.Fatal(err)
	}
	if a, err := c.Find(c.Current); err != nil || a.Addresses() != "ssh://d1" {
		t.Errorf("the current cluster: %v, %v", a, err)
	}
	if _, err := c.Find("web"); err == nil || !strings.Contains(err.Error(), "known clusters: edge, lb") {
		t.Errorf("an unknown cluster: %v", err)
	}
	if _, err := c.ByName["edge"].Client(); err == nil {
		t.Error("an invalid token gives a client")
	}
	if err := os.WriteFile(path, []byte("clusters: ["), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(); err == nil || !strings.Contains(err.Error(), path) {
		t.Errorf("a damaged file: %v", err)
	}
}

func TestUserWithoutHome(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", "")
	t.Setenv("HOME", "")
	c, err := Read()
	if err != nil || len(c.ByName) > 0 {
		t.Errorf("got %v, %v", c, err)
	}
	if c.Write() == nil {
		t.Error("Write reports success")
	}
}
