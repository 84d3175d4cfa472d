package keepalived_test

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
)

func TestAWeightIsNoFaultForHooks(t *testing.T) {
	const (
		objects = "vrrp_script s {;script /bin/check;};track_file f {;file /run/f;};vrrp_track_process p {;process p;};"
		hook    = ";};notify_backup /bin/down"
	)
	for _, c := range []struct {
		before, lines string
		want          bool
	}{
		{"", "track_script {;s weight -10" + hook, true},
		{"", "track_script {;s weight 10" + hook, true},
		{"", "track_script {;s" + hook, false},
		{"", "track_script {;s weight -10;}", false},
		{"global_defs {;vrrp_notify_fifo /run/fifo;};", "track_script {;s weight -10;}", true},
		{"", "track_process {;p weight 5" + hook, true},
		{"", "track_file {;f weight -10" + hook, true},
		{"", "track_file {;f weight -254" + hook, false},
		{"", "track_interface {;eth1 weight -10" + hook, true},
		{"vrrp_sync_group G {;group {;A;};};", "track_interface {;eth1 weight -10" + hook, false},
		{"vrrp_sync_group G {;group {;A;};track_script {;s weight -10;};};", "track_script {;s" + hook, true},
	} {
		im := convert(t, strings.ReplaceAll(objects+c.before+vrrp("A", 100, c.lines), ";", "\n"), nil)
		if strings.Contains(im.Nodes[0].YAML, "fault_hook: false") != c.want || im.Incomplete != nil {
			t.Errorf("%+v: %v\n%s", c, im.Incomplete, im.Nodes[0].YAML)
		}
	}
}

func TestNotesAboutHosts(t *testing.T) {
	const source = "unicast_src_ip 10.9.0.1;"
	for _, c := range []struct {
		lines, majority string
		doubt           bool
	}{
		{"", "2 of 3", false},
		{"unicast_peer {;10.9.0.2;}", "", false},
		{"unicast_peer {;10.9.0.1;10.9.0.2;}", "2 of 3", true},
		{source + "unicast_peer {;10.9.0.1;10.9.0.2;}", "", false},
		{source + "unicast_peer {;10.9.0.2;10.9.0.3;10.9.0.4;}", "3 of 4", false},
		{source + "unicast_peer {;10.9.0.2;10.9.0.3;10.9.0.4;10.9.0.5;10.9.0.6;}", "4 of 6", false},
	} {
		im := convert(t, vrrp("A", 100, strings.ReplaceAll(c.lines, ";", "\n")), nil)
		if noted(im, keepalived.Differs, "majority, which is "+c.majority) != (c.majority != "") || noted(im, keepalived.Todo, "add unicast_src_ip") != c.doubt {
			t.Errorf("%+v:\n%s", c, render(t, im))
		}
	}
}

func TestNotesAboutWhatScriptsDo(t *testing.T) {
	const follow, attach = "owner_only: true", "vip.attach"
	file := filepath.Join(t.TempDir(), "script")
	for _, c := range []struct {
		check, notify, script, advice string
		want                          keepalived.Kind
	}{
		{"pidof haproxy", `notify_backup "systemctl stop haproxy.service"`, "", follow, keepalived.Todo},
		{"/bin/check_nginx.sh", `notify_backup "/etc/init.d/nginx stop"`, "", follow, keepalived.Todo},
		{"systemctl is-active isc-dhcp-server", "notify FILE", "BACKUP) service isc-dhcp-server stop;;", follow, keepalived.Todo},
		{"FILE", `notify_backup "systemctl --no-block stop nmbd smbd"`, "pgrep smbd", follow, keepalived.Todo},
		{"pidof haproxy", `notify_stop "systemctl stop haproxy"`, "", follow, ""},
		{"systemctl is-active a1.service", `notify_backup "systemctl stop b1.service"`, "", follow, ""},
		{"pidof haproxy", "notify FILE", "# systemctl stop haproxy\nkillall -0 haproxy; pkill -HUP haproxy", follow, keepalived.Differs},
		{"/etc/keepalived/check.sh", "notify FILE", "systemctl start nginx || systemctl stop keepalived", follow, keepalived.Differs},
		{"pidof haproxy", "notify_master FILE.missing", "", follow, keepalived.Differs},
		{"true", `notify_master "hcloud floating-ip assign 1 2"`, "", attach, keepalived.Todo},
		{"true", `notify_master "/bin/sh FILE"`, "aws ec2 associate-address", attach, keepalived.Todo},
		{"true", "notify_master FILE", "\x00 aws ec2 associate-address", attach, keepalived.Differs},
		{"true", "notify_master /dev/zero", "", attach, keepalived.Differs},
	} {
		if err := os.WriteFile(file, []byte(c.script), 0o755); err != nil {
			t.Fatal(err)
		}
		conf := "vrrp_script s {\nscript \"" + c.check + "\"\n}\n" + vrrp("A", 100, "track_script {\ns\n}\n"+c.notify)
		im := convert(t, strings.ReplaceAll(conf, "FILE", file), keepalived.Disk{})
		for _, kind := range keepalived.Kinds() {
			if noted(im, kind, c.advice) != (kind == c.want) {
				t.Errorf("%+v:\n%s", c, render(t, im))
			}
		}
	}
}

