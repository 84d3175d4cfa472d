package impact

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

const edge = "groups: {edge: {vips: [192.0.2.6], everywhere: true}}\n"

// anycast returns a service on the address of edge, with a server for each weight.
func anycast(keys string, weights ...int) string {
	var servers []string
	for i, w := range weights {
		servers = append(servers, fmt.Sprintf(`{address: "10.8.%d.%d:443", forward: tunnel, weight: %d}`, i/200, 21+i%200, w))
	}
	return fmt.Sprintf("services:\n- {service: 'tcp://192.0.2.6:443', destinations: [%s], %s}\n", strings.Join(servers, ", "), keys)
}

// expect checks that there is one warning, which has the text, or none for "". A blocking one begins with "!".
func expect(t *testing.T, name string, got []api.Warning, want string) {
	t.Helper()
	text, blocks := strings.CutPrefix(want, "!")
	if want == "" && len(got) > 0 || want != "" && (len(got) != 1 || got[0].Blocks != blocks || !strings.Contains(got[0].Code+" "+got[0].Message, text)) {
		t.Errorf("%s: got %+v, want %q", name, got, want)
	}
}

func TestWarningsAboutAnycastServices(t *testing.T) {
	const none, sticky, off = "services: []", "persistence: {timeout: 5m}", "sync: {enabled: false}\n"
	const other, marked = "- {service: 'tcp://192.0.2.6:80'}", "services: [{service: 'fwmark://7', destinations: [{address: '10.8.0.1:80', forward: masq}]}]"
	hundred := []int{99}
	for range 99 {
		hundred = append(hundred, 100)
	}
	mh := func(weights ...int) string { return edge + anycast("scheduler: mh", weights...) }
	for name, tt := range map[string]struct{ before, after, want string }{
		"recommended":          {none, edge + anycast("scheduler: mh, flags: [mh-port, mh-fallback]", 1), ""},
		"wlc with sync":        {none, edge + anycast("", 1, 100), ""},
		"no group":             {none, off + anycast("scheduler: sh, "+sticky, 1), ""},
		"persistence":          {none, edge + anycast(sticky, 1), "may split a client"},
		"persistence, mh":      {none, edge + anycast("scheduler: mh, "+sticky, 1), ""},
		"persistence, mh-port": {none, edge + anycast("scheduler: mh, flags: [mh-port], "+sticky, 1), "may split a client"},
		"one serves":           {none, strings.Replace(edge, "true", "true, serve: one", 1) + anycast(sticky, 1), ""},
		"all serve again":      {strings.Replace(edge, "true", "true, serve: one", 1) + anycast(sticky, 1), edge + anycast(sticky, 1), "may split a client"},
		"only the group":       {anycast(sticky, 1), edge + anycast(sticky, 1), "may split a client"},
		"no worse":             {edge + anycast(sticky, 1), edge + anycast(sticky, 2), ""},
		"sh":                   {none, edge + anycast("scheduler: sh", 1), "the order in which"},
		"lblc":                 {none, edge + anycast("scheduler: lblc", 1), "its own choices"},
		"fo":                   {none, edge + anycast("scheduler: fo", 1, 1, 2), ""},
		"fo with a tie":        {none, edge + anycast("scheduler: fo", 2, 1, 2), "the order in which"},
		"equal weights":        {none, mh(100, 100, 0), ""},
		"a common divisor":     {none, mh(100, 2000), ""},
		"large weights":        {none, mh(99, 100), "large weights"},
		"no room":              {none, mh(hundred...), "some get no client"},
		"sync off":             {edge + anycast("", 1), off + edge + anycast("", 1), "without sync, connections break"},
		"sync off, mh":         {none, off + mh(1), ""},
		"not prompt":           {none, "sync: {prompt: false}\n" + edge + anycast("", 1), "younger than 3 s"},
		"a mix":                {mh(1), mh(1) + other, "service tcp://192.0.2.6:80: unless all TCP services of groups use mh"},
		"a mix by mh":          {edge + anycast("", 1) + other, mh(1) + other, "service tcp://192.0.2.6:80: unless"},
		"an old mix":           {mh(1) + other, mh(2) + other, ""},
		"UDP is no mix":        {mh(1), mh(1) + strings.Replace(other, "tcp", "udp", 1), ""},
		"a mark":               {none, edge + marked, "marked packets"},
		"a mark and a VIP":     {none, edge + marked + "\nvips: [{address: 10.9.0.100}]", ""},
		"beside listed VIPs":   {none, mh(1) + "vips: [{address: 10.9.0.100}]", ""},
		"the group is removed": {mh(1) + "vips: []", anycast("scheduler: mh", 1) + "vips: []", "no-vip"},
	} {
		before := table(t, tt.before)
		expect(t, name, Of(state{before}, state{before.Replace(table(t, tt.after))}).Warnings, tt.want)
	}
}

