package keepalived_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const twoScripts = "vrrp_script w {\nscript /opt/w\n}\nvrrp_script r {\nscript /opt/r\n}\n"

// blocksOf returns the instances of a text like "A 10.9.0.7 state MASTER;priority 150|B - w". The second word is the address,
// or "-" for none. The lines w and r track those scripts. An instance that begins with vrrp_ or virtual_ is another block.
func blocksOf(instances, common string) (list []string) {
	for text := range strings.SplitSeq(instances, "|") {
		if strings.HasPrefix(text, "vrrp_") || strings.HasPrefix(text, "virtual_") {
			list = append(list, strings.ReplaceAll(text, ";", "\n")+"\n")
			continue
		}
		words := strings.SplitN(text+" ", " ", 3)
		block := "vrrp_instance " + words[0] + " {\n" + common
		if words[1] != "-" {
			block += "virtual_ipaddress {\n" + words[1] + "\n}\n"
		}
		for line := range strings.SplitSeq(strings.TrimSpace(words[2]), ";") {
			if line == "w" || line == "r" {
				line = "track_script {\n" + line + "\n}"
			}
			block += line + "\n"
		}
		list = append(list, block+"}\n")
	}
	return list
}

func unicast(own string, peers ...string) string {
	return "unicast_src_ip " + own + "\nunicast_peer {\n" + strings.Join(peers, "\n") + "\n}\n"
}

// owners returns the VIPs outside groups, and each group with its VIPs, prefer and failback, without "10.9.0.".
func owners(t *testing.T, im *keepalived.Import) string {
	t.Helper()
	table, err := im.Document.Table()
	if err != nil {
		t.Fatal(err)
	}
	var parts []string
	for _, v := range table.VIPs() {
		parts = append(parts, v.Prefix.Addr().String())
	}
	for _, g := range table.Groups() {
		text := fmt.Sprint(g.Name, g.VIPs)
		if len(g.Prefer) > 0 {
			text += fmt.Sprint(g.Prefer)
		}
		if g.Failback != 0 {
			text += g.Failback.String()
		}
		parts = append(parts, text)
	}
	return strings.ReplaceAll(strings.Join(parts, " "), "10.9.0.", "")
}

func losses(im *keepalived.Import) (list []string) {
	for _, n := range im.Notes {
		if n.Kind == keepalived.Lost {
			list = append(list, n.Reason)
		}
	}
	return list
}

func natService(vip, server string) string {
	return "virtual_server " + vip + " 80 {;protocol TCP;lb_kind NAT;real_server " + server + " 80 {;};}"
}

