package conns

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var backup = ipvs.Daemon{State: ipvs.Backup, Interface: "eth0", SyncID: 7, MaxLen: 1472, Group: netip.MustParseAddr("224.0.0.81"), Port: 8848}

// follow starts a Follower that copies from the kernel "active" to the kernel "own".
func follow(t *testing.T, active, own *fakeKernel, changes ...func(*Follower)) *Follower {
	f := &Follower{
		Fetch: func(ctx context.Context, id string) (io.ReadCloser, error) {
			if id != "d1" {
				return nil, fmt.Errorf("no node %s", id)
			}
			return stream(ctx, active), nil
		},
		Table: own,
		Empty: func() bool { return len(own.servers()) == 0 },
		Open:  func(ipvs.Daemon) (Daemon, error) { return own, nil },
	}
	for _, change := range changes {
		change(f)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- f.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return f
}

// servers returns the servers of all entries.
func (k *fakeKernel) servers() map[string]string {
	servers := map[string]string{}
	_ = k.Each(context.Background(), func(c *Connection) error {
		if !c.opening() {
			servers[name(c)] = c.Server.String()
		}
		return nil
	})
	return servers
}

// TestFollower: a kernel with stale entries gets those of the active director.
func TestFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opening := tcp(5, serverA)
		opening.State = 3
		active := newKernel(t, tcp(1, serverA), tcp(2, serverA), template(3, serverA), opening)
		own := newKernel(t, tcp(2, serverB), template(3, serverB), tcp(4, serverA))
		f := follow(t, active, own)
		f.Set(Target{"d1", backup})
		time.Sleep(expiryTime) // of the template
		synctest.Wait()
		if s := f.Status(); s.Failure != nil || s.Began == 0 || s.Told != 3 {
			t.Errorf("after the first round: %+v", s)
		}
		time.Sleep(2*minPause + time.Second) // three rounds
		synctest.Wait()
		if diff := cmp.Diff(active.servers(), own.servers()); diff != "" {
			t.Errorf("-active +standby\n%s", diff)
		}
		s := f.Status()
		if s.Proven != s.Began || s.Proven == 0 || s.Counts.Stale != 1 {
			t.Errorf("%+v", s)
		}
		sent := own.sent
		time.Sleep(time.Hour)
		synctest.Wait()
		if own.sent != sent {
			t.Errorf("%d messages although nothing changes", own.sent-sent)
		}
	})
}

func TestFollowerCopiesNoDoomedEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		doomed := tcp(2, serverB)
		active, own := newKernel(t, tcp(1, serverA), tcp(3, serverA), doomed), newKernel(t, tcp(1, serverA))
		f := follow(t, active, own, func(f *Follower) {
			f.Doomed = func(time.Duration) func(*Connection) bool {
				return func(c *Connection) bool { return c.Server == doomed.Server }
			}
		})
		f.Set(Target{"d1", backup})
		synctest.Sleep(time.Second)

		if diff := cmp.Diff(newKernel(t, tcp(1, serverA), tcp(3, serverA)).servers(), own.servers()); diff != "" {
			t.Errorf("-want +standby\n%s", diff)
		}
		if s := f.Status(); s.Proven == 0 {
			t.Errorf("no proof: %+v", s)
		}
	})
}

// TestFollowerAfterRestart: a kernel that knows all connections gets none of them again.
func TestFollowerAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own := newKernel(t, tcp(1, serverA))
		f := follow(t, newKernel(t, tcp(1, serverA)), own)
		f.Set(Target{"d1", backup})
		synctest.Wait()
		if s := f.Status(); s.Proven == 0 || own.sent > 0 {
			t.Errorf("%d messages; %+v", own.sent, s)
		}
	})
}

