package conns

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

// A listing is one read of a kernel's list: how many entries it yields, and what the kernel says afterwards.
type listing struct {
	entries int
	after   census
}

// scriptedNet is a /proc/net whose list behaves as the script says. The last listing repeats.
type scriptedNet struct {
	fixed  bool // the kernel does not resize its table
	now    census
	script []listing
	reads  int
}

func (s *scriptedNet) Open(name string) (fs.File, error) {
	var text string
	switch name {
	case "ip_vs_status":
		if s.fixed {
			return nil, fs.ErrNotExist
		}
		return nil, fs.ErrPermission
	case "ip_vs":
		quarter := s.now.connections / 4
		text = fmt.Sprintf(`IP Virtual Server version 1.2.1 (size=%d)
Prot LocalAddress:Port Scheduler Flags
  -> RemoteAddress:Port Forward Weight ActiveConn InActConn
TCP  0A090064:0050 rr persistent 75000 FFFFFFFF
  -> 0A090015:0050      Route   500    %-10d %-10d
TCP  [fd09:0000:0000:0000:0000:0000:0000:0100]:0050 rr
  -> [fd09:0000:0000:0000:0000:0000:0000:0021]:0050      Masq    1      %-10d %-10d
`, s.now.buckets, quarter, quarter, quarter, s.now.connections-3*quarter)
	case "ip_vs_conn":
		l := s.script[min(s.reads, len(s.script)-1)]
		s.reads, s.now = s.reads+1, l.after
		lines := strings.SplitAfter(list, "\n")
		text = lines[0] + strings.Repeat(lines[1], l.entries)
	}
	return fstest.MapFS{name: {Data: []byte(text)}}.Open(name)
}

func TestListDuringResize(t *testing.T) {
	small, large := census{4096, 1000}, census{8192, 1000}
	for name, c := range map[string]struct {
		fixed   bool
		script  []listing
		reads   int
		failure string
	}{
		"no resize":                {script: []listing{{1000, small}}, reads: 1},
		"templates":                {script: []listing{{2000, small}}, reads: 1},
		"connections come and go":  {script: []listing{{950, small}}, reads: 1},
		"all connections expire":   {script: []listing{{0, census{4096, 0}}}, reads: 1},
		"many connections arrive":  {script: []listing{{1200, census{4096, 2000}}}, reads: 1},
		"a table of a fixed size":  {script: []listing{{500, small}}, reads: 1, fixed: true},
		"a resize drops one entry": {script: []listing{{999, large}, {1000, large}}, reads: 2},
		"a resize is under way":    {script: []listing{{800, small}, {0, small}, {300, large}, {1000, large}}, reads: 4},
		"a resize does not end":    {script: []listing{{800, small}}, reads: 5, failure: "800 of at least 1000 connections"},
		"one resize after another": {
			script: []listing{{999, large}, {999, small}, {999, large}, {999, small}, {999, large}},
			reads:  5, failure: "from 4096 to 8192 buckets",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net := &scriptedNet{fixed: c.fixed, now: small, script: c.script}
				lines, err := readList(t.Context(), net, "ip_vs_conn", math.MaxInt64, nil)
				if net.reads != c.reads {
					t.Errorf("read the list %d times, want %d", net.reads, c.reads)
				}
				if c.failure != "" {
					if err == nil || !strings.Contains(err.Error(), c.failure) {
						t.Errorf("error %v, want %q", err, c.failure)
					}
					return
				}
				if err != nil {
					t.Fatal(err)
				}
				if got, want := strings.Count(lines.String(), "TCP"), c.script[len(c.script)-1].entries; got != want {
					t.Errorf("%d entries, want %d", got, want)
				}
			})
		})
	}
}

func TestListDuringResizeEndsWithContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), resizePause/2)
		defer cancel()
		began, table := time.Now(), census{4096, 1000}
		_, err := readList(ctx, &scriptedNet{now: table, script: []listing{{0, table}}}, "ip_vs_conn", math.MaxInt64, nil)
		if !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != resizePause/2 {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestListWithoutCensus(t *testing.T) {
	for _, services := range []string{"", "IP Virtual Server version 2\n", "(size=16)\n  -> 0A090015:0050 Route 1 many 0\n"} {
		net := fstest.MapFS{"ip_vs_status": {}, "ip_vs": {Data: []byte(services)}, "ip_vs_conn": {Data: []byte(list)}}
		if _, err := readList(t.Context(), net, "ip_vs_conn", math.MaxInt64, nil); err == nil || !strings.Contains(err.Error(), "/proc/net/ip_vs:") {
			t.Errorf("%q: %v", services, err)
		}
	}
}

// expiringNet is a /proc/net whose list loses a line between two reads, as when an earlier entry expires.
type expiringNet struct {
	fs.File
	lines []string
}

func (e *expiringNet) Open(name string) (fs.File, error) {
	if name != originsFile {
		return nil, fs.ErrNotExist
	}
	return e, nil
}

func (*expiringNet) Close() error { return nil }

func (e *expiringNet) Read(b []byte) (n int, _ error) {
	if len(e.lines) == 0 {
		return 0, io.EOF
	}
	for ; len(e.lines) > 0 && n+len(e.lines[0]) <= len(b); e.lines = e.lines[1:] {
		n += copy(b[n:], e.lines[0])
	}
	e.lines = e.lines[min(1, len(e.lines)):]
	return n, nil
}

func TestPageOfTheListIsReadAtOnce(t *testing.T) {
	page := slices.Repeat([]string{strings.Repeat("x", 127) + "\n"}, 32)
	got, err := readList(t.Context(), &expiringNet{lines: page}, originsFile, math.MaxInt64, nil)
	if err != nil || got.Len() != 4096 {
		t.Errorf("read %d of 4096 bytes: %v", got.Len(), err)
	}
}

// TestLongList: a long list is passed on in parts of whole lines, and a resize is still noticed.
func TestLongList(t *testing.T) {
	lines := strings.SplitAfter(list, "\n")
	entries := maxBuffered/len(lines[1]) + 1000
	for _, buckets := range []int{4096, 8192} {
		net, got := &scriptedNet{now: census{4096, entries}, script: []listing{{entries, census{buckets, entries}}}}, 0
		parse := func(b []byte) error {
			var part strings.Builder
			_, err := part.Write(b)
			n := strings.Count(part.String(), "\n") - 1
			if got += n; part.Len() > maxBuffered || part.String() != lines[0]+strings.Repeat(lines[1], n) {
				t.Errorf("a part of %d bytes is too long, or no header with whole lines", part.Len())
			}
			return err
		}
		last, err := readList(t.Context(), net, "ip_vs_conn", math.MaxInt64, parse)
		if err == nil {
			err = parse(last.Bytes())
		}
		if complete := err == nil && got == entries; complete != (buckets == 4096) || net.reads != 1 {
			t.Errorf("%d buckets afterwards: %d of %d entries in %d reads, %v", buckets, got, entries, net.reads, err)
		}
	}
}