// TestBothHostsGetTheSameGroups imports the files of 10.9.0.11 and of 10.9.0.12, whose blocks are in the opposite order.
func TestBothHostsGetTheSameGroups(t *testing.T) {
	const (
		high, low = "state MASTER;priority 150", "state BACKUP;priority 100"
		a, b, c   = "A 10.9.0.7 ", "|B 10.9.0.8 ", "|C 10.9.0.9 "
		syncs     = "|vrrp_sync_group G {;group {;A;A6;};}|vrrp_sync_group H {;group {;B;B6;};}"
	)
	long := strings.Repeat("x", ipvs.MaxName)
	for name, test := range map[string]struct{ first, second, want, loss string }{ // without second, the files are alike
		"states":           {a + high + b + low, a + low + b + high, "a[7][11 12]30s b[8][12 11]30s", ""},
		"priorities":       {a + "priority 90" + b, a + b + "priority 90", "a[7][12 11]30s b[8][11 12]30s", ""},
		"all are MASTER":   {a + high + b + "state MASTER", a + "state MASTER" + b + high, "a[7][11 12]30s b[8][12 11]30s", ""},
		"equal priorities": {a + "state MASTER" + b, a + b + "state MASTER", "a[7][11 12] b[8][12 11]", ""},
		"nopreempt":        {a + high + ";nopreempt" + b + low, a + low + ";nopreempt" + b + high, "a[7][11 12] b[8][12 11]30s", ""},
		"preempt_delay":    {a + high + ";preempt_delay 5" + b + low + ";preempt_delay 0", a + low + ";preempt_delay 5" + b + high + ";preempt_delay 0", "a[7][11 12]5s b[8][12 11]1s", ""},
		"scripts":          {a + "w;" + high + b + "r;" + high, a + "w;" + low + b + "r;" + low, "a[7] b[8]", ""},
		"one script":       {a + "w" + b, "", "a[7] b[8]", ""},
		"the same script":  {a + "w" + b + "w", "", "7 8", ""},
		"two families":     {a + "priority 90|B fd00::8", "", "7 fd00::8", ""},
		"sync group":       {a + "w" + b + "r" + c + "|vrrp_sync_group G {;group {;A;B;};}", "", "c[9] g[7 8]", ""},
		"two families in each sync group": {
			a + "priority 150|A6 fd00::7 priority 150|B6 fd00::8" + b + syncs, a + "|A6 fd00::7|B6 fd00::8 priority 150" + b + "priority 150" + syncs,
			"g[7 fd00::7][11 12]30s h[8 fd00::8][12 11]30s", "",
		},
		"one MASTER in a sync group": {
			a + high + "|A6 fd00::7" + b + "|B6 fd00::8" + syncs, a + "|A6 fd00::7" + b + high + "|B6 fd00::8" + syncs,
			"g[7 fd00::7][11 12]30s h[8 fd00::8][12 11]30s", "",
		},
		"names": {
			"default 10.9.0.1 w|anycast 10.9.0.2|VI_1 10.9.0.3|vi_1 10.9.0.4|Wéb/1 10.9.0.5|% 10.9.0.6|" + long + "a 10.9.0.7|" + long + "b 10.9.0.8", "",
			"anycast-2[2] default-2[1] group[6] vi_1[3] vi_1-2[4] w-b-1[5] " + long[2:] + "-2[8] " + long + "[7]", "",
		},
		"an instance named like a sync group": {a + "w" + b + "|vrrp_sync_group A {;group {;B;};}", "", "a[7] a-2[8]", ""},
		"no address":                          {a + "w|B - r;notify_master /opt/up", "", "a[7]", ""},
		"two without addresses":               {a + "|B - r|C - w", "", "a[7]", "a group needs an address"},
		"an address in two instances":         {a + "w" + b + "r;virtual_ipaddress {;10.9.0.7;}", "", "a[7] b[8]", "on two hosts at once"},
		"only an address of another":          {a + "w|B 10.9.0.7 r", "", "a[7]", "on two hosts at once"},
		"NAT gateway":                         {a + "w|B 10.8.0.1/16" + c + "|" + natService("10.9.0.7", "10.8.1.21"), "", "a[10.8.0.1 7] c[9]", ""},
		"NAT gateway without a length":        {a + "w|B 10.8.0.1|" + natService("10.9.0.7", "10.8.0.21"), "", "10.8.0.1 7", ""},
		"two NAT gateways":                    {a + "w|B 10.8.0.1/24|C 10.8.0.2/24|" + natService("10.9.0.7", "10.8.0.21"), "", "a[7] b[10.8.0.1] c[10.8.0.2]", ""},
		"a route without its VIP":             {a + "w;virtual_routes {;10.7.0.0/24 via 10.8.0.254 dev eth1;}|B 10.8.0.1/24 interface eth1", "", "a[7] b[10.8.0.1]", "on eth1 that moves with A"},
		"a source in another group":           {a + "w;virtual_routes {;10.7.0.0/24 via 10.9.0.254 src 10.9.0.8;}" + b, "", "a[7] b[8]", "source is in another group"},
	} {
		t.Run(name, func(t *testing.T) {
			if test.second == "" {
				test.second = test.first
			}
			second := blocksOf(test.second, unicast("10.9.0.12", "10.9.0.11"))
			slices.Reverse(second)
			for host, blocks := range [][]string{blocksOf(test.first, unicast("10.9.0.11", "10.9.0.12")), second} {
				im := convert(t, twoScripts+strings.Join(blocks, ""), nil)
				got, lost := owners(t, im), strings.Join(losses(im), "\n")
				if got != test.want || im.Incomplete != nil || !strings.Contains(lost, test.loss) || test.loss == "" && lost != "" {
					t.Errorf("host %d: got %s, want %s and the loss %q; %v\n%s", host+1, got, test.want, test.loss, im.Incomplete, render(t, im))
				}
			}
		})
	}
}

