package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func newToken(name string) *Token {
	only, err := ipvs.ParseScope("10.9.0.0/30,fwmark://7")
	if err != nil {
		panic(err)
	}
	return &Token{
		Token:  access.Token{Name: name, Role: access.Operator, Only: only, Created: noon, Expires: noon.Add(time.Hour), By: "root"},
		SHA256: strings.Repeat("0f", 32),
	}
}

func TestChangeTokens(t *testing.T) {
	m := New(nil)
	apply(t, m, 1, encode(t, Command{ID: "level", Request: Raise(levelTokens)}))
	for i, tt := range []struct {
		r    ChangeTokens
		want error
		left string
	}{
		{ChangeTokens{Create: newToken("ci")}, nil, "ci"},
		{ChangeTokens{Create: newToken("anna")}, nil, "anna ci"},
		{ChangeTokens{Create: newToken("ci")}, os.ErrExist, "anna ci"},
		{ChangeTokens{Revoke: "bob"}, os.ErrNotExist, "anna ci"},
		{ChangeTokens{Revoke: "anna"}, nil, "ci"},
	} {
		r := apply(t, m, uint64(i+2), encode(t, Command{ID: fmt.Sprint(i), Request: tt.r}))
		if (r.Rejected == nil) != (tt.want == nil) || tt.want != nil && !errors.Is(r.Rejected, tt.want) {
			t.Errorf("%d: %v, want %v", i, r.Rejected, tt.want)
		}
		var names []string
		for _, token := range m.State().Tokens() {
			names = append(names, token.Name)
		}
		if left := strings.Join(names, " "); left != tt.left {
			t.Errorf("%d: the tokens are %s, want %s", i, left, tt.left)
		}
	}
	var written bytes.Buffer
	if err := writeSnapshot(&written, m.State()); err != nil {
		t.Fatal(err)
	}
	checkGolden(t, "snapshot-v1-tokens.jsonl", written.Bytes())
	back, err := readSnapshot(&written)
	if err != nil || back.Hash() != m.State().Hash() || len(back.Tokens()) != 1 {
		t.Errorf("read %v, %v", back.Tokens(), err)
	}
}

func TestTokensAreLimited(t *testing.T) {
	s := State{level: MaxLevel}
	for i := range MaxTokens {
		s.tokens = append(s.tokens, *newToken(fmt.Sprintf("t%04d", i)))
	}
	if _, err := (ChangeTokens{Create: newToken("x")}).apply(s, Command{}, nil); err == nil || !strings.Contains(err.Error(), "limit") {
		t.Errorf("one more token: %v", err)
	}
}

func TestChangeTokensRefuses(t *testing.T) {
	wrong := newToken("x")
	wrong.SHA256 = "0f"
	for _, r := range []ChangeTokens{{}, {Create: newToken("x"), Revoke: "x"}, {Create: newToken("")}, {Create: wrong}} {
		if _, err := (Command{ID: "a", Request: r}).Encode(); !errors.Is(err, ipvs.ErrInvalid) {
			t.Errorf("%+v: %v", r, err)
		}
	}
}

// TestOnly checks that a limited command changes no other part of the table.
func TestOnly(t *testing.T) {
	only, err := ipvs.ParseScope(key(1).String() + "," + key(2).String())
	if err != nil {
		t.Fatal(err)
	}
	service := func(n int, scheduler string) ipvs.Service {
		return ipvs.Service{Key: key(n), Scheduler: scheduler, Destinations: []ipvs.Destination{*destination(n, 1)}}
	}
	start := func(t *testing.T) *Machine {
		m := New(nil)
		apply(t, m, 1, encode(t, Command{ID: "level", Request: Raise(MaxLevel)}))
		apply(t, m, 2, encode(t, edit("a", addService(1, "rr"), addService(3, "rr"))))
		apply(t, m, 3, encode(t, edit("b", addService(2, "rr"), addService(4, "rr"))))
		return m
	}
	for _, tt := range []struct {
		name string
		c    Command
		want error
		left string // the services after the command
	}{
		{"edit", edit("x", ipvs.Change{Op: ipvs.DeleteService, Key: key(1)}), nil, "2 3 4"},
		{"edit of another", edit("x", ipvs.Change{Op: ipvs.DeleteService, Key: key(1)}, ipvs.Change{Op: ipvs.DeleteService, Key: key(3)}), ErrOutside, "1 2 3 4"},
		{"replace", Command{ID: "x", Request: Replace{Services: []ipvs.Service{service(1, "rr")}}}, nil, "1 3 4"},
		{"replace another", Command{ID: "x", Request: Replace{Services: []ipvs.Service{service(1, "rr"), service(5, "rr")}}}, ErrOutside, "1 2 3 4"},
		{"lose half of its part", Command{ID: "x", Limit: &LossLimit{Percent: 49}, Request: Replace{Services: []ipvs.Service{service(1, "rr")}}}, ErrTooManyLost, "1 2 3 4"},
		{"rollback", Command{ID: "x", Request: Rollback{To: 2}}, nil, "1 3 4"},
		{"drain", Command{ID: "x", Request: drains()}, ipvs.ErrInvalid, "1 2 3 4"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m := start(t)
			tt.c.Only = only
			data, err := tt.c.Encode()
			if err == nil {
				if r := apply(t, m, 4, data); r.Rejected != nil {
					err = r.Rejected
				}
			}
			if (err == nil) != (tt.want == nil) || tt.want != nil && !errors.Is(err, tt.want) {
				t.Errorf("%v, want %v", err, tt.want)
			}
			var left []string
			for n := range 6 {
				if m.State().Table().Service(key(n)) != nil {
					left = append(left, fmt.Sprint(n))
				}
			}
			if got := strings.Join(left, " "); got != tt.left {
				t.Errorf("the table has the services %s, want %s", got, tt.left)
			}
		})
	}
}

// TestOnlyTakesBackWholeChanges checks that a limited rollback does not confirm the rest of a change.
func TestOnlyTakesBackWholeChanges(t *testing.T) {
	only, err := ipvs.ParseScope(key(1).String())
	if err != nil {
		t.Fatal(err)
	}
	m := New(nil)
	apply(t, m, 1, encode(t, Command{ID: "level", Request: Raise(MaxLevel)}))
	apply(t, m, 2, encode(t, edit("a", addService(1, "rr"))))
	both := edit("b", ipvs.Change{Op: ipvs.DeleteService, Key: key(1)}, addService(2, "rr"))
	both.Confirm = 300
	apply(t, m, 3, encode(t, both))
	r := apply(t, m, 4, encode(t, Command{ID: "c", Only: only, Request: Rollback{To: 2}}))
	if !errors.Is(r.Rejected, ErrOutside) || m.State().Unconfirmed() == nil {
		t.Errorf("%v; a change that waits for its confirmation: %v", r.Rejected, m.State().Unconfirmed())
	}
}
