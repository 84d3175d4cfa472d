package keepalived_test

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/keepalived"
)

func TestTheSecretOnlyNeedsToBeUncommented(t *testing.T) {
	const file = "vrrp_instance a {\n interface eth0\n virtual_router_id 7\n unicast_src_ip 10.9.0.11\n unicast_peer {\n 10.9.0.12\n }\n virtual_ipaddress {\n 10.9.0.100\n }\n}\n"
	im, err := keepalived.Read([]byte(file), "keepalived.conf", keepalived.Options{})
	if err != nil || len(im.Nodes) != 2 || !noted(im, keepalived.Todo, "secret_file") {
		t.Fatalf("%+v, %v", im, err)
	}
	for _, n := range im.Nodes {
		for text, want := range map[string]string{n.YAML: "", strings.Replace(n.YAML, "# secret_file", "secret_file", 1): "/etc/ipvs-ha/secret"} {
			if cfg, err := configs.Parse([]byte(text+"node: lb1\n"), "config.yaml"); err != nil || cfg.Cluster.SecretFile != want {
				t.Errorf("secret_file %q, %v; want %q\n%s", cfg.Cluster.SecretFile, err, want, text)
			}
		}
	}
}
