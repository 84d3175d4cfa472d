package cluster

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestJoinListFollowsNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newJoinList(Config{
			Address: netip.MustParseAddr("10.9.0.11"), Port: 7400, Logger: slog.New(slog.DiscardHandler),
			Join: []string{"d1", "d2:7500", "10.9.0.13:7400"},
		})
		answers := make(chan string)
		l.lookup = func(_ context.Context, name string) (found []netip.Addr, _ error) {
			text := "127.0.1.1"
			if name == "d2" {
				text = <-answers
			}
			for word := range strings.FieldsSeq(text) {
				found = append(found, netip.MustParseAddr(word))
			}
			if found == nil {
				return nil, errors.New("d2 does not resolve")
			}
			return found, nil
		}
		go func() { _ = l.run(t.Context(), func() bool { return false }) }()
		defer close(answers)
		select {
		case <-l.tried:
			t.Error("d2 counts as tried during its first lookup")
		case <-time.After(time.Second):
		}
		for _, step := range []struct{ answer, addresses, problems string }{
			{"", "10.9.0.13:7400", "d2 does not resolve"},
			{"2001:db8::12", "10.9.0.13:7400", "d2 resolves to [2001:db8::12], which this node cannot reach from 10.9.0.11"},
			{"10.9.0.12 2001:db8::12", "10.9.0.12:7500 10.9.0.13:7400", ""},
			{"", "10.9.0.12:7500 10.9.0.13:7400", "d2 does not resolve"},
			{"10.9.0.22", "10.9.0.22:7500 10.9.0.13:7400", ""},
		} {
			answers <- step.answer
			synctest.Wait()
			<-l.tried
			if addresses := strings.Join(l.addresses(), " "); addresses != step.addresses || l.problems() != step.problems {
				t.Errorf("after %q: %s, %q; want %+v", step.answer, addresses, l.problems(), step)
			}
		}
	})
}

// TestSlowNameFoundsNoSecondCluster starts a node that would create a cluster alone, if it did not wait for its lookup.
func TestSlowNameFoundsNoSecondCluster(t *testing.T) {
	t.Parallel()
	b := newBed(t, 1)
	first := b.run(b.config(1, 1))
	formed(t, first)
	cfg := b.config(2, 1)
	cfg.Join = []string{"d1"}
	formed(t, first, b.run(cfg, func(n *Node) {
		n.joinList.lookup = func(ctx context.Context, _ string) ([]netip.Addr, error) {
			pause(ctx, 500*time.Millisecond)
			return []netip.Addr{first.cfg.Address}, nil
		}
	}))
}