func TestChangesOfGroups(t *testing.T) {
	const none, listed = "services: []\n", "vips: [{address: 192.0.2.6}]"
	for _, tt := range []struct {
		before, after, want string
		lost                int
	}{
		{none, edge + none, "group edge added, VIP 192.0.2.6 added", 0},
		{edge + none, none, "group edge removed, VIP 192.0.2.6 removed", 1},
		{edge + anycast("", 1), anycast("", 1) + "vips: []", "group edge removed, VIP 192.0.2.6 removed", 1},
		{edge + anycast("", 1), edge + none, "", 1},
		{edge + none, strings.Replace(edge, "edge", "renamed", 1) + none, "group edge removed, group renamed added", 0},
		{edge + none, strings.Replace(edge, "true", "true, serve: one, fallback: none", 1) + none, "group edge changed (serve: one, fallback: none)", 0},
		{edge + none, strings.Replace(edge, ".6", ".7", 1) + none, "group edge changed (gains VIP 192.0.2.7, loses VIP 192.0.2.6), VIP 192.0.2.6 removed, VIP 192.0.2.7 added", 1},
		{none + listed, edge + none, "group edge added, VIP 192.0.2.6 moved from the active director to an anycast group", 0},
		{edge + anycast("", 1), anycast("", 1), "group edge removed, VIP 192.0.2.6 moved from an anycast group to the active director", 0},
	} {
		before, after := table(t, tt.before), table(t, tt.after)
		if got, lost := Describe(VIPs(before, after)), Deleted(before, after).Total(); got != tt.want || lost != tt.lost {
			t.Errorf("%s\nto\n%s: %q and %d deletions, want %q and %d", tt.before, tt.after, got, lost, tt.want, tt.lost)
		}
	}
}

func TestDirectorsAboutGroups(t *testing.T) {
	vip, server := netip.MustParseAddr("192.0.2.6"), netip.MustParseAddr("10.8.0.22")
	const none = "services: []"
	one, two := edge+anycast("", 1), edge+anycast("", 1, 1)
	says := func(a netip.Addr, f Finding) Member { return Member{Answer: Answer{a: f}} }
	able, outside := Member{Answer: Answer{}}, says(vip, Finding{Obstacle: "outside"})
	present, abstains := says(vip, Finding{Obstacle: "there", Present: true}), says(vip, Finding{Obstacle: "no interface", Abstains: true, Present: true})
	for name, tt := range map[string]struct {
		before, after string
		d1, d2        Member
		want          string
	}{
		"all can":          {none, one, able, able, ""},
		"none can":         {none, one, outside, outside, "!no-director VIP 192.0.2.6: no director can take the address (d1, d2: outside)"},
		"one can":          {none, one, able, outside, "few-directors"},
		"forced before":    {one, one, outside, outside, "no-director"},
		"one is unsuited":  {none, one, able, says(vip, Finding{Obstacle: "subnet", Unsuited: true}), "!no-anycast VIP 192.0.2.6: anycast cannot work on every director (d2: subnet)"},
		"a node's address": {none, one, able, Member{Address: vip}, "!node-address"},
		"another program":  {none, one, able, says(vip, Finding{Present: true}), "in-use"},
		"a VIP so far":     {anycast("", 1), one, able, says(vip, Finding{Present: true}), ""},
		"silent":           {none, one, able, Member{Silent: "away"}, "unchecked VIP"},

		"a new server":             {one, two, able, says(server, Finding{Server: true}), "!no-anycast server 10.8.0.22: this is the director d2"},
		"a new group for a server": {anycast("", 1, 1), two, able, says(server, Finding{Server: true}), "!no-anycast"},
		"a cluster address":        {one, two, able, Member{Address: server, Answer: Answer{}}, "!no-anycast"},
		"a witness":                {one, two, able, Member{Address: server}, ""},
		"an old server":            {two, edge + anycast("", 1, 0), able, says(server, Finding{Server: true}), ""},
		"a server, silent":         {one, two, able, Member{Silent: "away"}, "unchecked server"},

		"to the active director": {one, anycast("", 1), present, present, ""},
		"to nobody":              {one, anycast("", 1), abstains, abstains, "!no-director"},
	} {
		tt.d1.Name, tt.d2.Name = "d1", "d2"
		before := table(t, tt.before)
		expect(t, name, Ask(before, before.Replace(table(t, tt.after)), true).Judge([]Member{tt.d1, tt.d2}), tt.want)
	}
	if q := Ask(table(t, one), table(t, edge+anycast("", 2)), false); !q.Empty() {
		t.Errorf("a new weight asks %+v", q)
	}
}
