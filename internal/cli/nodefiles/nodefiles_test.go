package nodefiles

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
)

func director(name string) Node {
	return Node{Name: name, Cluster: "lb", Address: netip.MustParseAddr("10.9.0.11"), Join: []string{"10.9.0.11", "d2"}, Expect: 2, Sync: "eth0", VIP: "eth1"}
}

func TestWrite(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o077))
	setReaders(t, "no-such-group")
	file := filepath.Join(t.TempDir(), "new", "config.yaml")
	files, err := director("d1").Files(file, secret.New())
	if err != nil {
		t.Fatal(err)
	}
	changes, err := Compare(files)
	for _, c := range changes {
		if err := c.Write(); err != nil || c.Conflict != "" {
			t.Fatal(err, c.Conflict)
		}
	}
	if again, _ := Compare(files); err != nil || len(changes) != 2 || len(again) != 0 {
		t.Errorf("%d changes, then %d: %v", len(changes), len(again), err)
	}
	cfg, err := configs.Load(file)
	if err != nil || cfg.Node != "d1" || len(cfg.Cluster.Join) != 2 || cfg.VIP.Interface != "eth1" || cfg.Cluster.SecretFile != SecretFile(file) {
		t.Errorf("configuration: %+v, %v", cfg, err)
	}
	for path, want := range map[string]os.FileMode{SecretFile(file): 0o600, file: 0o644, filepath.Dir(file): 0o755} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: %v, %v", path, info, err)
		}
	}
	files, _ = director("d3").Files(file, secret.New())
	if changes, _ = Compare(files); len(changes) != 2 || changes[0].Conflict == "" || !strings.HasSuffix(changes[1].Conflict, ":\n- node: \"d1\"\n+ node: \"d3\"\n") {
		t.Errorf("another node: %+v", changes)
	}
}

func TestInvalidNodeHasNoFiles(t *testing.T) {
	if files, err := director("d_1").Files("config.yaml", secret.New()); err == nil || len(files) > 0 {
		t.Error("the name is accepted")
	}
}
