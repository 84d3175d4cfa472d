package mail

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	gomail "github.com/wneessen/go-mail"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/text/mailbox"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

const maxListed = 100 // events in a mail

// A letter is a mail with the recipients that still lack it.
type letter struct {
	ID      string    `json:"id"`
	Date    time.Time `json:"date"`
	Subject string    `json:"subject"`
	Text    string    `json:"text"`
	To      []string  `json:"to"`
}

func newLetter(cfg configs.Config, subject, text string) letter {
	return letter{ID: rand.Text() + "@" + hostName(cfg), Date: time.Now(), Subject: subject, Text: text, To: recipients(cfg.Mail)}
}

// recipients returns the addresses for the envelope, each once.
func recipients(m configs.Mail) []string {
	message := gomail.NewMsg()
	_ = message.To(standard(m.To)...) // compose reports the error
	list, _ := message.GetRecipients()
	seen := map[string]bool{}
	return slices.DeleteFunc(list, func(to string) (again bool) {
		again, seen[to] = seen[to], true
		return again
	})
}

// compose returns a mail in plain text. Its headers hold only settings that configs has checked, and the subject.
func compose(cfg configs.Config, l letter) (*gomail.Msg, error) {
	from := cfg.Mail.From
	if from == "" && configs.CheckMailbox(cfg.Mail.User) == nil { // providers accept only the account's own address
		from = cfg.Mail.User
	}
	m := gomail.NewMsg(gomail.WithNoDefaultUserAgent())
	m.Subject(fmt.Sprintf("ipvs-ha %s: %s: %s", cfg.Cluster.Name, cfg.Node, l.Subject))
	m.SetMessageIDWithValue(l.ID)
	m.SetDateWithValue(l.Date)
	m.SetGenHeader("Auto-Submitted", "auto-generated") // no vacation replies
	m.SetBodyString(gomail.TypeTextPlain, l.Text)
	return m, errors.Join(m.From(cmp.Or(mailbox.Standard(from), "ipvs-ha@"+hostName(cfg))), m.To(standard(cfg.Mail.To)...))
}

func standard(addresses []string) []string {
	list := make([]string, len(addresses))
	for i, address := range addresses {
		list[i] = mailbox.Standard(address)
	}
	return list
}

func hostName(cfg configs.Config) string {
	if name, err := os.Hostname(); err == nil && configs.CheckHelo(name) == nil {
		return name
	}
	return cfg.Node
}

// summary counts the events by kind, such as "active, servers-down (3)". The kinds are keys of topics, so it holds
// no text from elsewhere. They are in the order of their last events, so that it ends with the present state.
func summary(list []api.Event) string {
	var kinds []string
	count := map[string]int{}
	for _, e := range slices.Backward(list) {
		if count[e.Kind]++; count[e.Kind] == 1 {
			kinds = append(kinds, e.Kind)
		}
	}
	slices.Reverse(kinds)
	for i, kind := range kinds {
		if count[kind] > 1 {
			kinds[i] = fmt.Sprintf("%s (%d)", kind, count[kind])
		}
	}
	return strings.Join(kinds, ", ")
}

// body lists the events, and says what it leaves out.
func body(cfg configs.Config, list []api.Event, lost int) string {
	var b strings.Builder
	fmt.Fprintf(&b, "Node %s of the cluster %s reports:\n\n", cfg.Node, cfg.Cluster.Name)
	listed, omitted := choose(list)
	for _, e := range listed {
		fmt.Fprintf(&b, "%s  %s: %s\n", e.Time.Local().Format("2006-01-02 15:04:05 MST"), e.Kind, source.Escape(e.Cause))
	}
	if len(omitted) > 0 {
		fmt.Fprintf(&b, "\nLeft out, because a mail lists at most %d events: %s.\n", maxListed, summary(omitted))
	}
	if lost > 0 {
		fmt.Fprintf(&b, "\nLost, because too many were waiting: %d older events.\n", lost)
	}
	fmt.Fprintf(&b, "\nThe present state: ipvs-ha status\nAll events: ipvs-ha events --node %s --limit 1000\n", cfg.Node)
	return b.String()
}

// choose omits the oldest events beyond maxListed, and role changes last.
func choose(list []api.Event) (listed, omitted []api.Event) {
	listed = slices.Clone(list)
	for _, roles := range []bool{false, true} {
		listed = slices.DeleteFunc(listed, func(e api.Event) bool {
			omit := len(list)-len(omitted) > maxListed && isRoleChange(e) == roles
			if omit {
				omitted = append(omitted, e)
			}
			return omit
		})
	}
	return listed, omitted
}
