package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestCheckWarnsOfPrograms(t *testing.T) {
	file := filepath.Join(t.TempDir(), "config.yaml")
	for program, want := range map[string]string{"/bin/sh": "", "/bin/sh -c true": "is missing", file: "is not executable"} {
		text := "node: d1\ncluster: {name: lb, address: 127.0.0.1, expect: 1}\nhooks: {stop: [" + program + "]}\n"
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, errOut, code := newCLI(t).run("", "agent", "--check", "--config", file)
		if code != 0 || (errOut == "") != (want == "") || !strings.Contains(errOut, want) {
			t.Errorf("%s: exit status %d and %q, want %q", program, code, errOut, want)
		}
	}
}

func TestCheckWarnsOfMissingSecret(t *testing.T) {
	file, secret := filepath.Join(t.TempDir(), "config.yaml"), filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("Zk3q8Jw1vXb7Rr0yTn5uLc2mHs9dPa4eGi6oVf+WxYA=\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for keys, want := range map[string]bool{"address: 10.9.0.11": true, "address: 127.0.0.1": false, "address: 10.9.0.11, secret_file: " + secret: false} {
		if err := os.WriteFile(file, []byte("node: d1\ncluster: {name: lb, expect: 1, "+keys+"}\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		_, errOut, code := newCLI(t).run("", "agent", "--check", "--config", file)
		if code != 0 || strings.Contains(errOut, "secret_file is not set") != want {
			t.Errorf("%s: exit status %d and %q", keys, code, errOut)
		}
	}
}

// Without the order, a host that shuts down may stop the checker before the agent's last hooks.
func TestCheckerStopsAfterTheAgent(t *testing.T) {
	unit, err := os.ReadFile("../../configs/ipvs-ha-checker.service")
	if err != nil || !slices.Contains(strings.Split(string(unit), "\n"), "Before=ipvs-ha.service") {
		t.Errorf("the checker's unit lacks Before=ipvs-ha.service: %v", err)
	}
}
