package nodefiles

import (
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

func director(name string) Node {
	join := []netip.Addr{netip.MustParseAddr("10.9.0.11"), netip.MustParseAddr("10.9.0.12")}
	return Node{Name: name, Cluster: "lb", Address: join[0], Join: join, Expect: 2, Sync: "eth0", VIP: "eth1"}
}

func TestWrite(t *testing.T) {
	file := filepath.Join(t.TempDir(), "new", "config.yaml")
	text, err := ReadSecret(file, "")
	if err != nil {
		t.Fatal(err)
	}
	if err := Check(file, text); err != nil {
		t.Errorf("before any file exists: %v", err)
	}
	if err := director("d1").Write(file, text); err != nil {
		t.Fatal(err)
	}
	cfg, err := configs.Load(file)
	if err != nil || cfg.Node != "d1" || len(cfg.Cluster.Join) != 2 || cfg.VIP.Interface != "eth1" || cfg.Cluster.SecretFile != SecretFile(file) {
		t.Errorf("configuration: %+v, %v", cfg, err)
	}
	if info, err := os.Stat(SecretFile(file)); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("secret: %v, %v", info, err)
	}
	if again, err := ReadSecret(file, ""); again != text || err != nil {
		t.Errorf("the secret is not kept: %q, %v", again, err)
	}
	if Check(file, text) == nil {
		t.Error("the configuration may be replaced")
	}
	if Check(file+".other", newSecret()) == nil {
		t.Error("the secret may be replaced")
	}
}

func TestInvalidNodeWritesNothing(t *testing.T) {
	dir := t.TempDir()
	if err := director("d_1").Write(filepath.Join(dir, "config.yaml"), newSecret()); err == nil {
		t.Error("the name is accepted")
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
		t.Errorf("wrote %v, %v", files, err)
	}
}
