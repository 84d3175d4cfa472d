package doubts

import (
	"strings"
	"testing"
)

func TestHooksThatLookLikeLists(t *testing.T) {
	for hooks, want := range map[string]string{
		`{active: [/opt/first.sh, /opt/second.sh]}`:                                 "hooks.active",
		`{standby: [/usr/local/bin/a, /usr/local/sbin/b, /opt/c.py]}`:               "hooks.standby",
		`{stop: [[/bin/a], [/bin/b, /bin/c]]}`:                                      "hooks.stop",
		`{fault: [/usr/bin/systemctl stop a, /usr/bin/systemctl stop b]}`:           "hooks.fault",
		`{active: [/bin/sh /opt/a.sh, /bin/sh /opt/b.sh]}`:                          "hooks.active",
		`{active: [/opt/a.sh, systemctl start b, /opt/c.sh hunter2]}`:               "hooks.active",
		`{active: [/opt/a.sh hunter2, service b start, ip route flush cache]}`:      "hooks.active",
		`{groups: {web: {standby: [/opt/a.sh, /opt/b.sh]}}}`:                        "hooks.groups.web.standby",
		`{servers: [{up: [/opt/a.sh, /opt/b.sh]}, {down: [/opt/a.sh, /opt/c.sh]}]}`: "hooks.servers",
		`{services: [{down: [/opt/a.sh, /opt/b.sh]}]}`:                              "hooks.services",
		`{fifos: [{path: /run/f, servers: true, reader: [/opt/a.sh, /opt/b.sh]}]}`:  "hooks.fifos",

		`{active: [[/opt/a.sh], [/opt/b.sh]]}`:                                       "",
		`{active: [/bin/sh, /opt/a.sh], standby: [/usr/bin/sudo, /opt/a.sh]}`:        "",
		`{active: [/usr/bin/env, /opt/a.sh], stop: [/usr/bin/python3.11, /o/a.py]}`:  "",
		`{active: [/usr/bin/timeout, 5, /o/a.sh], stop: [/bin/nice, /o/a.sh]}`:       "",
		`{active: [/opt/a.sh, /etc/a.conf], standby: [/opt/a.sh, --then, /o/b.sh]}`:  "",
		`{active: [/opt/a.sh, now active], standby: [/bin/cp, /o/a.sh, /o/next.sh]}`: "",
		`{active: [/opt/tell.sh, service is up], stop: [/opt/tell.sh, ip released]}`: "",
		`{active: [/usr/bin/systemctl, start, a], stop: [/bin/pkill, /usr/sbin/a]}`:  "",
	} {
		var keys []string
		for _, l := range HookLists(parse(t, "hooks: "+hooks).Hooks, NamedLikeProgram) {
			keys = append(keys, l.Key)
			if strings.Contains(l.Message+l.Remedy, "hunter2") {
				t.Errorf("%s: %+v shows an argument", hooks, l)
			}
		}
		if got := strings.Join(keys, " "); got != want {
			t.Errorf("%s: %q, want %q", hooks, got, want)
		}
	}
}