// TestFirstListSkipsEntries: the first proof does not rest on one list from /proc.
func TestFirstListSkipsEntries(t *testing.T) {
	var entries []Connection
	for n := range 100 {
		entries = append(entries, tcp(n, serverA))
	}
	own, listed := newKernel(t), entries[10:]
	f := &Follower{Table: own, Empty: func() bool { return true }, Open: func(ipvs.Daemon) (Daemon, error) { return own, nil }}
	f.Fetch = func(ctx context.Context, _ string) (io.ReadCloser, error) {
		defer func() { listed = entries[:90] }()
		return stream(ctx, newKernel(t, listed...)), nil
	}
	if s := f.Round(t.Context(), Target{"d1", backup}); s.Proven == 0 || len(own.servers()) != len(entries) {
		t.Errorf("%d of %d entries, %+v", len(own.servers()), len(entries), s)
	}
}

// TestFollowerLosesMessages: lost messages delay the proof, and the next rounds resend them.
func TestFollowerLosesMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var entries []Connection
		for n := range 20_000 {
			entries = append(entries, tcp(n, serverA))
		}
		active, own := newKernel(t, entries...), newKernel(t)
		own.drop = func() bool { return rand.IntN(10) == 0 }
		f := follow(t, active, own)
		f.Set(Target{"d1", backup})
		time.Sleep(10 * minPause)
		synctest.Wait()
		s := f.Status()
		if s.Proven == 0 || len(own.servers()) != len(entries) {
			t.Errorf("%d of %d entries, %+v", len(own.servers()), len(entries), s)
		}
		if s.Counts.Missing < uint64(len(entries))/50 {
			t.Errorf("only %d entries were counted as missing", s.Counts.Missing)
		}
	})
}

// TestFollowerStops: after Set has returned, the kernel gets nothing for the former target.
func TestFollowerStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var entries []Connection
		for n := range 20_000 {
			entries = append(entries, tcp(n, serverA))
		}
		own := newKernel(t)
		var f *Follower
		set, stopped := make(chan struct{}), false
		own.drop = func() bool {
			if stopped {
				t.Error("a message after Set")
			}
			if own.sent == 100 {
				close(set)
			}
			return false
		}
		f = follow(t, newKernel(t, entries...), own)
		f.Set(Target{"d1", backup})
		<-set
		f.Set(Target{})
		own.mu.Lock()
		stopped = true
		own.mu.Unlock()
		time.Sleep(time.Minute)
		synctest.Wait()
		if s := f.Status(); s.Active != "" || s.Proven != 0 {
			t.Errorf("%+v", s)
		}
	})
}

// TestFollowerFails: a failure is in the status until a round succeeds.
func TestFollowerFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := follow(t, newKernel(t), newKernel(t))
		f.Set(Target{"d2", backup})
		synctest.Wait()
		if s := f.Status(); s.Failure == nil || s.Proven != 0 {
			t.Errorf("%+v", s)
		}
		f.Set(Target{"d1", backup})
		synctest.Wait()
		if s := f.Status(); s.Failure != nil || s.Proven == 0 {
			t.Errorf("%+v", s)
		}
	})
}

// TestReceive: a truncated stream is not accepted as a table.
func TestReceive(t *testing.T) {
	broken := errors.New("broken")
	r, w := io.Pipe()
	go func() {
		c := tcp(1, serverA)
		_, _ = w.Write(appendRecord(nil, &c))
		_ = w.CloseWithError(broken)
	}()
	if _, err := receive(r, func(record) error { return nil }); !errors.Is(err, broken) {
		t.Errorf("error %v", err)
	}
}

