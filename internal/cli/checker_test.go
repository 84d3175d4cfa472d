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
		text := "node: d1\ncluster: {name: lb, address: 127.0.0.1, expect: 1, secret_file: none}\nhooks: {stop: [" + program + "]}\n"
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, errOut, code := newCLI(t).run("", "agent", "--check", "--config", file)
		if code != 0 || (errOut == "") != (want == "") || !strings.Contains(errOut, want) {
			t.Errorf("%s: exit status %d and %q, want %q", program, code, errOut, want)
		}
	}
}

func TestCheckAndValidateOfTheSecretKey(t *testing.T) {
	dir, used := t.TempDir(), t.TempDir()
	file, secret := filepath.Join(dir, "config.yaml"), filepath.Join(dir, "secret")
	write := func(path, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(secret, "Zk3q8Jw1vXb7Rr0yTn5uLc2mHs9dPa4eGi6oVf+WxYA=\n")
	write(filepath.Join(used, "node.json"), `{"id": "0123456789abcdef", "cluster": "lb", "cluster_id": "fedcba9876543210"}`)

	for _, tt := range []struct {
		keys, data string
		warns      bool
		code       int
	}{
		{"expect: 1", dir, true, exitFailed},
		{"expect: 1, join: [127.0.0.1]", dir, true, exitFailed},
		{"expect: 1", used, true, exitOK},
		{"expect: 3, join: [127.0.0.2]", dir, true, exitOK}, // it may be meant for a running cluster
		{"expect: 1, secret_file: none", dir, false, exitOK},
		{"expect: 1, secret_file: " + secret, dir, false, exitOK},
	} {
		write(file, "node: d1\ndata_dir: "+tt.data+"\ncluster: {name: lb, address: 127.0.0.1, "+tt.keys+"}\n")
		for command, want := range map[string]int{"agent --check --config": tt.code, "validate -f": exitOK} {
			_, errOut, code := newCLI(t).run("", append(strings.Fields(command), file)...)
			if code != want || strings.Contains(errOut, "cluster.secret_file: is missing") != tt.warns {
				t.Errorf("%s with %s: exit status %d and %q", command, tt.keys, code, errOut)
			}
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
