package discovery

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
		l := NewJoinList([]string{"d1", "d2:7500", "10.9.0.13:7400"}, netip.MustParseAddrPort("10.9.0.11:7400"), slog.New(slog.DiscardHandler))
		answers := make(chan string)
		l.Lookup = func(_ context.Context, name string) (found []netip.Addr, _ error) {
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
		go func() { _ = l.Run(t.Context(), func() bool { return false }) }()
		defer close(answers)
		select {
		case <-l.Tried:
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
			<-l.Tried
			if addresses := strings.Join(l.Addresses(), " "); addresses != step.addresses || l.Problems() != step.problems {
				t.Errorf("after %q: %s, %q; want %+v", step.answer, addresses, l.Problems(), step)
			}
		}
	})
}
