package conns

import (
	"context"
	"io"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestOutdatedTemplates: which connections of a former owner are replaced, so that its template can end.
func TestOutdatedTemplates(t *testing.T) {
	const ends, replaces = 1, 4 // records
	direct := service("tcp://192.0.2.1:80", serverA, ipvs.DRoute, 60)
	translated := service("tcp://192.0.2.1:80", serverA, ipvs.Masq, 60)
	translated.SNAT = ipvs.SNAT{Address: netip.MustParseAddr("10.1.0.100")}
	scheduled := with(tcp(1, serverA), func(c *Connection) { c.Local = true })
	masq := with(scheduled, func(c *Connection) { c.Flags = Masq })
	for name, tt := range map[string]struct {
		service ipvs.Service
		holder  Connection
		records int
	}{
		"a copy":                    {direct, tcp(1, serverA), ends},
		"a scheduled one":           {direct, scheduled, replaces + ends},
		"another client's":          {direct, with(tcp(2, serverA), func(c *Connection) { c.Local = true }), ends},
		"an earlier method":         {direct, masq, 0},
		"a guessed method":          {direct, with(scheduled, func(c *Connection) { c.Guessed = true }), 0},
		"a server that is gone":     {service("tcp://192.0.2.1:80", serverB, ipvs.DRoute, 60), scheduled, 0},
		"an open one with snat":     {translated, masq, 0},
		"masq to this host":         {service("tcp://192.0.2.1:80", serverA, ipvs.Masq, 60), masq, 0},
		"masq":                      {service("tcp://192.0.2.1:80", serverA, ipvs.Masq, 60), masq, replaces + ends},
		"a closed one with snat":    {translated, with(masq, func(c *Connection) { c.State, c.Flags = 5, Inactive }), replaces + ends},
		"one of this host's client": {direct, with(scheduled, func(c *Connection) { c.Client = netip.AddrPortFrom(c.Client.Addr(), 1) }), 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var records int
			table := ipvs.TableOf(tt.service)
			use := func(c *Connection) Use { return map[uint16]Use{1: Own}[c.Client.Port()] }
			f := &Follower{
				Fetch: func(ctx context.Context, _ string) (io.ReadCloser, error) {
					return stream(ctx, fixed{template(1, serverB)}), nil
				},
				Table: fixed{template(1, serverA), tt.holder}, Empty: func() bool { return false },
				Open:     func(ipvs.Daemon) (Daemon, error) { return countingDaemon{&records}, nil },
				Services: func() (_, _ ipvs.Table) { return table, table },
				IsLocal:  func(netip.Addr) bool { return name == "masq to this host" },
				Uses:     func() func(*Connection) Use { return use },
			}
			if s := f.Round(t.Context(), Target{"d1", backup}); records != comparisons*tt.records || s.Outdated != 1 || s.Unlike != 1 {
				t.Errorf("%s: %d records, want %d; %+v", name, records, comparisons*tt.records, s)
			}
		})
	}
}

// TestReplacementIsWhole: a takeover stops the messages, and no connection may then have the wrong server.
func TestReplacementIsWhole(t *testing.T) {
	k := newKernel(t)
	d := backup
	d.MaxLen = messageHeader + 5*fixed4 // the second replacement does not fit
	m := newMessages(d, func(message []byte) error {
		if len(message) > int(d.MaxLen) {
			t.Fatalf("a message of %d bytes", len(message))
		}
		err := k.Send(message)
		for name, server := range k.servers() {
			if server != serverA {
				t.Fatalf("%s has the server %s", name, server)
			}
		}
		return err
	})
	for n := range 100 {
		if err := m.add(snapshotOf(t, tcp(n, serverA)).at(0).replacement()...); err != nil {
			t.Fatal(err)
		}
	}
	if k.sent < 2 {
		t.Errorf("only %d messages", k.sent)
	}
}

// TestTakeoverDuringAReplacement: the new owner lets the outdated template expire, and adds the right one itself.
func TestTakeoverDuringAReplacement(t *testing.T) {
	d := newTimedDirector(ipvs.TableOf(service("tcp://192.0.2.1:80", serverA, ipvs.DRoute, 300)))
	d.receive(with(template(1, serverA), func(c *Connection) { c.Timeout = 1 }))
	d.receive(tcp(1, serverA))
	d.renewer.learn(teller{}, snapshotOf(t, template(1, serverB)), 1000, 1000)
	d.standby = newTimedKernel()
	clock := func() time.Duration { return 1020 * time.Second }
	if pause, _, err := d.renewer.renew(t.Context(), clock); pause != expiryTime || err != nil {
		t.Fatalf("a pause of %s, %v", pause, err)
	}
	d.tick()
	if _, _, err := d.renewer.renew(t.Context(), clock); err != nil || d.template == nil || d.template.Server.String() != serverB {
		t.Errorf("%+v, %v", d.template, err)
	}
}