func TestScriptsThatDoTheAgentsJobs(t *testing.T) {
	const stops, ipvsadm, vip = "the script stops keepalived (", "the script runs ipvsadm", "deletes the VIP 10.9.0.100"
	file := filepath.Join(t.TempDir(), "script")
	try := func(conf, script, want string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(script), 0o755); err != nil {
			t.Fatal(err)
		}
		conf = strings.ReplaceAll(conf, "FILE", file)
		im := convert(t, conf, keepalived.Disk{})
		for _, text := range []string{stops, ipvsadm, vip, "could not read"} {
			if noted(im, keepalived.Todo, text) != (text == want) {
				t.Errorf("%q in %s: want %q:\n%s", script, conf, want, render(t, im))
			}
		}
		if !slices.Equal(im.Nodes, convert(t, conf, nil).Nodes) {
			t.Errorf("%q changes the configurations", script)
		}
	}
	service := func(inService, inServer string) string {
		return vrrp("A", 100, "") + "virtual_server 10.9.0.100 80 {\nprotocol TCP\n" + inService + "\nreal_server 10.1.0.1 80 {\n" + inServer + "\n}\nreal_server 10.1.0.2 80 {\n}\n}\n"
	}
	for want, scripts := range map[string][]string{
		stops: {
			"pkill keepalived", "/usr/bin/killall -9 keepalived", "pkill -f '/usr/sbin/keepalived'", "sudo systemctl stop keepalived.service",
			"systemctl stop haproxy keepalived", "systemctl disable --now keepalived", "service keepalived stop", "/etc/init.d/keepalived  stop",
			"kill -TERM `cat /var/run/keepalived.pid`", `kill "$(cat /run/keepalived/keepalived.pid)"`, "kill -9 $(pidof keepalived)",
			"ps ax | grep [k]eepalived | awk '{print $1}' | xargs kill -9", "PID=$(pgrep keepalived)\nkill $PID", "S=keepalived\nsystemctl stop ${S}",
			`echo "down #1"; pkill keepalived # why`, `subprocess.call(["systemctl", "stop", "keepalived"])`, "mysqladmin ping || pkill keepalived >/dev/null",
			"echo 'systemctl restart keepalived' | at now", "ssh mail systemctl stop keepalived", "killall -HUP rsyslogd & pkill keepalived",
			strings.Repeat("true; ", 1000) + "pkill keepalived", "A=$A$A$A$A.\n" + strings.Repeat("A=$A$A$A$A\n", 1000) + "pkill keepalived",
			"\ufeffpkill keepalived\r\n", "#!/bin/sh\r\nsystemctl stop \\\r\n keepalived\r\n", "#!/bin/sh\npkill keepalived\n\x00",
		},
		ipvsadm: {"/sbin/ipvsadm -d -t 10.9.0.100:80 -r 10.1.0.1", "I=/sbin/ipvsadm\n$I --start-daemon master", "ipvsadm-restore < /etc/rules"},
		vip:     {"ip addr del 10.9.0.100/24 dev eth0", "VIP=\"10.9.0.100\"\nip -4 a add $VIP/32 dev lo", "ifconfig eth0:1 10.9.0.100 up"},
		"": {
			"# pkill keepalived\r\n", "true;# pkill keepalived", `echo "now run: pkill keepalived; ipvsadm -C"`, "logger will stop keepalived",
			"killall -0 keepalived", "kill -HUP $(cat /run/keepalived.pid)", "pkill -s 0 keepalived", "systemctl reload keepalived", "kill $(cat /etc/keepalived/my.pid)",
			"systemctl stop nginx; systemctl start keepalived", "pkill keepalived_exporter", "stop) systemctl start keepalived;;",
			"/opt/report stop /var/log/keepalived", "if true; then /bin/echo stop keepalived; fi", "true && logger stop keepalived", "down) log_it stop keepalived;;",
			"ipvsadm -Ln", "ip addr show | grep 10.9.0.100", "ip addr add 10.9.0.1/24 dev eth0",
		},
	} {
		for _, script := range scripts {
			try(service("", "notify_down FILE"), script, want)
		}
	}
	for _, conf := range []string{
		service("", `notify_up "/bin/bash -x FILE up"`), service(`quorum_down "sudo -u root FILE"`, ""), service(`quorum_up "/usr/bin/env A=1 timeout 5 sh FILE"`, ""),
		service("", `notify_down "/bin/sh -c 'sleep 1; FILE'"`), service("", "MISC_CHECK {\nmisc_path FILE\n}"), vrrp("A", 100, `notify_fault "flock /run/lock FILE"`),
		vrrp("A", 100, "notify FILE"), "vrrp_script s {\nscript FILE\n}\n" + vrrp("A", 100, "track_script {\ns\n}"),
	} {
		try(conf, "pkill keepalived", stops)
	}
	try(vrrp("A", 100, `notify_master "FILE add 10.9.0.100"`), "ip addr $1 $2/32 dev lo", vip)
	try(vrrp("A", 100, `notify_master "/bin/cat FILE"`), "pkill keepalived", "")
	try(vrrp("A", 100, "notify_master FILE.missing"), "", "could not read")
	try(vrrp("A", 100, "notify_master "+t.TempDir()), "", "could not read")
	try(vrrp("A", 100, "notify_master FILE"), strings.Repeat("true\n", 20000), "could not read")
}

