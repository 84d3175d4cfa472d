package conns

import (
	"bytes"
	"context"
	"io"
	"testing"
	"testing/synctest"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A countingDaemon counts the records that it gets, and gives them to no kernel.
type countingDaemon struct{ records *int }

func (d countingDaemon) Send(message []byte) error      { *d.records += int(message[4]); return nil }
func (countingDaemon) Ready(context.Context, int) error { return nil }
func (countingDaemon) Close() error                     { return nil }

// TestOriginalsReplaceCopies visits an owner and a standby in turn, whose template has another server than this kernel's.
// Only the owner's counts. This kernel keeps its own, which must not prevent the proof for ever.
func TestOriginalsReplaceCopies(t *testing.T) { synctest.Test(t, testOriginals) }

func testOriginals(t *testing.T) {
	var records int
	f := Follower{
		OnlyAdds: true, Table: fixed{template(1, serverB)},
		Open:      func(ipvs.Daemon) (Daemon, error) { return countingDaemon{&records}, nil },
		Originals: func(id string) func(*Connection) bool { return func(*Connection) bool { return id == "owner" } },
		Fetch: func(ctx context.Context, _ string) (io.ReadCloser, error) {
			var b bytes.Buffer
			return io.NopCloser(&b), Write(ctx, &b, fixed{template(1, serverA)})
		},
	}
	for round := 1; round <= heldAfter; round++ {
		records = 0
		if s := f.Round(t.Context(), Target{Active: "standby"}); records != 0 || s.Proven == 0 {
			t.Fatalf("round %d with the standby: %d records, %+v", round, records, s)
		}
		if s := f.Round(t.Context(), Target{Active: "owner"}); records == 0 || (s.Proven != 0) != (round == heldAfter) {
			t.Fatalf("round %d with the owner: %d records, %+v", round, records, s)
		}
	}
}

func TestTakeOnly(t *testing.T) {
	var records int
	f := Follower{Open: func(ipvs.Daemon) (Daemon, error) { return countingDaemon{&records}, nil }}
	given := snapshotOf(t, tcp(1, serverA), tcp(2, serverB), tcp(3, serverB)).records
	if err := f.TakeOnly(t.Context(), ipvs.Daemon{}, given, func(c *Connection) bool { return c.Server.String() == serverB }); err != nil || records != 2 {
		t.Errorf("%d records, want 2; %v", records, err)
	}
}
