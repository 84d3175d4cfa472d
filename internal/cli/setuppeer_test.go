package cli

import (
	"os"
	"strings"
	"testing"
)

func TestSetupPeerStandsForFourFlags(t *testing.T) {
	c := newCLI(t)
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", "unix:path="+t.TempDir()+"/none")
	for _, more := range []string{"", "--changes-alone", "--yes --pair", "--program haproxy --initial-vip 10.9.0.100 --cluster web"} {
		rest := " --interface lo " + more
		dir, _, out := c.setUp(strings.Fields("--peer 10.9.0.12" + rest)...)
		c.step("setup --node n1 --config "+dir+"/config.yaml --yes --others 10.9.0.12 --pair --changes-alone"+rest, exitOK, "no change")
		if _, second, _ := c.setUp(printed(t, out, false)...); !second.Cluster.Pair || !second.Cluster.ChangesAlone {
			t.Errorf("%s: the second host gets %+v", more, second.Cluster)
		}
	}
}

func TestSetupPeerRefusesMistakes(t *testing.T) {
	c := newCLI(t)
	dir := t.TempDir()
	for rest, says := range map[string]string{
		"":                    "--peer is empty",
		"127.0.0.1":           "127.0.0.1 is this host",
		"none":                "one other host, not 0",
		"10.9.0.12,10.9.0.13": "one other host, not 2",
		"10.9.0":              "--peer: ",

		"10.9.0.12 --peer 10.9.0.13":            "only once",
		"10.9.0.12 --others 10.9.0.13":          "--peer and --others",
		"10.9.0.12 --join 10.9.0.13":            "--peer is for the first host",
		"10.9.0.12 --witness-address 10.9.0.13": "has no witness",
		"10.9.0.12 --changes-alone=no":          "includes --changes-alone",
		"10.9.0.12 --vip none":                  "a pair needs an interface",
		"10.9.0.12 --service-only":              "no effect",
	} {
		c.step("setup --interface lo --config "+dir+"/config.yaml --peer="+rest, exitUsage, says)
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
		t.Errorf("the refusals have left %v, %v", files, err)
	}
}
