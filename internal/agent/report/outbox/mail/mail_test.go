package mail

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/outbox"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

func settings(t *testing.T, m configs.Mail, address string) configs.Config {
	m.To, m.Server, m.Timeout = []string{"a@x.test", "Bé <b@x.test>"}, address, 30*time.Second
	return configs.Config{Node: "d1", Cluster: configs.Cluster{Name: "lb"}, DataDir: t.TempDir(), Mail: m}
}

func TestTLSAndPasswords(t *testing.T) {
	secure, ca := certificate(t)
	right := write(t, "\ufeff"+password+"\r\n", 0o640)
	for _, tt := range []struct {
		server *server
		mail   configs.Mail
		want   string // in the error
	}{
		{&server{}, configs.Mail{}, ""},
		{&server{methods: "PLAIN"}, configs.Mail{User: "lb", PasswordFile: right}, ""},
		{&server{tls: secure, methods: "LOGIN"}, configs.Mail{CA: ca, User: "lb", PasswordFile: right}, ""},
		{&server{tls: secure, implicit: true, methods: "PLAIN"}, configs.Mail{TLS: configs.ImplicitTLS, CA: ca, User: "lb", PasswordFile: right}, ""},
		{&server{methods: "PLAIN"}, configs.Mail{TLS: configs.StartTLS, User: "lb", PasswordFile: right}, "does not offer STARTTLS"},
		{&server{tls: secure, methods: "PLAIN"}, configs.Mail{TLS: configs.StartTLS, User: "lb", PasswordFile: right}, "its CA into mail.ca"},
		{&server{tls: secure}, configs.Mail{TLS: configs.ImplicitTLS}, "set mail.tls: starttls"},
		{&server{methods: "GSSAPI"}, configs.Mail{User: "lb", PasswordFile: right}, "no known way to log in"},
		{&server{methods: "PLAIN"}, configs.Mail{User: "lb", PasswordFile: write(t, "wrong horse", 0o600)}, "login as lb: 535"},
		{&server{}, configs.Mail{User: "lb", PasswordFile: write(t, password, 0o644)}, "gives all users access"},
		{&server{}, configs.Mail{User: "lb", PasswordFile: write(t, "lb\n"+password, 0o600)}, "want one line"},
		{&server{}, configs.Mail{User: "lb", PasswordFile: write(t, "\ufeffhorse\xe9", 0o600)}, "in UTF-8"},
		{&server{}, configs.Mail{User: "lb", PasswordFile: write(t, "\xff\xfeh\x00\x3d\xd8", 0o600)}, "save it as UTF-8"},
		{&server{}, configs.Mail{CA: right}, "no certificate"},
	} {
		err := Try(t.Context(), settings(t, tt.mail, tt.server.listen(t)))
		got := tt.server.mails()
		switch {
		case tt.want == "":
			if err != nil || len(got) != 1 || got[0].encrypted != (tt.server.tls != nil) || (tt.server.logins == 1) != (tt.mail.User != "") {
				t.Errorf("%+v: %v, %d logins, %+v", tt.mail, err, tt.server.logins, got)
			}
		case !strings.Contains(fmt.Sprint(err), tt.want) || strings.Contains(err.Error(), "horse") || len(got) > 0:
			t.Errorf("%+v: %v, %d mails; want %q", tt.mail, err, len(got), tt.want)
		case tt.server.logins > 0 && !strings.Contains(tt.want, "535"):
			t.Errorf("%+v: the server got the password", tt.mail)
		}
	}
}

func TestAddressesWithIPv6(t *testing.T) {
	const tagged = "root@[IPv6:2001:db8::1]"
	for _, address := range []string{tagged, "root@[2001:db8::1]", "Root <root@[2001:db8::1]>"} {
		if err := configs.CheckMailbox(address); err != nil {
			t.Error(err)
		}

		s := &server{}
		cfg := settings(t, configs.Mail{}, s.listen(t))
		cfg.Mail.From = address
		cfg.Mail.To = []string{address}
		if err := Try(t.Context(), cfg); err != nil {
			t.Fatalf("%s: %v", address, err)
		}

		if got := s.mails(); len(got) != 1 || !strings.Contains(fmt.Sprint(got[0].to), tagged) {
			t.Errorf("%s: the server got %+v, want one mail for %s", address, got, tagged)
		}
	}
}

// A site is an agent that can restart, and its mail server. They talk through a pipe.
type site struct {
	server
	Config
	t     *testing.T
	began time.Time
	stop  func()
}

func inSite(t *testing.T, m configs.Mail, test func(*testing.T, *site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{t: t, began: time.Now()}
		s.Settings, s.Logger, s.methods = notify.NewValue(settings(t, m, "localhost")), slog.New(slog.DiscardHandler), "PLAIN"
		s.Dial = func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			go s.serve(t, far)
			return near, nil
		}
		s.start()
		defer func() { s.stop() }()
		test(t, s)
	})
}

func (s *site) start() {
	s.Events, s.Faults = events.NewLog("d1", nil, s.Logger), &outbox.Faults{}
	file := s.Events.OpenFile(s.Settings.Get().DataDir)
	ctx, cancel := context.WithCancel(s.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = file.Run(ctx) })
	wg.Go(func() { _ = Run(ctx, s.Config) })
	s.stop = func() { cancel(); wg.Wait() }
}

// add adds an event of each kind, and lets time pass.
func (s *site) add(then time.Duration, kinds ...string) {
	for _, kind := range kinds {
		s.Events.Add(api.Event{Kind: kind, Cause: "why"})
	}
	time.Sleep(then)
	synctest.Wait()
}

