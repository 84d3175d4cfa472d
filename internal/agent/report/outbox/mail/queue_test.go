package mail

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
)

const toA, toB = "RCPT TO:<a@", "RCPT TO:<b@"

// wantInboxes checks the subjects that each recipient has got, and the fault.
func (s *site) wantInboxes(a, b, fault string) {
	s.t.Helper()
	got := map[string][]string{}
	for _, m := range s.mails() {
		for _, to := range m.to {
			got[to] = append(got[to], strings.TrimPrefix(m.header.Get("Subject"), "ipvs-ha lb: d1: "))
		}
	}
	if strings.Join(got["<a@x.test>"], " ") != a || strings.Join(got["<b@x.test>"], " ") != b {
		s.t.Fatalf("mails %v, want %q and %q", got, a, b)
	}
	if faults := s.Faults.List(); (len(faults) == 0) != (fault == "") || !strings.Contains(fmt.Sprint(faults), fault) {
		s.t.Fatalf("faults %v, want %q", faults, fault)
	}
}

func TestDeferredRecipient(t *testing.T) {
	for _, reply := range []string{"450 greylisted", "451 no DNS", "452 too many", "552 too many", "421 closing"} {
		inSite(t, configs.Mail{}, func(t *testing.T, s *site) {
			s.set(map[string]string{toB: reply})
			s.add(5500*time.Millisecond, events.Active)
			s.wantInboxes("active", "", "<b@x.test> is deferred: "+reply[:3])
			s.set(nil)
			s.add(time.Hour)
			s.wantInboxes("active", "active", "")
			if m := s.mails(); m[0].header.Get("Message-Id") != m[1].header.Get("Message-Id") || m[0].header.Get("Date") != m[1].header.Get("Date") {
				t.Errorf("two different mails: %+v", m)
			}
		})
	}
}

func TestDeferralDelaysNobodyElseAndSurvivesARestart(t *testing.T) {
	inSite(t, configs.Mail{}, func(_ *testing.T, s *site) {
		s.set(map[string]string{toA: "450 later"})
		s.add(10*time.Minute, events.Active)
		s.add(6*time.Second, events.Standby)
		s.wantInboxes("", "active standby", "450")
		s.add(0, events.Fault)
		s.stop()
		s.start()
		s.add(time.Minute)
		s.wantInboxes("", "active standby fault", "450")
		s.set(nil)
		s.add(time.Minute)
		s.stop()
		s.start()
		s.add(time.Hour)
		s.wantInboxes("active standby fault", "active standby fault", "")
	})
}

// TestTemporaryErrors lets each step fail for a while, in the first attempt or in a repetition.
func TestTemporaryErrors(t *testing.T) {
	for _, replies := range []map[string]string{
		{"EHLO": "421 busy", "HELO": "421 busy"},
		{"MAIL": "451 later"},
		{"RCPT": "421 closing"},
		{"RCPT": ""},
		{toA: "550 unknown", toB: "450 later"},
		{"DATA": "451 later"},
		{".": "452 no room"},
	} {
		for _, first := range []string{"", "active"} {
			inSite(t, configs.Mail{}, func(_ *testing.T, s *site) {
				if s.set(replies); first != "" {
					s.set(map[string]string{toB: "450 later"})
				}
				s.add(10*time.Second, events.Active)
				s.set(replies)
				s.add(5 * time.Minute)
				s.wantInboxes(first, "", "not delivered")
				s.set(nil)
				s.add(91 * time.Second)
				s.wantInboxes("active", "active", "")
			})
		}
	}
}

func TestEndsOfADeferral(t *testing.T) {
	for fault, end := range map[string]func(*site){
		"550":      func(s *site) { s.set(map[string]string{toB: "550 unknown"}) },
		"554":      func(s *site) { s.set(map[string]string{".": "554 spam"}) },
		"too long": func(s *site) { s.stop(); time.Sleep(maxAge); s.start() },
	} {
		inSite(t, configs.Mail{}, func(_ *testing.T, s *site) {
			s.set(map[string]string{toB: "450 later"})
			s.add(time.Minute, events.Active)
			end(s)
			s.add(2 * time.Minute)
			s.set(nil)
			s.add(time.Hour)
			s.wantInboxes("active", "", fault)
			s.add(time.Minute, events.Standby)
			s.wantInboxes("active standby", "standby", "")
		})
	}
	inSite(t, configs.Mail{}, func(_ *testing.T, s *site) {
		s.set(map[string]string{toB: "450 later"})
		s.add(time.Minute, events.Active)
		next := *s.Settings.Get()
		next.Mail.To = next.Mail.To[:1]
		s.Settings.Set(next)
		s.set(nil)
		s.add(time.Hour)
		s.wantInboxes("active", "", "")
	})
}

func TestLimitOfDeferredMails(t *testing.T) {
	inSite(t, configs.Mail{}, func(_ *testing.T, s *site) {
		s.set(map[string]string{toB: "450 later"})
		s.add(time.Minute, events.Standby)
		for range maxQueued {
			s.add(2*time.Minute, events.Active)
		}
		s.set(nil)
		s.add(time.Hour)
		all := strings.Repeat(" active", maxQueued)
		s.wantInboxes("standby"+all, all[1:], "given up")
	})
}