func TestPreferWithoutTwoKnownHosts(t *testing.T) {
	const instances = "A 10.9.0.7 state MASTER;priority 150|B 10.9.0.8"
	for _, test := range []struct{ common, id, want, note string }{
		{"", "", "a[7][address-of-this-host address-of-the-other-host]30s b[8][address-of-the-other-host address-of-this-host]30s", "has placeholders"},
		{"unicast_peer {\n10.9.0.12\n}\n", "", "a[7][address-of-this-host 12]30s b[8][12 address-of-this-host]30s", "has placeholders"},
		{"@LB_1 debug 1\n@LB_2 debug 2\n", "LB_2", "a[7][address-of-lb-2 address-of-lb-1]30s b[8][address-of-lb-1 address-of-lb-2]30s", "has placeholders"},
		{unicast("10.9.0.11", "10.9.0.12", "10.9.0.13"), "", "a[7][11]30s b[8]", "does not say on which"},
	} {
		im, err := keepalived.Read([]byte(strings.Join(blocksOf(instances, test.common), "")), "keepalived.conf", keepalived.Options{ID: test.id})
		if err != nil {
			t.Fatal(err)
		}
		if got := owners(t, im); got != test.want || !noted(im, keepalived.Todo, test.note) {
			t.Errorf("got %s, want %s and a note with %q\n%s", got, test.want, test.note, render(t, im))
		}
	}
}

func TestMoreInstancesThanGroups(t *testing.T) {
	const n = ipvs.MaxOwnedGroups + 2
	for name, test := range map[string]struct {
		lines        string
		groups, rest int
		loss         bool
	}{
		"two sides":     {"priority 1%[2]d0", 2, 0, false},
		"all different": {"track_script {\nw weight %[1]d\n}", ipvs.MaxOwnedGroups, 2, true},
	} {
		var blocks []string
		for i := range n {
			blocks = append(blocks, fmt.Sprintf("vrrp_instance I%[1]d {\nvirtual_ipaddress {\n10.9.%[2]d.%[1]d\n}\n"+test.lines+"\n}\n", i+1, i%2))
		}
		im := convert(t, twoScripts+strings.Join(blocks, ""), nil)
		if len(im.Document.Groups) != test.groups || len(im.Document.VIPs.List) != test.rest || (losses(im) != nil) != test.loss {
			t.Errorf("%s:\n%s", name, render(t, im))
		}
		slices.Reverse(blocks)
		if diff := cmp.Diff(owners(t, im), owners(t, convert(t, twoScripts+strings.Join(blocks, ""), nil))); diff != "" {
			t.Errorf("%s, in the opposite order:\n%s", name, diff)
		}
	}
}

// TestGroupsLeaveNoRoomForAnycast: both kinds of group share one limit.
func TestGroupsLeaveNoRoomForAnycast(t *testing.T) {
	conf := strings.Join(blocksOf("A 10.9.0.7 state MASTER|B - virtual_ipaddress {;"+repeated(ipvs.MaxGroupVIPs-1, "ADDRESS;")+"}|"+
		`virtual_server 192.0.2.6 80 {;protocol TCP;lb_kind DR;quorum_up "ip addr add 192.0.2.6/32 dev lo";quorum_down "ip addr del 192.0.2.6/32 dev lo";real_server 10.9.0.21 80 {;};}`, ""), "")
	if im := convert(t, conf, nil); len(im.Document.Groups) != 2 || !noted(im, keepalived.Differs, "the groups are full") {
		t.Errorf("%d groups", len(im.Document.Groups))
	}
}

func TestNotesOfGroups(t *testing.T) {
	for instances, want := range map[string]string{
		"A 10.9.0.7 w|B 10.9.0.8|" + natService("10.9.0.7", "10.8.0.21"):                                                                            "check that it is in the same group",
		"A 10.9.0.7 w|B 10.9.0.8|virtual_server fwmark 1 {;lb_kind DR;persistence_timeout 60;real_server 10.9.0.21 80 {;};}":                        "addresses of only one group",
		"A 10.9.0.7 w;preempt_delay 9|B 10.9.0.8":                                                                                                   "add prefer: [THAT-HOST] and failback: 9s",
		"A 10.9.0.7 w|B 10.9.0.8|virtual_server 10.9.0.7 80 {;protocol TCP;lb_kind DR;real_server 10.9.0.21 80 {;TCP_CHECK {;bindto 10.9.0.8;};};}": "checks are sent from 10.9.0.8",
	} {
		if im := convert(t, twoScripts+strings.Join(blocksOf(instances, ""), ""), nil); !noted(im, keepalived.Todo, want) {
			t.Errorf("no note with %q in\n%s", want, render(t, im))
		}
	}
}
