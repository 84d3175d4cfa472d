// Package mail tells people about this node's important events. A burst of events becomes one mail.
package mail

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/outbox"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// refusedPause follows a permanent refusal. Servers lock an account whose wrong password is tried too often.
const refusedPause = 5 * time.Minute

// topics has the kinds of event that are mailed.
var topics = map[string]string{
	events.Active: configs.MailRoles, events.Standby: configs.MailRoles,
	events.Holding: configs.MailRoles, events.Quorum: configs.MailRoles,
	events.Alone: configs.MailRoles, events.AloneEnded: configs.MailRoles,
	events.Recovered: configs.MailRoles, events.Superseded: configs.MailRoles,
	events.Serving: configs.MailRoles, events.Reserve: configs.MailRoles, events.Withdrawn: configs.MailRoles,

	events.ServersDown: configs.MailServers, events.ServersUp: configs.MailServers,
	events.ServicesDown: configs.MailServers, events.ServicesUp: configs.MailServers,

	events.Fault: configs.MailFaults, events.FaultEnded: configs.MailFaults,
	events.FenceRebuilt: configs.MailFaults, events.FenceLapsed: configs.MailFaults,
	events.AddressRestored: configs.MailFaults, events.ForeignAnnouncement: configs.MailFaults,
	events.RolledBack: configs.MailFaults, events.Repaired: configs.MailFaults,
}

func isRoleChange(e api.Event) bool { return topics[e.Kind] == configs.MailRoles }

// Config holds what Run needs.
type Config struct {
	Settings *notify.Value[configs.Config]
	Events   *events.Log
	Faults   *outbox.Faults
	Logger   *slog.Logger
	Dial     func(ctx context.Context, network, address string) (net.Conn, error) // nil: that of package net
}

// Run mails events until ctx ends, which is after the last event.
func Run(ctx context.Context, c Config) error {
	later := openQueue(c)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { later.run(ctx) })
	box := outbox.Config{Dir: c.Settings.Get().DataDir, Prefix: "mailed-", Settings: c.Settings, Events: c.Events, Faults: c.Faults, Logger: c.Logger}
	outbox.Run(ctx, box, func(cfg configs.Config) []outbox.Receiver {
		m := cfg.Mail
		if !m.On() {
			return nil // the outbox forgets where mail had stopped
		}
		return []outbox.Receiver{{Name: "mail " + m.Address(), Settings: m, Carrier: &mailer{courier: courier{cfg, c.Dial}, later: later}, Wants: func(e api.Event) bool {
			topic, mailed := topics[e.Kind]
			return mailed && (len(m.Events) == 0 || slices.ContainsFunc(m.Events, func(s string) bool { return strings.EqualFold(s, topic) }))
		}}}
	})
	return nil
}

// A courier submits mail with one version of the settings.
type courier struct {
	Settings configs.Config
	Dial     func(ctx context.Context, network, address string) (net.Conn, error)
}

// Check reads the files that m refers to.
func Check(m configs.Mail) error {
	_, noPassword := readPassword(m.PasswordFile)
	_, noCAs := readCAs(m.CA)
	return errors.Join(noPassword, noCAs)
}

// Try sends a test mail.
func Try(ctx context.Context, cfg configs.Config) error {
	if !cfg.Mail.On() {
		return errors.New("the configuration has no mail; add it, such as mail: {to: ops@example.org, server: localhost}")
	}
	text := fmt.Sprintf("This is a test. Node %s of the cluster %s can send mail.\n", cfg.Node, cfg.Cluster.Name)
	if err := (courier{Settings: cfg}).submit(ctx, newLetter(cfg, "test", text)).problem(); err != nil {
		return fmt.Errorf("mail %s: %w", cfg.Mail.Address(), err)
	}
	return nil
}

// A mailer is the outbox.Carrier for mail.
type mailer struct {
	courier
	pacer
	later *queue
}

// Send sends all waiting events in one mail.
func (m *mailer) Send(ctx context.Context, waiting []api.Event, lost int) outbox.Result {
	l := newLetter(m.Settings, summary(waiting), body(m.Settings, waiting, lost))
	a := m.submit(ctx, l)
	switch a.outcome {
	case failed:
		return outbox.Result{Err: a.problem()}
	case denied:
		return outbox.Result{Err: a.problem(), Lasting: true, Pause: refusedPause}
	}
	m.sent()
	if a.outcome == unwanted {
		return outbox.Result{Done: len(waiting), Refused: true, Err: a.err, Lasting: true}
	}
	m.later.add(l, a)
	return outbox.Result{Done: len(waiting), Err: a.refusal, Lasting: true}
}
