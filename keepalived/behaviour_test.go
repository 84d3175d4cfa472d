package keepalived_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/keepalived"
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

// A VIP's interface that is down ranks below any tracked check, and runs the hook fault.
func TestTheInterfaceOfAVIPIsNoOrdinaryCheck(t *testing.T) {
	for name, want := range map[string]bool{"eth0": false, "eth1": true} {
		im := convert(t, vrrp("A", 100, "track_interface {\n"+name+"\neth2 weight -10\n}"), nil)
		if noted(im, keepalived.Differs, "count the same") != want || noted(im, keepalived.Differs, "primary: true") != want {
			t.Errorf("%s:\n%s", name, render(t, im))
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
