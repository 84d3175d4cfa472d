package keepalived_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
)

func convert(t *testing.T, conf string, files keepalived.Files) *keepalived.Import {
	t.Helper()
	im, err := keepalived.Read([]byte(conf), "keepalived.conf", keepalived.Options{Files: files})
	if err != nil {
		t.Fatal(err)
	}
	return im
}

// vrrp returns an instance with the router id and the address 10.9.0.id, and more lines.
func vrrp(name string, id int, more string) string {
	return fmt.Sprintf("vrrp_instance %s {\ninterface eth0\nvirtual_router_id %d\nvirtual_ipaddress {\n10.9.0.%[2]d\n}\n%s\n}\n", name, id, more)
}

func noted(im *keepalived.Import, kind keepalived.Kind, text string) bool {
	return slices.ContainsFunc(im.Notes, func(n *keepalived.Note) bool { return n.Kind == kind && strings.Contains(n.Reason, text) })
}

func TestSyncID(t *testing.T) {
	for _, test := range []struct {
		daemon, inB string
		id          int  // 0: keepalived does not sync
		restart     bool // keepalived's id is 0
	}{
		{"lvs_sync_daemon eth0 A", "", 7, false},
		{"lvs_sync_daemon eth0 inst B", "", 8, false},
		{"lvs_sync_daemon eth0 B 30", "", 30, false},
		{"lvs_sync_daemon eth0 B ttl 2 id 30", "", 30, false},
		{"lvs_sync_daemon eth0 B id 300", "", 8, false},
		{"lvs_sync_daemon eth0 B id 0", "", 8, true},
		{"lvs_sync_daemon eth0", "", 7, true},
		{"", "lvs_sync_daemon_interface eth0", 8, true},
		{"lvs_sync_daemon eth0 b", "", 0, false},
	} {
		im := convert(t, "global_defs {\n"+test.daemon+"\n}\n"+vrrp("A", 7, "")+vrrp("B", 8, test.inB)+oneService, nil)
		id := 0
		if sync := im.Document.Sync; sync != nil {
			id = sync.ID
		}
		if restart := noted(im, keepalived.Todo, fmt.Sprint("--syncid ", id)); id != test.id || restart != test.restart {
			t.Errorf("%+v: id %d, restart %t", test, id, restart)
		}
	}
}

func TestEveryVIPIsAllowed(t *testing.T) {
	var scattered string
	for i := range 200 {
		scattered += fmt.Sprintf("10.%d.0.1\n2001:db8:%x::1\n", i, i*7)
	}
	for name, test := range map[string]struct {
		addresses string
		exact     bool
	}{"few": {"198.51.100.5/24\n10.9.0.3\nfd00::5\n", true}, "adjacent": {repeated(1000, "ADDRESS\n"), true}, "scattered": {scattered, false}} {
		im := convert(t, "vrrp_instance A {\nunicast_src_ip 10.9.0.11\nunicast_peer {\n10.9.0.12\n}\nvirtual_ipaddress_excluded {\n"+test.addresses+"}\n}\n", nil)
		config, err := configs.Parse([]byte(im.Nodes[0].YAML+"node: lb1\n"), name)
		if err != nil {
			t.Fatal(err)
		}
		allows := func(a netip.Addr) bool {
			return slices.ContainsFunc(config.VIP.Allow, func(p netip.Prefix) bool { return p.Contains(a) })
		}
		for text := range strings.FieldsSeq(test.addresses) {
			if text, _, _ := strings.Cut(text, "/"); !allows(netip.MustParseAddr(text)) {
				t.Errorf("%s: %s is not in %v", name, text, config.VIP.Allow)
			}
		}
		if wide := noted(im, keepalived.Differs, "covers more addresses"); wide == test.exact || test.exact && allows(netip.MustParseAddr("10.1.3.232")) {
			t.Errorf("%s: %v, with a note: %t", name, config.VIP.Allow, wide)
		}
	}
}

