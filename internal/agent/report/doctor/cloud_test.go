package doctor

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

func TestCloudHelpers(t *testing.T) {
	const dir = "/systemd/network/70-ens5.network.d/"
	cfg := configs.VIP{Interface: "ens5"}
	cfg.Attach.Run = []string{"/bin/true"}
	for files, want := range map[string]string{
		"run" + dir + "eni.conf":                                      "amazon-ec2-net-utils",
		"run" + dir + "eni.conf etc" + dir + "ec2net_alias.conf":      "",
		"run/systemd/network/70-ens6.network.d/eni.conf":              "",
		"etc/systemd/system/timers.target.wants/nm-cloud-setup.timer": "nm-cloud-setup",
	} {
		root := fstest.MapFS{}
		for name := range strings.FieldsSeq(files) {
			root[name] = &fstest.MapFile{}
		}
		got := ""
		for _, f := range cloudHelpers(root, cfg) {
			got += f.Object
		}
		if got != want || len(cloudHelpers(root, configs.VIP{Interface: "ens5"})) > 0 {
			t.Errorf("%s: %q, want %q, and only with vip.attach", files, got, want)
		}
	}
}
