package impact

import (
	"net/netip"
	"testing"
)

const (
	noServices = "services: []\n"
	webGroup   = "groups: {web: {vips: [10.9.0.101]}}\n"
)

func TestDirectorsAboutOwners(t *testing.T) {
	prefer := func(list string) string { return "groups: {web: {vips: [10.9.0.101], prefer: [" + list + "]}}\n" }
	const check = "checks: {c: {tcp: {}, source: inside}}\n"
	source := Settings{Sources: map[string][]netip.Addr{"inside": {netip.MustParseAddr("10.9.0.101")}}}
	for name, tt := range map[string]struct {
		before, after string
		d1            Settings
		want          string
	}{
		"plain":            {"", prefer("d1, 10.9.0.11"), source, ""},
		"no member":        {webGroup, prefer("d9"), Settings{}, "no-member group web: prefer names d9, which is no member"},
		"known before":     {prefer("d9"), prefer("d9, d1"), Settings{}, ""},
		"a witness":        {webGroup, prefer("w"), Settings{}, "is a witness"},
		"backup_only":      {"", webGroup, Settings{BackupOnly: true}, "!no-group group web: with the sysctl"},
		"without sync":     {"", webGroup + "sync: {enabled: false}\n", Settings{BackupOnly: true}, ""},
		"hold":             {"", webGroup, Settings{Holds: true}, "odd-group group web: on_quorum_loss"},
		"a source moves":   {check, check + webGroup, source, "!10.9.0.101 is the source inside"},
		"a new source":     {webGroup, check + webGroup, source, "!10.9.0.101 is the source inside"},
		"a node's address": {"", "groups: {web: {vips: [10.9.0.11]}}\n", Settings{}, "!node-address"},
	} {
		q, answer := Ask(table(t, tt.before+noServices), table(t, tt.after+noServices), false), Answer{}
		q.Owned.Examine(tt.d1, answer)
		expect(t, name, q.Judge([]Member{{Name: "d1", Address: netip.MustParseAddr("10.9.0.11"), Answer: answer}, {Name: "w", Witness: true}}), tt.want)
	}
}

func TestWarningsAboutOwners(t *testing.T) {
	service := func(host, keys string) string {
		return "- {service: 'tcp://10.9.0." + host + ":80', destinations: [{address: '10.1.0.21:8" + host + "', forward: masq}], " + keys + "}\n"
	}
	one := "services:\n" + service("101", "")
	two := one + service("100", "")
	const routed = "{address: 10.9.0.101, routes: [{to: default, via: 10.9.0.1}]}"
	for name, tt := range map[string]struct{ before, after, want string }{
		"masq":                  {noServices, webGroup + one, ""},
		"not anycast":           {noServices, webGroup + "services:\n" + service("101", "scheduler: sh"), ""},
		"a new service":         {webGroup + one, webGroup + two, "odd-group server 10.1.0.21: the groups default, web may have different owners"},
		"a new group":           {two, webGroup + two, "may have different owners"},
		"shared before":         {webGroup + two, webGroup + two + service("102", ""), ""},
		"the gateway stays":     {noServices, webGroup + one + "vips: [10.1.0.1/24]", "if the gateway is the VIP 10.1.0.1"},
		"the gateway moves":     {noServices, "groups: {web: {vips: [10.9.0.101, 10.1.0.2/24]}}\n" + one + "vips: [10.1.0.1/24]", ""},
		"a route stays":         {"vips: [" + routed + "]\n" + noServices, "groups: {web: {vips: [" + routed + "]}}\n" + noServices, ""},
		"another owner's route": {"groups: {web: {vips: [" + routed + "]}}\n" + noServices, webGroup + "vips: [{address: 10.9.0.100, routes: [{to: default, via: 10.9.0.1}]}]\n" + noServices, "lost-route"},
	} {
		before := table(t, tt.before)
		expect(t, name, Of(state{before}, state{before.Replace(table(t, tt.after))}).Warnings, tt.want)
	}
}