func TestWhichNotifyCommandsAreLeftOut(t *testing.T) {
	const leftOut, noted, kept = "left out", "stays with a note", "stays"
	for command, want := range map[string]string{
		"systemctl restart keepalived":                          leftOut,
		"/etc/init.d/keepalived stop":                           leftOut,
		"/bin/sh -c 'logger down; pkill keepalived'":            leftOut,
		"/bin/sh -c 'echo service keepalived restart | at now'": leftOut,
		"systemctl stop haproxy keepalived":                     noted,
		"/bin/sh -c 'umount /data; kill $(pidof keepalived)'":   noted,
		"/opt/notify stop eth0 keepalived":                      noted,
		"systemctl restart keepalived-exporter":                 kept,
		"logger 'stop keepalived'":                              kept,
	} {
		im, got := convert(t, vrrp("A", 100, `notify_fault "`+command+`"`), nil), kept
		if !strings.Contains(im.Nodes[0].YAML, "fault: ") {
			got = leftOut
		} else if strings.Contains(render(t, im), "stops keepalived (") {
			got = noted
		}
		if got != want {
			t.Errorf("%s: %s, want: %s", command, got, want)
		}
	}
}

func TestVariablesDoNotMultiplyAScript(t *testing.T) {
	name := filepath.Join(t.TempDir(), "script")
	text := "A=" + strings.Repeat("ab cd ", 30) + "\n" + strings.Repeat("pkill "+strings.Repeat("$A", 20)+"\n", 1000)
	if err := os.WriteFile(name, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
	conf := vrrp("A", 100, "notify "+name)
	if n := testing.AllocsPerRun(1, func() { convert(t, conf, keepalived.Disk{}) }); n > 10*float64(len(text)) {
		t.Errorf("%.0f allocations for %d bytes", n, len(text))
	}
}

func TestTheLimitOfScriptsCountsFiles(t *testing.T) {
	dir := t.TempDir()
	for files, limited := range map[int]bool{1: false, 199: false, 200: true} {
		var conf strings.Builder
		for i := range 202 {
			name, text := filepath.Join(dir, strconv.Itoa(i%files)), "true"
			if i == 201 {
				name, text = filepath.Join(dir, "last"), "pkill keepalived"
			}
			if err := os.WriteFile(name, []byte(text), 0o755); err != nil {
				t.Fatal(err)
			}
			conf.WriteString(vrrp("i"+strconv.Itoa(i), i+1, "notify_stop "+name))
		}
		conf.WriteString("virtual_server 10.9.0.1 80 {\nreal_server 10.1.0.1 80 {\nnotify_down " + filepath.Join(dir, "last") + "\n}\n}\n")
		im := convert(t, conf.String(), keepalived.Disk{})
		if noted(im, keepalived.Todo, "at most 200 scripts") != limited || noted(im, keepalived.Todo, "stops keepalived (") == limited {
			t.Errorf("%d files:\n%s", files, render(t, im))
		}
	}
}

// A VIP's interface that is down ranks below any tracked check, and runs the hook fault.
func TestTheInterfaceOfAVIPIsNoOrdinaryCheck(t *testing.T) {
	for name, want := range map[string]bool{"eth0": false, "eth1": true} {
		im := convert(t, vrrp("A", 100, "track_interface {\n"+name+"\neth2 weight -10\n}"), nil)
		if strings.Contains(im.Nodes[0].YAML, "required: true") != want {
			t.Errorf("%s:\n%s", name, render(t, im))
		}
	}
}

func TestWhatEndsAnInstanceIsRequired(t *testing.T) {
	const (
		objects = `vrrp_script s {;script /bin/check;};vrrp_script k {;script "killall -0 keepalived";};` +
			"vrrp_track_process p {;process nginx;};track_file f {;file /run/f;};"
		bare = "vrrp_instance B {;interface eth0;virtual_router_id 9;track_script {;s;};};"
	)
	for _, c := range []struct {
		lines, other string
		want         bool
	}{
		{"track_script {;s;}", "", true},
		{"track_script {;s weight -10;}", "", false},
		{"track_process {;p;}", "", true},
		{"track_process {;p weight 10;}", "", false},
		{"track_file {;f weight 0;}", "", true},
		{"track_file {;f;}", "", false},
		{"track_script {;k;}", "", false},
		{"", bare, false},
	} {
		im := convert(t, strings.ReplaceAll(objects+vrrp("A", 100, c.lines)+c.other, ";", "\n"), nil)
		config := im.Nodes[0].YAML
		if !strings.Contains(config, "track:") || strings.Contains(config, "required: true") != c.want || strings.Contains(config, "primary: true") {
			t.Errorf("%+v:\n%s", c, render(t, im))
		}
	}
}

func TestNotesClaimOnlyWhatHolds(t *testing.T) {
	const (
		script = "vrrp_script s {;script /bin/check;user nagios;};"
		file   = "track_file f {;file /run/f;};"
	)
	for _, c := range []struct{ object, lines, untrue string }{
		{script, "track_script {;s;}", "ends with the check or the checker"}, // with root's rights, a daemon outlasts both
		{"", "notify /bin/up", "so is what it leaves in the background"},
		{script, "track_script {;s;}", "the rights that they had"},
		{script, "preempt;track_script {;s weight -10;}", "optional: true"}, // it allows no failback either
		{file, "track_file {;f;}", "remove fault_hook"},
		{file, "track_file {;f;}", "weight of 1 outweighs"}, // the number in the file multiplies it
	} {
		im := convert(t, strings.ReplaceAll(c.object+vrrp("A", 100, c.lines), ";", "\n"), nil)
		if slices.ContainsFunc(keepalived.Kinds(), func(kind keepalived.Kind) bool { return noted(im, kind, c.untrue) }) {
			t.Errorf("%+v:\n%s", c, render(t, im))
		}
	}
}
