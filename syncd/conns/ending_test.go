package conns

import (
	"bytes"
	"context"
	"io"
	"net/netip"
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// ended returns the connection of client number n in a state, 20 s after its last packet.
func ended(n int, name string) Connection {
	c := tcp(n, serverA)
	c.State = uint16(slices.IndexFunc(tcpStates, func(s state) bool { return s.name == name }))
	c.Flags, c.Timeout, c.Left = c.Flags|Inactive, 120, 100
	return c
}

// A crowd is a table with many entries that differ only in their clients, followed by some others.
type crowd struct {
	like   Connection
	count  int
	others fixed
}

func (t crowd) Each(ctx context.Context, each func(*Connection) error) error {
	for n := range t.count {
		t.like.Client = netip.AddrPortFrom(netip.AddrFrom4([4]byte{11, byte(n >> 16), byte(n >> 8), byte(n)}), 4000)
		if err := each(&t.like); err != nil {
			return err
		}
	}
	return t.others.Each(ctx, each)
}

func TestPhases(t *testing.T) {
	want := map[string]phase{
		"TIME_WAIT": closed, "CLOSE": closed, "REJECTED": closed, "CLOSED": closed,
		"FIN_WAIT": halfClosed, "CLOSE_WAIT": halfClosed, "LAST_ACK": halfClosed, "S-SENT": halfClosed, "S-RECEIVED": halfClosed, "S-ACK-SENT": halfClosed,
	}
	for _, p := range []ipvs.Protocol{ipvs.TCP, ipvs.UDP, ipvs.SCTP} {
		for number, s := range statesOf(p) {
			if got := phaseOf(uint8(p), uint16(number), Route); got != want[s.name] || phaseOf(uint8(p), uint16(number), Template) != lasting {
				t.Errorf("%v in %s has the phase %d, want %d; a template must last", p, s.name, got, want[s.name])
			}
		}
	}
}

// TestWriteAtAnyRate: ended connections fill no snapshot, displace no download, and do not let the stream fall silent.
func TestWriteAtAnyRate(t *testing.T) {
	download := with(ended(1, "FIN_WAIT"), func(c *Connection) { c.Left = c.Timeout - 1 })
	open := fixed{tcp(2, serverA), template(3, serverA)}
	for name, tt := range map[string]struct {
		table crowd
		limit int
	}{
		"masq":       {crowd{ended(0, "TIME_WAIT"), maxSnapshot/fixed4 + 1, append(open, ended(1, "CLOSE_WAIT"))}, maxClosed},
		"droute":     {crowd{ended(0, "FIN_WAIT"), 2 * maxLively, append(open, download)}, maxHalfClosed},
		"both":       {crowd{ended(0, "FIN_WAIT"), maxHalfClosed, fixed{with(ended(1, "CLOSE_WAIT"), func(c *Connection) { c.Flags = Masq | Inactive })}}, maxHalfClosed},
		"all lively": {crowd{download, maxLively + 1000, open}, maxLively},
	} {
		var sent bytes.Buffer
		if err := Write(t.Context(), &sent, tt.table); err != nil {
			t.Fatal(err)
		}
		if s, err := receive(bytes.NewReader(sent.Bytes()), func(record) error { return nil }); err != nil || len(s.records) != sent.Len() {
			t.Errorf("%s: the standby does not keep all that was sent: %v", name, err)
		}
		rest, complete := bytes.CutSuffix(sent.Bytes(), snapshotOf(t, tt.table.others...).records)
		if got, want := len(rest)/fixed4, tt.limit+(tt.table.count-tt.limit)/trickle; got != want || !complete {
			t.Errorf("%s: %d ended connections, want %d; the others are complete: %t", name, got, want, complete)
		}
	}
}

// TestReceiveFromOlderRelease: such a director sends all its closed connections.
func TestReceiveFromOlderRelease(t *testing.T) {
	open := snapshotOf(t, tcp(1, serverA)).records
	sent := append(bytes.Repeat(snapshotOf(t, ended(0, "TIME_WAIT")).records, maxClosed+maxTrickled+10*trickle), open...)
	s, err := receive(bytes.NewReader(sent), func(record) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	if s.count != maxClosed+maxTrickled+10+1 || !bytes.HasSuffix(s.records, open) {
		t.Errorf("%d records are kept, or the open connection is not", s.count)
	}
}

// TestComparisonBeyondTheQuota: what happens to an entry that follows more closed connections than a comparison takes.
func TestComparisonBeyondTheQuota(t *testing.T) {
	open, over := fixed{tcp(1, serverA)}, fixed{ended(1, "TIME_WAIT")}
	for name, tt := range map[string]struct {
		other, own fixed
		onlyAdds   bool
		want       Counts
	}{
		"closed on both":                       {other: over, own: over},
		"half-closed, and not listed":          {own: fixed{ended(1, "FIN_WAIT")}},
		"a handshake of a former role":         {own: fixed{ended(1, "SYN_RECV")}},
		"the standby has missed the closing":   {other: over, own: open, want: Counts{Stale: 1}},
		"closed since the list":                {other: open, own: over},
		"a group's partner missed the closing": {other: open, own: over, onlyAdds: true},
		"a group's partner has an old copy":    {other: over, own: open, onlyAdds: true},
	} {
		t.Run(name, func(t *testing.T) {
			const count = maxClosed + 10
			like := ended(0, "TIME_WAIT")
			from := stream(t.Context(), crowd{like, count, tt.other})
			defer from.Close()
			told, err := receive(from, func(record) error { return nil })
			if err != nil {
				t.Fatal(err)
			}
			own, _, err := take(t.Context(), crowd{like, count, tt.own}, told, false)
			if err != nil || own.count > maxClosed+1 {
				t.Fatalf("the standby keeps %d entries: %v", own.count, err)
			}
			c := comparison{active: told, own: own, interval: 2, onlyAdds: tt.onlyAdds, unknown: map[key]int{snapshotOf(t, open...).at(0).key(): staleAfter}}
			if found, err := c.run(func(...record) error { return nil }); err != nil || found.Counts != tt.want {
				t.Errorf("%+v, %v; want %+v", found.Counts, err, tt.want)
			}
		})
	}
}

// TestCountsBeyondTheQuota: the status still has the size of the kernel's table.
func TestCountsBeyondTheQuota(t *testing.T) {
	table := crowd{like: ended(0, "CLOSE"), count: maxClosed + 10}
	f := Follower{
		Table: table, Empty: func() bool { return false },
		Fetch: func(ctx context.Context, _ string) (io.ReadCloser, error) { return stream(ctx, table), nil },
	}
	if s := f.Round(t.Context(), Target{"d1", backup}); s.Proven == 0 || s.Own != table.count || s.Told != maxClosed {
		t.Errorf("%+v", s)
	}
}