func TestLosses(t *testing.T) {
	const scripts = "vrrp_script w {\nscript /opt/w\n}\nvrrp_script r {\nscript /opt/r\n}\n"
	const w, r, group = "track_script {\nw\n}", "track_script {\nr\n}", "vrrp_sync_group G {\ngroup {\nA\nB\n}\n}\n"
	peer := func(own, other string) string { return "unicast_src_ip " + own + "\nunicast_peer {\n" + other + "\n}" }
	for name, test := range map[string]struct{ conf, want string }{ // want is empty: no loss
		"the same script":    {scripts + vrrp("A", 7, w) + vrrp("B", 8, w), ""},
		"scripts in a group": {scripts + group + vrrp("A", 7, w) + vrrp("B", 8, r), ""},
		"other peers":        {vrrp("A", 7, peer("10.9.0.11", "10.9.0.12")) + vrrp("B", 8, peer("10.9.0.11", "10.9.0.13")), "runs on other hosts"},
		"another network":    {vrrp("A", 7, peer("10.9.0.11", "10.9.0.12")) + vrrp("B", 8, peer("10.8.0.11", "10.8.0.12")), ""},
		"link-local":         {vrrp("A", 7, "virtual_ipaddress_excluded {\nfe80::1/64\n}"), "link-local"},
		"virtual MAC":        {vrrp("A", 7, "use_vmac"), "virtual MAC"},
		"MAC of an address":  {vrrp("A", 7, "virtual_ipaddress_excluded {\n10.9.0.9 use_vmac\n}"), "virtual MAC"},
		"SNMP":               {"global_defs {\nenable_snmp_rfcv3\n}\n" + vrrp("A", 7, ""), "SNMP"},
		"traps":              {"global_defs {\nenable_traps\n}\n" + vrrp("A", 7, ""), "SNMP"},
		"no_accept":          {vrrp("A", 7, "no_accept"), "firewall rule"},
	} {
		im := convert(t, test.conf, nil)
		if noted(im, keepalived.Lost, test.want) != (test.want != "") || im.Incomplete != nil {
			t.Errorf("%s: want the loss %q, and a complete result: %v\n%s", name, test.want, im.Incomplete, render(t, im))
		}
	}
}

func TestIncomplete(t *testing.T) {
	const check = "virtual_server ADDRESS 80 {\nprotocol TCP\nreal_server 10.9.0.21 80 {\nHTTP_GET {\nurl {\npath /a/path/that/is/long/enough/for/NUMBER\n}\n}\n}\n}\n"
	files := memory{}.with("loop", "include loop\n").with("d/other", "")
	for name, test := range map[string]struct{ conf, want string }{ // want is empty: complete
		"nothing understood": {"virtual_server www 80 {\n" + checkedServer + "}\n", "no service and no VIP"},
		"placeholder":        {"vrrp_instance A {\nvirtual_ipaddress {\n@VIP@\n<VIP>\n}\n}\n", "no service and no VIP"},
		"variable":           {vrrp("A", 7, "priority $PRIORITY"), "no line defines this parameter"},
		"missing file":       {"include missing\n" + oneService, "no file matches missing"},
		"missing directory":  {"include e/*.conf\n" + oneService, "no file matches e/*.conf"},
		"empty directory":    {"include d/*.conf\n" + oneService, ""},
		"loop":               {"include loop\n" + oneService, "loop includes itself"},
		"many checks":        {repeated(950, check), "check is left out"},
		"many VIPs":          {growing["addresses"](1025), "1024 VIPs"},
		"interface":          {vrrp("A", 7, "interface eth0:1"), "not the name of an interface"},
		"refused setting":    {vrrp("A", 7, `notify_master "/opt/x a\0"`), "which refuses it"},
	} {
		im := convert(t, test.conf, files)
		if (im.Incomplete != nil) != (test.want != "") || !strings.Contains(fmt.Sprint(im.Incomplete), test.want) {
			t.Errorf("%s: got %v, want %q", name, im.Incomplete, test.want)
		}
		checkNode(t, im.Nodes[0])
	}
}

func TestIncludesCountDepth(t *testing.T) {
	files := memory{}.with("pool", checkedServer)
	for i := range 100 {
		files.with(fmt.Sprintf("v/%d.conf", i), fmt.Sprintf("virtual_server 10.9.0.%d 80 {\nprotocol TCP\ninclude ../pool\n}\n", i+1))
		files.with(fmt.Sprint("deep", i), fmt.Sprint("include deep", i+1))
	}
	if im := convert(t, "include v/*.conf\n", files); len(im.Document.Services) != 100 || im.Incomplete != nil {
		t.Errorf("%d services, want 100; %v", len(im.Document.Services), im.Incomplete)
	}
	_, err := keepalived.Read([]byte("include deep0\n"+oneService), "keepalived.conf", keepalived.Options{Files: files})
	if err == nil || !strings.Contains(err.Error(), "more than 64 files deep") {
		t.Errorf("got %v", err)
	}
}

