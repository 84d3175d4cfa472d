package keepalived

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
)

// mailSettings are the keywords of global_defs that have no effect unless keepalived sends mail.
var mailSettings = strings.Fields(`notification_email notification_email_from smtp_server smtp_helo_name smtp_connect_timeout
	no_email_faults no_checker_emails`)

// alerts counts the objects of one topic about which keepalived sends mail, and those about which it does not.
type alerts struct{ on, off int }

func (a *alerts) add(on bool) {
	if on {
		a.on++
	} else {
		a.off++
	}
}

// mail converts the settings for mail. keepalived sends it only if it has a recipient, a server, and an object with
// smtp_alert.
func (c *converter) mail(routers, services *statement) {
	global := &statement{}
	for _, g := range routers.All("global_defs") {
		global.Body = append(global.Body, g.Body...)
	}
	var switches []*statement
	// alert returns the value of the last valid keyword in s.
	alert := func(s *statement, keyword string, standard bool) bool {
		for _, one := range s.All(keyword) {
			switches = append(switches, one)
			if value, ok := c.boolean(one); ok {
				standard = value
			}
		}
		return standard
	}
	var roles, servers alerts
	standard := alert(global, "smtp_alert_vrrp", alert(global, "smtp_alert", false))
	inGroup := map[string]bool{} // instances whose group has smtp_alert
	for _, g := range blocks(routers, "vrrp_sync_group") {
		on := alert(g, "smtp_alert", standard)
		for _, list := range blocks(g, "group") {
			for _, member := range list.Body {
				for name := range strings.FieldsSeq(member.Keyword() + " " + member.Peek()) {
					inGroup[name] = inGroup[name] || on
				}
			}
		}
	}
	for _, i := range blocks(routers, "vrrp_instance") {
		name, _, _ := strings.Cut(i.Peek(), " ")
		roles.add(alert(i, "smtp_alert", standard) || inGroup[name])
	}
	// Only real servers have it by default, and they do not inherit it from their virtual server.
	ofService := alert(global, "smtp_alert_checker", alert(global, "smtp_alert", false))
	ofServer := alert(global, "smtp_alert_checker", alert(global, "smtp_alert", true))
	for _, v := range blocks(services, "virtual_server") {
		if alert(v, "smtp_alert", ofService) {
			servers.on++
		}
		for _, r := range blocks(v, "real_server") {
			if on := alert(r, "smtp_alert", ofServer); slices.ContainsFunc(r.Body, isCheck) {
				servers.add(on)
			}
		}
	}

	recipients, server := recipientsOf(global), global.Last("smtp_server")
	var silent string
	switch {
	case len(recipients) == 0:
		silent = "notification_email names nobody"
	case server == nil:
		silent = "there is no smtp_server"
	case configs.CheckMailServer(mailServer(server)) != nil:
		silent = fmt.Sprintf("smtp_server %q is not a host with an optional port", server.Peek())
	case roles.on+servers.on == 0:
		silent = "no vrrp_instance, virtual_server or checked real_server has smtp_alert"
	default:
		c.mailEntry(global, recipients, roles, servers)
		return
	}
	all := append(global.All(mailSettings...), switches...)
	slices.SortFunc(all, func(a, b *statement) int { return a.Order - b.Order })
	for _, s := range slices.Compact(all) {
		s.MarkAll()
		c.notes.add(Ignored, s.Line, "mail", "keepalived sends no mail, because %s. The agents send none either; to get mail, see docs/reference/notifications.md", silent)
	}
}

// blocks returns the statements in s with that name. It leaves them to their own converter.
func blocks(s *statement, name string) []*statement {
	return slices.DeleteFunc(slices.Clone(s.Body), func(inner *statement) bool { return inner.Keyword() != name })
}

func isCheck(s *statement) bool {
	return strings.HasSuffix(s.Keyword(), "_CHECK") || strings.HasSuffix(s.Keyword(), "_GET")
}

type recipient struct {
	address string
	at      line
}

// recipientsOf returns each word of each notification_email.
func recipientsOf(global *statement) (list []recipient) {
	for _, block := range global.All("notification_email") {
		for _, s := range block.Body {
			s.Done = true
			for _, word := range s.Fields() {
				list = append(list, recipient{word, s.Line})
			}
		}
	}
	return list
}

// mailServer reads "smtp_server HOST [PORT]".
func mailServer(s *statement) string {
	if host, port := s.Arg(1), s.Arg(2); port != "" {
		return net.JoinHostPort(host, port)
	} else if strings.Contains(host, ":") {
		return net.JoinHostPort(host, "25")
	}
	return s.Arg(1)
}

