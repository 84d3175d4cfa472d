package unitgroup

import (
	"strings"
	"testing"

	"github.com/godbus/dbus/v5"
)

// unitWith reads properties that are written as KEY=VALUE, with commas in lists.
func unitWith(text string) properties {
	p := properties{"LoadState": dbus.MakeVariant("loaded")}
	for field := range strings.FieldsSeq(text) {
		switch key, value, _ := strings.Cut(field, "="); key {
		case "Type", "LoadState":
			p[key] = dbus.MakeVariant(value)
		case "RemainAfterExit":
			p[key] = dbus.MakeVariant(true)
		case "ExecStart":
			p[key] = dbus.MakeVariant([][]any{{value}})
		default:
			p[key] = dbus.MakeVariant(strings.Split(value, ","))
		}
	}
	return p
}

func TestMembers(t *testing.T) {
	const stays, none = "Type=oneshot RemainAfterExit ", "no group"
	for _, c := range []struct{ unit, properties, want string }{
		{"postfix.service", stays + "ExecStart=/bin/true ConsistsOf=postfix@-.service Wants=postfix@-.service Requires=sysinit.target", "postfix@-.service"},
		{"a.service", stays + "ExecStart=/usr/bin/echo ConsistsOf=c.service BoundBy=b.service Wants=log.service", "b.service c.service"},
		{"a.service", stays + "Requires=b.service", "b.service"},
		{"a.service", stays + "ExecStart=/bin/sh ConsistsOf=a@1.service,b.service,c.service Wants=b.service", "a@1.service b.service"},
		{"a.target", "Wants=b.service,c.socket", "b.service"},
		{"a.target", "", ""},
		{"a.target", "BindsTo=b.service Wants=b.service,c.service", "c.service"},
		{"a.slice", "RequiredBy=b.service", "b.service"},
		{"a.target", "BindsTo=b.service ConsistsOf=b.service", none},
		{"a.target", "LoadState=not-found", none},
		{"nftables.service", stays + "ExecStart=/usr/sbin/nft ConsistsOf=fail2ban.service", none},
		{"a.service", stays + "ExecStart=/bin/true", none},
		{"a.service", "Type=notify ExecStart=/bin/a ConsistsOf=a@1.service", none},
		{"a.service", "Type=forking RemainAfterExit ExecStart=/etc/init.d/a Wants=b.service ConsistsOf=b.service", none},
	} {
		got := none
		if members, groups := unitWith(c.properties).members(c.unit); groups {
			got = strings.Join(members, " ")
		}
		if got != c.want {
			t.Errorf("%s with %s: %q, want %q", c.unit, c.properties, got, c.want)
		}
	}
}