func (s *site) want(mails, fault string) {
	s.t.Helper()
	var got []string
	for _, m := range s.mails() {
		got = append(got, fmt.Sprint(strings.TrimPrefix(m.header.Get("Subject"), "ipvs-ha lb: d1: "), "@", m.at.Sub(s.began)))
	}
	if strings.Join(got, "; ") != mails {
		s.t.Fatalf("mails %q, want %q", got, mails)
	}
	if faults := s.Faults.List(); (len(faults) == 0) != (fault == "") || !strings.Contains(fmt.Sprint(faults), fault) {
		s.t.Fatalf("faults %v, want %q", faults, fault)
	}
}

func TestStormsAreGrouped(t *testing.T) {
	inSite(t, configs.Mail{}, func(_ *testing.T, s *site) {
		for range 200 {
			s.add(2*time.Second, events.ServersDown, events.VIPsAdded)
		}
		s.add(time.Hour, events.Standby)
		s.add(time.Minute, events.Active, events.Fault)
		s.want("servers-down (8)@15s; servers-down (30)@1m15s; servers-down (60)@3m15s; servers-down (102), standby@6m40s; active, fault@1h6m45s", "")
	})
}

func TestTopics(t *testing.T) {
	inSite(t, configs.Mail{Events: []string{"Servers"}}, func(_ *testing.T, s *site) {
		s.add(time.Minute, events.Started, events.Active, events.Fault)
		s.add(time.Minute, events.Standby, events.ServicesDown)
		s.want("services-down@1m5s", "")
	})
}

func TestOutageOfTheServer(t *testing.T) {
	inSite(t, configs.Mail{}, func(t *testing.T, s *site) {
		s.set(map[string]string{"MAIL": "451 later"})
		s.add(7*time.Second, events.Fault)
		s.want("", "")
		s.add(2*time.Second, events.Fault, events.Active)
		s.want("", "451")
		for range 999 {
			s.add(0, events.ServersUp)
		}
		s.set(nil)
		s.add(time.Hour)
		s.want("active, servers-up (999)@12s", "")
		text := s.mails()[0].text
		if strings.Count(text, ": why") != maxListed || !strings.Contains(text, "active: why") || !strings.Contains(text, "servers-up (900)") || !strings.Contains(text, " 2 older events") {
			t.Error(text)
		}
	})
}

func TestRefusals(t *testing.T) {
	inSite(t, configs.Mail{}, func(t *testing.T, s *site) {
		s.set(map[string]string{"RCPT": "550 no relay"})
		s.add(time.Minute, events.Active)
		s.want("", "no relay")
		s.set(map[string]string{"RCPT TO:<a@": "550 unknown"})
		s.add(time.Hour)
		s.want("active@5m5s", "recipient <a@x.test>")
		if got := fmt.Sprint(s.mails()[0].to); got != "[<b@x.test>]" {
			t.Errorf("recipients %s", got)
		}
		s.set(map[string]string{".": "554 spam"})
		s.add(time.Hour, events.Fault)
		s.want("active@5m5s", "spam")
		s.set(nil)
		s.add(time.Hour, events.Standby)
		s.want("active@5m5s; standby@2h1m5s", "")
	})
}

func TestStopAndRestart(t *testing.T) {
	inSite(t, configs.Mail{}, func(_ *testing.T, s *site) {
		s.add(0, events.Active)
		s.stop()
		s.want("active@0s", "")
		s.start()
		s.set(map[string]string{"EHLO": ""}) // it hangs
		s.add(0, events.Standby)
		s.stop() // takes 5 s
		s.set(nil)
		s.start()
		s.add(time.Minute)
		s.want("active@0s; standby@10s", "")
	})
}

func TestNoClearPasswordBeyondLoopback(t *testing.T) {
	inSite(t, configs.Mail{User: "lb", PasswordFile: write(t, password, 0o600)}, func(t *testing.T, s *site) {
		s.add(time.Minute, events.Active) // localhost is a pipe here
		s.want("", "no password in clear text")
		if s.logins > 0 {
			t.Error("the server got the password")
		}
	})
}

func TestCausesStayText(t *testing.T) {
	inSite(t, configs.Mail{}, func(t *testing.T, s *site) {
		s.Events.Add(api.Event{Kind: events.ServersDown, Cause: "zzz é\r\nBcc: zzz@x.test\r\n.\r\nQUIT"})
		s.add(time.Minute)
		s.want("servers-down@5s", "")
		m := s.mails()[0]
		_, line, _ := strings.Cut(m.text, "zzz é")
		line, _, _ = strings.Cut(line, "\n")
		delete(m.header, "Message-Id") // random
		if strings.Contains(fmt.Sprint(m.header, m.to), "zzz") || !strings.HasSuffix(line, "QUIT") {
			t.Errorf("%+v", m)
		}
	})
}

func TestReloadKeepsWaitingMail(t *testing.T) {
	inSite(t, configs.Mail{}, func(_ *testing.T, s *site) {
		reload := func(change func(*configs.Mail)) {
			next := *s.Settings.Get()
			change(&next.Mail)
			s.Settings.Set(next)
			s.add(time.Minute)
		}
		s.set(map[string]string{"MAIL": "550 no"})
		s.add(time.Minute, events.Active)
		reload(func(*configs.Mail) {}) // the pause after the refusal goes on
		s.want("", "550")
		s.set(nil)
		reload(func(m *configs.Mail) { m.From = "corrected@x.test" })
		s.want("active@2m5s", "")
		reload(func(m *configs.Mail) { *m = configs.Mail{} })
		s.add(time.Hour, events.Standby)
		s.want("active@2m5s", "")
	})
}
