package cluster

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

func TestStreamsBetweenMembers(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		large := strings.Repeat("x", peer.MaxAnswer+1)
		b := newBed(t, 2)
		var nodes []*running
		for i := range 2 {
			cfg := b.config(i+1, 2)
			cfg.Stream = func(_ context.Context, from, method string, w io.Writer) error {
				if method == "fail" {
					return errors.New("as asked")
				}
				_, err := io.WriteString(w, cfg.Node+" "+method+" "+from+large)
				return err
			}
			nodes = append(nodes, b.run(cfg))
		}
		formed(t, nodes...)
		from, to := nodes[0], nodes[1]
		r, err := from.Stream(t.Context(), to.ID(), "table")
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		got, err := io.ReadAll(r)
		if want := "d2 table " + from.ID() + large; err != nil || !bytes.Equal(got, []byte(want)) {
			t.Errorf("%d bytes, error %v; want %d bytes", len(got), err, len(want))
		}
		if _, err := from.Stream(t.Context(), to.ID(), "fail"); err == nil || err.Error() != "call fail of d2: as asked" {
			t.Errorf("%v, want the error of the other node", err)
		}

		stranger := &peer.Port{
			Address: netip.MustParseAddrPort("127.0.0.9:0"), Logger: slog.New(slog.DiscardHandler),
			Self: func() peer.Preface {
				p := from.preface()
				p.ID = "stranger"
				return p
			},
		}
		b.network.attach(stranger)
		defer stranger.Close()
		conn, err := stranger.Dial(t.Context(), peer.StreamBytes, to.ID(), to.cfg.advertised())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := peer.Receive(t.Context(), conn, "table"); !errors.Is(err, ErrRefused) {
			t.Errorf("a node that is not a member: %v, want ErrRefused", err)
		}
		to.stop()
		if _, err := from.Stream(t.Context(), to.ID(), "table"); err == nil || err.Error() != "it cannot be reached (connection refused)" {
			t.Errorf("%v, want a short error", err)
		}
	})
}

// TestKeptStreamOfRemovedMember: a connection that was opened by a member gets no answer once that member is removed.
func TestKeptStreamOfRemovedMember(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 3)
		var nodes []*running
		for i := range 3 {
			cfg := b.config(i+1, 3)
			cfg.Stream = func(context.Context, string, string, io.Writer) error { return nil }
			nodes = append(nodes, b.run(cfg))
		}
		formed(t, nodes...)
		to, followers := leaderOf(nodes...)
		gone := followers[0]
		// A port of its own keeps the connection open when the member stops.
		preface, dials := gone.preface(), 0
		port := &peer.Port{
			Address: netip.MustParseAddrPort("127.0.0.9:0"), Logger: slog.New(slog.DiscardHandler), Self: func() peer.Preface { return preface },
		}
		b.network.attach(port)
		defer port.Close()
		client := peer.Client{ClusterID: func() string { return preface.ClusterID }}
		client.DialBytes = func(ctx context.Context, id, address string) (net.Conn, error) {
			dials++
			return port.Dial(ctx, peer.StreamBytes, id, address)
		}
		r, err := client.Receive(t.Context(), to.ID(), to.cfg.advertised(), "table")
		if err != nil {
			t.Fatal(err)
		}
		r.Close()
		gone.stop()
		if err := to.RemoveMember(t.Context(), gone.cfg.Node); err != nil {
			t.Fatal(err)
		}
		if _, err := client.Receive(t.Context(), to.ID(), to.cfg.advertised(), "table"); !errors.Is(err, ErrRefused) || dials != 1 {
			t.Errorf("error %v after %d connections, want ErrRefused on the first", err, dials)
		}
	})
}

func TestStreamLimits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var s answering
		begin := func(to, method string) (func(), error) {
			return s.begin(t.Context(), answer{to, method})
		}
		end, err := begin("d1", "table")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := begin("d1", "table"); !errors.Is(err, ErrRefused) {
			t.Errorf("a second stream of the same method: %v, want ErrRefused", err)
		}
		time.AfterFunc(time.Second, end)
		for i := range maxAnswering { // the first one waits for its predecessor
			if _, err := begin("d1", "table"+strings.Repeat("+", i)); err != nil {
				t.Errorf("stream %d: %v", i, err)
			}
		}
		if _, err := begin("d2", "table"); !errors.Is(err, ErrRefused) {
			t.Errorf("one stream too many: %v, want ErrRefused", err)
		}
	})
}
