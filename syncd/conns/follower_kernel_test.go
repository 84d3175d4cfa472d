package conns_test

import (
	"bytes"
	"context"
	"io"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// lossy drops every tenth message to a daemon.
type lossy struct {
	conns.Daemon
	sent *int
}

func (l lossy) Send(message []byte) error {
	if *l.sent++; *l.sent%10 == 0 {
		return nil
	}
	return l.Daemon.Send(message)
}

// TestKernelFollower fills a kernel although a tenth of the messages are lost. The losses are counted,
// and no message leaves the host.
func TestKernelFollower(t *testing.T) {
	const connections = 5000
	_, services := kinds()
	d := enter(t, services...)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	table := conns.NewTable(conns.Auto, func() ipvs.Table { return ipvs.TableOf(services...) })
	defer table.Close()
	f, rounds, sent := &conns.Follower{Table: table, Empty: func() bool { return true }}, 0, 0
	f.Fetch = func(context.Context, string) (io.ReadCloser, error) {
		if rounds++; rounds > 3 || f.Status().Proven != 0 {
			cancel()
		}
		var records bytes.Buffer
		return io.NopCloser(&records), conns.Write(ctx, &records, many(connections))
	}
	f.Open = func(d ipvs.Daemon) (conns.Daemon, error) {
		daemon, err := syncd.OpenInjector(d)
		return lossy{daemon, &sent}, err
	}
	f.Set(conns.Target{Active: "d1", Daemon: d})
	if err := f.Run(ctx); err != nil {
		t.Fatal(err)
	}
	if s := f.Status(); s.Proven == 0 || s.Counts.Missing < connections/20 {
		t.Errorf("want a proof after three rounds, and the lost entries counted: %+v", s)
	}
	if n, err := count(t, table); n != connections || err != nil {
		t.Errorf("%d connections, %v", n, err)
	}
	link, err := netlink.LinkByName(d.Interface)
	if err != nil {
		t.Fatal(err)
	}
	if n := link.Attrs().Statistics.TxBytes; n >= conns.MaxMessage { // IGMP and neighbour discovery need less
		t.Errorf("%s has sent %d bytes", d.Interface, n)
	}
}

// mostlyClosed is a table whose connections are in TIME_WAIT, except for every hundredth.
type mostlyClosed struct{ many }

func (t mostlyClosed) Each(ctx context.Context, each func(*conns.Connection) error) error {
	n := 0
	return t.many.Each(ctx, func(open *conns.Connection) error {
		c := *open
		if n++; n%100 != 0 {
			c.State, c.Flags = 5, c.Flags|conns.Inactive
		}
		return each(&c)
	})
}

// TestKernelManyClosed: a kernel gets all open connections, and a proof, although there are too many closed ones to copy.
func TestKernelManyClosed(t *testing.T) {
	const connections = 100_000
	_, services := kinds()
	d := enter(t, services...)
	table := conns.NewTable(conns.BPF, func() ipvs.Table { return ipvs.TableOf(services...) })
	defer table.Close()
	f := &conns.Follower{Table: table, Empty: func() bool { return true }, Open: func(d ipvs.Daemon) (conns.Daemon, error) { return syncd.OpenInjector(d) }}
	f.Fetch = func(ctx context.Context, _ string) (io.ReadCloser, error) {
		var records bytes.Buffer
		return io.NopCloser(&records), conns.Write(ctx, &records, mostlyClosed{connections})
	}
	s, open := f.Round(t.Context(), conns.Target{Active: "d1", Daemon: d}), 0
	err := table.Each(t.Context(), func(c *conns.Connection) error {
		if c.Flags&conns.Inactive == 0 {
			open++
		}
		return nil
	})
	if err != nil || open != connections/100 || s.Proven == 0 || s.Own != s.Told || s.Own == connections {
		t.Errorf("%d open connections, %v; %+v", open, err, s)
	}
}