func TestOtherEncodings(t *testing.T) {
	want := convert(t, oneService, nil).Document.Services[0]
	for _, conf := range []string{"\ufeff" + oneService, "\xff\xfe" + strings.Join(strings.Split(oneService, ""), "\x00") + "\x00"} {
		im := convert(t, conf, nil)
		if len(im.Document.Services) != 1 || fmt.Sprint(im.Document.Services[0]) != fmt.Sprint(want) || !noted(im, keepalived.Differs, "misreads") {
			t.Errorf("%q:\n%s", conf, render(t, im))
		}
	}
}

func TestCommentInLatin1(t *testing.T) {
	for _, mark := range []string{"", "\ufeff"} {
		if im := convert(t, mark+"# caf\xe9\n"+oneService, nil); len(im.Document.Services) != 1 || im.Incomplete != nil {
			t.Errorf("after %q:\n%s", mark, render(t, im))
		}
	}
}

func TestIncludedFileThatIsNotText(t *testing.T) {
	im := convert(t, oneService+"include old\n", memory{}.with("old", "# ours\rvirtual_server 10.9.0.7 80 {\r}\r"))
	if im.Incomplete == nil || !noted(im, keepalived.Lost, "old is not read: it has lines that end with CR alone") {
		t.Errorf("incomplete: %v\n%s", im.Incomplete, render(t, im))
	}
}

// TestListWithoutBraces checks that the lines which keepalived then swallows do not become tracked objects.
func TestListWithoutBraces(t *testing.T) {
	im := convert(t, vrrp("A", 7, "track_interface eth1\nauthentication {\nauth_type PASS\nauth_pass sesame\n}"), nil)
	text := render(t, im)
	for _, n := range im.Notes {
		text += n.Text
	}
	if strings.Contains(text, "track:") || strings.Contains(text, "sesame") || !noted(im, keepalived.Ignored, "the opening brace is missing") {
		t.Error(text)
	}
}

func TestReadRefuses(t *testing.T) {
	for conf, want := range map[string]string{
		"":                        "is this a keepalived configuration?",
		"server { listen 80; }\n": "is this a keepalived configuration?",
		"services:\n  - service: tcp://10.9.0.100:80\n":         "needs no import",
		"-A -t 10.9.0.100:80 -s rr\n":                           "import ipvsadm",
		"# ours\r" + strings.ReplaceAll(oneService, "\n", "\r"): "keepalived.conf: has lines that end with CR alone",
		strings.Join(strings.Split(oneService, ""), "\x00"):     "save it as UTF-8",
		"\x1f\x8b\x08\x00\x00":                                  "compressed",
		checkedServer:                                           "a part that another file includes",
		"virtual=10.9.0.100:80\n":                               "add the health checks",
		"VRRP_INSTANCE A {\n}\n":                                "did you mean vrrp_instance?",
		"include conf.d/*.conf\n":                               "no file matches conf.d/*.conf",
		"@lb1 vrrp_instance A {\n}\n":                           "--config-id",
		vrrp("A", 7, "priority {{ priority }}"):                 "line 7 has {{ priority }}, so this is a template",
		"{% if master %}\n" + oneService:                        "template",
		vrrp("A", 7, "state <%= @state \x1b%>"):                 `\x1b%>, so this is a template`,
	} {
		if _, err := keepalived.Read([]byte(conf), "keepalived.conf", keepalived.Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", conf, err, want)
		}
	}
	convert(t, vrrp("A", 7, `notify_master "/usr/bin/docker inspect -f {{.State}} web" # {{ comment }}`), nil)
}

func TestMisspeltAuthPassShowsNoPassword(t *testing.T) {
	for _, keyword := range []string{"auth_pas ", "auth-pass ", "AUTH_PASS ", "auth_pass="} {
		im := convert(t, vrrp("A", 7, "authentication {\n"+keyword+"sesame\n}"), nil)
		var all string
		for _, note := range im.Notes {
			all += note.Path + note.Reason + note.Text
		}
		if !strings.Contains(all, strings.Trim(keyword, " =")) || strings.Contains(all, "sesame") {
			t.Errorf("%s: %s", keyword, all)
		}
	}
}
