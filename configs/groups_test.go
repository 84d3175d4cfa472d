package configs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestGroupsAreReadAndWritten(t *testing.T) {
	doc, err := ParseTable([]byte(`
groups:
  "null": {vips: ["2001:db8::6", 192.0.2.7], everywhere: true, serve: one, fallback: none}
  edge: {vips: [192.0.2.6], everywhere: true, serve: all, fallback: best}
services: []
`), "t.yaml")
	if err != nil {
		t.Fatal(err)
	}
	table, _ := doc.Table()
	const want = `groups:
  edge: {vips: ["192.0.2.6"], everywhere: true}
  "null": {vips: ["192.0.2.7", "2001:db8::6"], everywhere: true, serve: one, fallback: none}
services: []
`
	if got, _ := FormatTable(table.Document(), "yaml"); string(got) != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	for _, format := range []string{"yaml", "json"} {
		text, _ := FormatTable(table.Document(), format)
		again, err := ParseTable(text, format)
		if err != nil || !again.Groups.Equal(table.Groups()) {
			t.Errorf("%s is read as %v, %v", text, again.Groups, err)
		}
	}
}

func TestGroupsAreRefused(t *testing.T) {
	const edge = "edge: {vips: [192.0.2.6], everywhere: true}"
	var many, long []string
	for i := range ipvs.MaxGroupVIPs + 1 {
		long = append(long, fmt.Sprintf("10.0.%d.%d", i/256, i%256))
	}
	for i := range ipvs.MaxGroups + 1 {
		many = append(many, fmt.Sprintf("g%d: {vips: [%s], everywhere: true}", i, long[i]))
	}
	for text, want := range map[string]string{
		"[edge]":                                 "groups: want a mapping such as {edge: {vips",
		"{edge: }":                               "groups.edge: has no value; want a group such as",
		"{edge: {vips: }}":                       "groups.edge.vips: has no value; want a list of addresses",
		"{edge: {everywhere: true}}":             "groups.edge.vips: needs at least one address",
		"{edge: {owner: d1}}":                    "groups.edge.owner: unknown key; want one of vips, everywhere, serve, fallback",
		"{a: {vips: [10.9.0.1], serve: all}}":    "groups.a.serve: is for an anycast group",
		"{a: {vips: [{label: x}]}}":              "groups.a.vips[0].address: is missing",
		"{a: {vips: [10.9.0.1], failback: 30s}}": "t.yaml:2: groups.a.failback: needs prefer",
		"{edge: {serve: two}}":                   `groups.edge.serve: "two" is not one of [all one]`,

		"{edge: {vips: [192.0.2.6/24], everywhere: true}}":         "groups.edge.vips[0]: an anycast address has no subnet, network, label, routes or rules; write 192.0.2.6",
		"{edge: {vips: [127.0.0.1], everywhere: true}}":            "groups.edge.vips[0]: address 127.0.0.1 is a loopback address",
		"{Edge: {vips: [192.0.2.6], everywhere: true}}":            `"Edge" is not a name`,
		"{default: {vips: [192.0.2.6], everywhere: true}}":         "the name default is reserved",
		"{" + edge + ", z: {vips: [192.0.2.6], everywhere: true}}": "groups.z.vips[0]: duplicate: 192.0.2.6 is also in group edge",
		"{" + edge + "}\nvips: [{address: 192.0.2.6/24}]":          "t.yaml:3: vips[0].address: 192.0.2.6 is also in group edge",
		"{" + strings.Join(many, ", ") + "}":                       "257 groups, the limit is 256",
		"{a: {vips: [" + strings.Join(long, ", ") + "]}}":          "1025 addresses in all groups, the limit is 1024",
	} {
		if _, err := ParseTable([]byte("services: []\ngroups: "+text), "t.yaml"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s: got %.300v, want %s", text, err, want)
		}
	}
}

func TestGroupsOfSeveralFiles(t *testing.T) {
	a := TableFile{"a.yaml", []byte("services: []\ngroups: {edge: {vips: [192.0.2.6], everywhere: true}}")}
	for text, want := range map[string]string{
		"groups: {edge: {vips: [192.0.2.6], everywhere: true}, dns: {vips: [192.0.2.53], everywhere: true}}": "",

		"groups: {edge: {vips: [192.0.2.7], everywhere: true}}": "b.yaml:1: groups.edge: conflicts with a.yaml:2",
		"groups: {z: {vips: [192.0.2.6], everywhere: true}}":    "b.yaml:1: groups.z.vips[0]: duplicate",

		"services: [{service: 'tcp://192.0.2.6:80', destinations: [{address: '10.0.0.1:80', forward: masq}]}]": "b.yaml:1: services[0].destinations[0].forward: masq to 10.0.0.1:80 cannot work in the anycast group edge",
	} {
		doc, err := ParseTables(a, TableFile{"b.yaml", []byte(text)})
		if want == "" && (err != nil || len(doc.Groups) != 2 || doc.Groups[0].Name != "dns") || want != "" && !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, %v; want %q", text, doc.Groups, err, want)
		}
	}
}
