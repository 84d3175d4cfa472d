package configs

import (
	"strings"
	"testing"
)

func TestSNATAndPortLists(t *testing.T) {
	const want = `services:
  - service: tcp+udp://[2001:db8::100]:53
    snat: ["2001:db8::101"]
    destinations:
      - {address: "[2001:db8::21]:0", forward: masq, weight: 1}
  - service: tcp://10.9.0.100:80,443
    snat: auto
    destinations:
      - {address: "10.9.0.21:0", forward: masq, weight: 1}
  - service: udp://10.9.0.100:7000-7009
    destinations:
      - {address: "10.9.0.21:0", forward: droute, weight: 1}
`
	doc, err := ParseTable([]byte(`services:
  - {service: "TCP+UDP://[2001:db8::100]:53", snat: ["2001:db8::101"], destinations: ["[2001:db8::21]"]}
  - destinations: [10.9.0.21]
    service: tcp://10.9.0.100:443, 80
    snat: Auto
  - {service: udp://10.9.0.100:7000-7009, snat: false, destinations: [10.9.0.21]}
`), "t")
	if err != nil {
		t.Fatal(err)
	}
	for _, format := range []string{"yaml", "json"} {
		text, _ := FormatTable(doc, format)
		again, err := ParseTable(text, format)
		if got := string(formatYAML(again)); err != nil || got != want {
			t.Errorf("after %s: %v\n%s", format, err, got)
		}
	}
	for service, says := range map[string]string{
		`{service: tcp://10.9.0.100:80,443,8443}`:                                                       "a port list needs quotes",
		`{service: tcp://10.9.0.100:80, snat: []}`:                                                      "omit snat",
		`{service: tcp://10.9.0.100:80, snat: [10.9.0.1, 10.9.0.1]}`:                                    "in the list twice",
		`{service: tcp://10.9.0.100:80, snat: web}`:                                                     "such as [10.9.0.101,",
		`{service: tcp://10.9.0.100:80, snat: [auto]}`:                                                  `snat[0]: "auto" is not an IP address`,
		`{service: tcp://10.9.0.100:80, snat: auto, destinations: [{address: 10.9.0.21, forward: dr}]}`: "destinations[0].forward: 10.9.0.21:80 has droute, but snat needs masq",
		`{service: "tcp://10.9.0.100:80,443"}, {service: tcp://10.9.0.100:443}`:                         "services[0].service: shares a port with tcp://10.9.0.100:443",
	} {
		if _, err := ParseTable([]byte("services: ["+service+"]"), "t"); err == nil || !strings.Contains(err.Error(), says) || strings.Contains(err.Error(), "want one of") {
			t.Errorf("%s: %v, want %s", service, err, says)
		}
	}
}

func TestFailbackOfAGroupInSeconds(t *testing.T) {
	table, err := ParseTable([]byte("groups: {web: {vips: [10.9.0.101], prefer: [d1], failback: 30}}\nservices: []"), "t")
	if err != nil || table.Groups[0].Failback.String() != "30s" {
		t.Errorf("%v, %v", table.Groups, err)
	}
}