// mailbox returns an address of keepalived as the agent takes it, or "".
func (c *converter) mailbox(r recipient, keyword string) string {
	address := strings.TrimRight(r.address, ",;") // mail servers tolerate these
	if name, rest, ok := strings.Cut(address, "<"); ok && name != "" && configs.CheckMailbox(address) != nil {
		address = fmt.Sprintf("%q <%s", strings.TrimSpace(name), rest)
	}
	if configs.CheckMailbox(address) == nil {
		return address
	}
	if local := address + "@localhost"; configs.CheckMailbox(local) == nil {
		c.notes.add(Differs, r.at, keyword, "%q has no domain, and becomes %s; if the mail server adds another domain, write that", r.address, local)
		return local
	}
	c.notes.add(Lost, r.at, keyword, "%q is left out, because it is not a mail address", r.address)
	return ""
}

// mailEntry sets the key mail of the directors.
func (c *converter) mailEntry(global *statement, recipients []recipient, roles, servers alerts) {
	var to, topics []string
	for _, r := range recipients {
		switch address := c.mailbox(r, "notification_email"); {
		case address == "" || slices.Contains(to, address):
		case len(to) == limits.Recipients:
			c.notes.add(Lost, r.at, "notification_email", "an agent mails at most %d recipients; the others are left out", limits.Recipients)
		default:
			to = append(to, address)
		}
	}
	// last returns the statement that counts, and drops those that it overrides.
	last := func(keyword string) *statement {
		all := global.All(keyword)
		for _, s := range all[:max(len(all)-1, 0)] {
			s.MarkAll()
			c.notes.add(Ignored, s.Line, keyword, "keepalived uses only the last %s", keyword)
		}
		return global.Last(keyword)
	}
	server := last("smtp_server")
	entry := fmt.Sprintf("to: %s, server: %s, tls: none", yamlList(to), yamlText(mailServer(server)))
	if s := last("notification_email_from"); s == nil || s.Count() == 0 {
		c.notes.add(Differs, server.Line, "notification_email_from", "the file has none, so keepalived sends as root at its host. The agents send as ipvs-ha; to change that, set mail.from")
	} else if from := c.mailbox(recipient{s.Arg(1), s.Line}, s.Keyword()); from != "" {
		entry += ", from: " + yamlText(from)
	}
	if s := last("smtp_helo_name"); s != nil {
		if err := configs.CheckHelo(s.Arg(1)); err != nil {
			c.notes.add(Differs, s.Line, s.Keyword(), "%v, so the agents greet with the name of their host", err)
		} else {
			entry += ", helo: " + yamlText(s.Arg(1))
		}
	}
	if s := last("smtp_connect_timeout"); s != nil {
		if n, ok := c.number(s, 0, 4294, false); ok && n != 30 {
			entry += fmt.Sprintf(", timeout: %ds", min(max(n, 1), int64(limits.MaxMailTimeout/time.Second)))
			c.notes.add(Differs, s.Line, s.Keyword(), "keepalived waits %d s for each reply; mail.timeout is for a whole mail, and at most 10m", max(n, 1))
		}
	}
	for _, s := range global.All("no_checker_emails") { // the agents always mail about servers, not about single checks
		s.MarkAll()
		c.drop(s)
	}
	if roles.on > 0 {
		topics = append(topics, configs.MailRoles)
	}
	if servers.on > 0 {
		topics = append(topics, configs.MailServers)
	}
	if quiet := global.Has("no_email_faults"); roles.on > 0 && !quiet {
		topics = append(topics, configs.MailFaults)
	}
	if len(to) == 0 {
		return // each has its note
	}
	c.mailYAML = fmt.Sprintf("mail: {%s, events: %s}\n", entry, yamlList(topics))
	c.notes.add(Differs, server.Line, "mail", "events that come together are one mail, with another subject and text than keepalived's. Only the active director mails about real servers. See docs/reference/notifications.md")
	if roles.on > 0 && roles.off > 0 {
		c.notes.add(Differs, server.Line, "smtp_alert", "keepalived sends no mail about %d of the instances; the agents mail about all VIPs", roles.off)
	}
	if servers.on > 0 && servers.off > 0 {
		c.notes.add(Differs, server.Line, "smtp_alert", "keepalived sends no mail about %d of the checked real servers; the agents mail about all", servers.off)
	}
}