// TestReceiveInPieces: records that arrive in pieces are passed on whole, and before the table ends.
func TestReceiveInPieces(t *testing.T) {
	var sent, passed []byte
	for n := range 100 {
		c := tcp(n, serverA)
		sent = appendRecord(sent, &c)
	}
	from := bytes.NewReader(sent)
	s, err := receive(iotest.OneByteReader(from), func(r record) error {
		if len(passed) == 0 && from.Len() == 0 {
			t.Error("the first record has waited for the last one")
		}
		passed = append(passed, r...)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if s.count != 100 || !bytes.Equal(s.records, sent) || !bytes.Equal(passed, sent) {
		t.Errorf("of %d bytes, %d are passed on and %d are kept, in %d records", len(sent), len(passed), len(s.records), s.count)
	}
	if _, err := receive(bytes.NewReader(sent[:len(sent)-1]), func(record) error { return nil }); !errors.Is(err, errRecord) {
		t.Errorf("a table that ends inside a record: %v", err)
	}
}

// TestNewest: only recently used connections are handed over, and the caller learns if some did not fit.
func TestNewest(t *testing.T) {
	entries := []Connection{tcp(0, serverA)} // idle for 100 s
	for n := range 100 {
		c := tcp(1+n, serverA)
		c.Left = c.Timeout
		entries = append(entries, c)
	}
	k := newKernel(t, entries...)
	if records, complete, err := Newest(t.Context(), k, 5, 10_000); len(records) != 100*fixed4 || !complete || err != nil {
		t.Errorf("with enough space: %d bytes, complete: %t, %v", len(records), complete, err)
	}
	if records, complete, err := Newest(t.Context(), k, 5, 2_000); len(records) > 2_000 || complete || err != nil {
		t.Errorf("with too little space: %d bytes, complete: %t, %v", len(records), complete, err)
	}
}

// skipping is a table whose listing leaves out a different entry each time, as /proc does while entries expire.
type skipping struct {
	Reader
	listings int
}

func (s *skipping) Each(ctx context.Context, each func(*Connection) error) error {
	s.listings++
	return s.Reader.Each(ctx, func(c *Connection) error {
		if c.Client == tcp(s.listings, serverA).Client {
			return nil
		}
		return each(c)
	})
}

// TestFollowerWithABusyTable: a standby gets its proof although no listing of its table is complete.
func TestFollowerWithABusyTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		entries := []Connection{tcp(1, serverA), tcp(2, serverA), tcp(3, serverA)}
		f := follow(t, newKernel(t, entries...), newKernel(t, entries...))
		f.Table = &skipping{Reader: f.Table}
		f.Set(Target{"d1", backup})
		synctest.Wait()
		if s := f.Status(); s.Proven == 0 || s.Told != len(entries) {
			t.Errorf("%+v", s)
		}
	})
}

// TestFollowerHurries: after lost messages the next round begins early, but not at once.
func TestFollowerHurries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		active, own := newKernel(t), newKernel(t)
		f := follow(t, active, own)
		f.Set(Target{"d1", backup})
		synctest.Wait()
		first := f.Status()
		active.mu.Lock()
		active.entries["new"] = new(tcp(1, serverA))
		active.mu.Unlock()
		f.Hurry()
		if synctest.Wait(); f.Status().Told != first.Told {
			t.Error("a round began without a pause")
		}
		time.Sleep(minPause / hurry)
		if synctest.Wait(); len(own.servers()) != 1 {
			t.Errorf("no early round: %+v", f.Status())
		}
	})
}

// TestAlso: a round proves nothing without it, and it limits the pause.
func TestAlso(t *testing.T) {
	own, failure := newKernel(t), errors.New("full")
	f := &Follower{
		Fetch: func(ctx context.Context, _ string) (io.ReadCloser, error) {
			return stream(ctx, newKernel(t, tcp(1, serverA))), nil
		},
		Table: own, Empty: func() bool { return false }, Open: func(ipvs.Daemon) (Daemon, error) { return own, nil },
		Also: func(context.Context, string) (time.Duration, error) { return 5 * time.Second, failure },
	}
	for range 4 {
		f.Round(t.Context(), Target{"d1", backup})
	}
	if s := f.Status(); !errors.Is(s.Failure, failure) || s.Proven != 0 || s.Pause != 5*time.Second || len(own.servers()) != 1 {
		t.Errorf("while it fails: %+v", s)
	}
	failure = nil
	if s := f.Round(t.Context(), Target{"d1", backup}); s.Failure != nil || s.Proven == 0 {
		t.Errorf("afterwards: %+v", s)
	}
}
