package cli

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

func TestWordsAsTyped(t *testing.T) {
	c := newCLI(t)
	for _, args := range []string{
		"service add UDP://10.9.0.100:53 -s SH --flags OPS,SH_PORT --vip=No --persistence-timeout 1d --engine SIP --name Dns --wait ALL",
		"destination add Dns 10.9.0.21 --forward NAT",
		"destination add Udp://10.9.0.100:53 10.9.0.22 --forward tun --tunnel-type GRE --tunnel-checksum Csum",
	} {
		c.must("", strings.Fields(args)...)
	}
	c.want("get", `# revision 3
services:
  - service: udp://10.9.0.100:53
    name: "Dns"
    vip: false
    scheduler: sh
    persistence: {timeout: 24h, engine: sip}
    flags: [one-packet, sh-port]
    destinations:
      - {address: "10.9.0.21:53", forward: masq, weight: 1}
      - {address: "10.9.0.22:53", forward: tunnel, weight: 1, tunnel: {type: gre, checksum: csum}}
`, c.must("", "get", "-o", "YAML", "--timeout", "1min"))
}

func TestNamesAreEscaped(t *testing.T) {
	c := newCLI(t)
	const key = "tcp://10.9.0.100:80"
	c.must("", "service", "add", key, "--name", "a\u202eb")
	for _, args := range []string{"get", "get -o json", "service delete " + key} {
		out, errOut, _ := c.run("", strings.Fields(args)...)
		if all := out + errOut; strings.Contains(all, "\u202e") || !strings.Contains(strings.ToLower(all), `a\u202eb`) {
			t.Errorf("%s: %q", args, all)
		}
	}
}

func TestColumns(t *testing.T) {
	var out strings.Builder
	w := session.NewColumns(&out)
	if _, err := w.Write([]byte("商店\t1\nabc\t2\n\x1bc\t3\n")); err != nil || w.Flush() != nil {
		t.Fatal(err)
	}
	if want := "商店   1\nabc    2\n\\x1bc  3\n"; out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}
