package keepalived_test

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
)

func TestEveryNodeNamesTheSecret(t *testing.T) {
	const file = "vrrp_instance a {\n interface eth0\n virtual_router_id 7\n unicast_src_ip 10.9.0.11\n unicast_peer {\n 10.9.0.12\n }\n virtual_ipaddress {\n 10.9.0.100\n }\n}\n"
	im, err := keepalived.Read([]byte(file), "keepalived.conf", keepalived.Options{})
	if err != nil || len(im.Nodes) != 2 || !noted(im, keepalived.Todo, "> /etc/ipvs-ha/secret") {
		t.Fatalf("%+v, %v", im, err)
	}
	for _, n := range im.Nodes {
		if cfg, err := configs.Parse([]byte(n.YAML+"node: lb1\n"), "config.yaml"); err != nil || cfg.Cluster.SecretFile != "/etc/ipvs-ha/secret" {
			t.Errorf("secret_file %q, %v\n%s", cfg.Cluster.SecretFile, err, n.YAML)
		}
	}
}

// TestNotesAboutUnnamedHostsLeadToACluster follows each choice of the notes for a file that names no other host.
// TestImportOfAPair in internal/cli follows the advice to use --peer.
func TestNotesAboutUnnamedHostsLeadToACluster(t *testing.T) {
	const service = "virtual_server 10.9.0.100 80 {\n protocol TCP\n real_server 10.9.0.21 80 {\n }\n}\n"
	instance := pairInstance("a", "eth0", "10.9.0.100", "")
	for _, tt := range []struct {
		file, advice string
		edits        []string // old and new texts
		nodes        int      // whose configurations are used
		expect       int
	}{
		{instance, "two directors and a witness", nil, 3, 3},
		{service, "two directors and a witness", nil, 3, 3},
		{instance, "three or more directors, leave the witness out", nil, 2, 3},
		{service, "set expect: 1, and delete join", []string{"expect: 3", "expect: 1", "join: [ADDRESS-OF-THIS-HOST, ADDRESS-OF-THE-OTHER-HOST], ", ""}, 1, 1},
	} {
		im, err := keepalived.Read([]byte(tt.file), "keepalived.conf", keepalived.Options{})
		if err != nil || !noted(im, keepalived.Todo, tt.advice) {
			t.Fatalf("no note says %q: %v", tt.advice, err)
		}

		addresses := []string{"ADDRESS-OF-THIS-HOST", "10.9.0.11", "ADDRESS-OF-THE-OTHER-HOST", "10.9.0.12", "ADDRESS-OF-THE-WITNESS", "10.9.0.13"}
		for i, n := range im.Nodes[:tt.nodes] {
			text := strings.NewReplacer(append(tt.edits, addresses...)...).Replace(n.YAML)
			cfg, err := configs.Parse([]byte(text+"node: n\n"), "config.yaml")
			fits := cfg.Cluster.Expect == tt.expect && cfg.Cluster.Address.String() == addresses[2*i+1] && (len(cfg.Cluster.Join) == 0) == (tt.expect == 1)
			if err != nil || !fits || (cfg.Role == configs.Witness) != (i == 2) {
				t.Errorf("%s: the %s: %v\n%s", tt.advice, n.Title, err, text)
			}
		}
	}
}

func TestTheNoteCreatesAPrivateSecret(t *testing.T) {
	im, err := keepalived.Read([]byte(pairInstance("a", "eth0", "10.9.0.100", "")), "keepalived.conf", keepalived.Options{})
	if err != nil {
		t.Fatal(err)
	}
	file := t.TempDir() + "/secret"
	command := strings.Replace(regexp.MustCompile(`\(umask .*?\)`).FindString(render(t, im)), "/etc/ipvs-ha/secret", file, 1)
	if out, err := exec.Command("sh", "-ec", command).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}

	data, _ := os.ReadFile(file) // Stat reports a missing file
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%q has made %v, %v", command, info, err)
	}
	if _, err := secret.Parse(data); err != nil {
		t.Errorf("the agent refuses the secret: %v", err)
	}
}
