package sysctlnote

import (
	"os"
	"path/filepath"
	"testing"
)

type values map[string]string

func (v values) Sysctl(name string) (string, error) { return v[name], nil }
func (v values) SetSysctl(name, value string) error { v[name] = value; return nil }

func TestRestoresAfterAnOlderRelease(t *testing.T) {
	kernel := values{"sloppy_tcp": "1"}
	n := Notes{kernel, t.TempDir()}
	if err := os.WriteFile(filepath.Join(n.Dir, "sloppy-tcp"), []byte("ipvs-ha has set net.ipv4.vs.sloppy_tcp\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	changed, err := n.Restore("sloppy_tcp")
	if left, _ := os.ReadDir(n.Dir); !changed || err != nil || kernel["sloppy_tcp"] != "0" || len(left) > 0 {
		t.Errorf("changed: %t, %v; the kernel has %v, the directory %v", changed, err, kernel, left)
	}
}
