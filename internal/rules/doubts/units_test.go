package doubts

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

func parse(t *testing.T, keys string) configs.Config {
	t.Helper()
	cfg, err := configs.Parse([]byte("node: a\ncluster: {name: lb, address: 10.9.0.11, expect: 1}\nvip: {interface: eth0}\n"+keys), "f")
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

func TestUnits(t *testing.T) {
	for unit, want := range map[string]string{
		"getty@.service": "is a template", "php*.service": "is a pattern", "HAProxy.Service": "two types",
		"haproxy": "", "getty@tty1": "", "-.mount": "", "nginx.socket": "", "php8.2-fpm": "",
	} {
		found := Units(parse(t, "track: [{interface: eth0}, {unit: '"+unit+"'}]").Track)
		named := len(found) == 1 && found[0].Key == "track[1].unit" && strings.Contains(found[0].Message, want)
		if want == "" && len(found) > 0 || want != "" && !named {
			t.Errorf("%s: %+v, want %q", unit, found, want)
		}
	}
}
