package keepalived_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
)

// TestWhenKeepalivedMails compares the topics of mail, or the reason why there is none.
func TestWhenKeepalivedMails(t *testing.T) {
	const (
		to     = "notification_email {\n ops@example.org\n}\n"
		both   = to + "smtp_server 192.0.2.25\n"
		check  = "TCP_CHECK {\n}\n"
		nobody = "no vrrp_instance, virtual_server or checked real_server has smtp_alert"
	)
	found := regexp.MustCompile(`events: \[(.*)\]|sends no mail, because (.*?)\. The`)
	for _, tt := range []struct{ global, group, instance, service, server, want string }{
		{global: both, want: nobody},
		{global: both, server: check, want: "servers"},
		{global: both, server: check + "smtp_alert off", want: nobody},
		{global: both, service: "smtp_alert off", server: check, want: "servers"},
		{global: both, service: "smtp_alert", want: "servers"},
		{global: both, instance: "smtp_alert", want: "roles, faults"},
		{global: both, instance: "smtp_alert ON", want: nobody},
		{global: both, group: "smtp_alert", want: "roles, faults"},
		{global: both + "no_email_faults", instance: "smtp_alert", want: "roles"},
		{global: both + "smtp_alert", want: "roles, servers, faults"},
		{global: both + "smtp_alert no", server: check, want: nobody},
		{global: both + "smtp_alert_checker off\nsmtp_alert", server: check, want: "roles, faults"},
		{global: both + "smtp_alert_vrrp off\nsmtp_alert", want: "servers"},
		{global: to, instance: "smtp_alert", want: "there is no smtp_server"},
		{global: "smtp_server 192.0.2.25", instance: "smtp_alert", want: "notification_email names nobody"},
		{global: to + "smtp_server mail:25", instance: "smtp_alert", want: `smtp_server "mail:25" is not a host with an optional port`},
	} {
		conf := fmt.Sprintf("global_defs {\n%s\n}\nvrrp_sync_group G {\ngroup {\nA\nB\n}\n%s\n}\n", tt.global, tt.group)
		for i, name := range []string{"A", "B"} {
			conf += fmt.Sprintf("vrrp_instance %s {\ninterface eth0\nvirtual_router_id %d\n%s\nvirtual_ipaddress {\n192.0.2.%[2]d/24\n}\n}\n", name, i+1, tt.instance)
		}
		conf += fmt.Sprintf("virtual_server 192.0.2.1 80 {\nlb_algo rr\nprotocol TCP\n%s\nreal_server 192.0.2.9 80 {\n%s\n}\n}\n", tt.service, tt.server)
		im, err := keepalived.Read([]byte(conf), "keepalived.conf", keepalived.Options{})
		if err != nil {
			t.Fatal(err)
		}
		checkNode(t, im.Nodes[0])
		text := render(t, im)
		got := found.FindStringSubmatch(text)
		if got == nil || got[1]+got[2] != tt.want || strings.Contains(text, "\nlost ") {
			t.Errorf("%+v:\n%s", tt, text)
		}
	}
}
