package conns

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func snapshotOf(t *testing.T, entries ...Connection) *snapshot {
	t.Helper()
	s := &snapshot{}
	for _, c := range entries {
		s.addRecord(appendRecord(nil, &c))
	}
	return s
}

func with(c Connection, change func(*Connection)) Connection { change(&c); return c }

// TestComparison: what a standby's kernel gets for one entry, and why.
func TestComparison(t *testing.T) {
	left := func(seconds uint32) func(*Connection) {
		return func(c *Connection) { c.Left = seconds }
	}
	inactive := func(c *Connection) { c.Flags |= Inactive }
	udp := func(c *Connection) { c.Protocol, c.Flags = 17, c.Flags|Inactive }
	unassigned := func(c *Connection) { c.Unbound = true }
	for _, tt := range []struct {
		name        string
		active, own []Connection
		want        Counts
		timeout     uint32 // of the record; 0 = none
		wrong       int
	}{
		{name: "equal", active: []Connection{tcp(1, serverA)}, own: []Connection{tcp(1, serverA)}},
		{name: "missing", active: []Connection{tcp(1, serverA)}, want: Counts{Missing: 1}, timeout: 800, wrong: 1},
		{name: "ended meanwhile", active: []Connection{with(tcp(1, serverA), left(3))}},
		{name: "missing template", active: []Connection{template(1, serverA)}, want: Counts{Missing: 1}, timeout: 300, wrong: 1},
		{name: "another server", active: []Connection{tcp(1, serverA)}, own: []Connection{tcp(1, serverB)}, want: Counts{Elsewhere: 1}, timeout: 800, wrong: 1},
		{name: "listed twice", active: []Connection{tcp(1, serverA), tcp(1, serverA)}, own: []Connection{tcp(1, serverA)}},
		{name: "port reused", active: []Connection{with(tcp(1, serverA), inactive)}, own: []Connection{tcp(1, serverB)}},
		{
			name: "another server for rounds, closing", active: []Connection{with(tcp(2, serverA), inactive)}, own: []Connection{tcp(2, serverB)},
			want: Counts{Stale: 1}, timeout: 1,
		},
		{
			name: "another server, UDP", active: []Connection{with(tcp(1, serverA), udp)}, own: []Connection{with(tcp(1, serverB), udp)},
			want: Counts{Elsewhere: 1}, timeout: 1, wrong: 1,
		},
		{name: "template of another server", active: []Connection{template(1, serverA)}, own: []Connection{template(1, serverB)}, want: Counts{Elsewhere: 1}, wrong: 1},
		{name: "without a destination", active: []Connection{tcp(1, serverA)}, own: []Connection{with(tcp(1, serverA), unassigned)}, timeout: 800},
		{name: "about to expire", active: []Connection{tcp(1, serverA)}, own: []Connection{with(tcp(1, serverA), left(29))}, want: Counts{Expiring: 1}, timeout: 800},
		{name: "about to expire on both", active: []Connection{with(tcp(1, serverA), left(20))}, own: []Connection{with(tcp(1, serverA), left(12))}},
		{name: "newer than the table", own: []Connection{tcp(1, serverA)}},
		{name: "stale", own: []Connection{tcp(2, serverA)}, want: Counts{Stale: 1}, timeout: 1},
		{name: "stale, ends soon", own: []Connection{with(tcp(2, serverA), left(29))}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			gone := snapshotOf(t, tcp(2, serverA)).at(0).key()
			c := comparison{active: snapshotOf(t, tt.active...), own: snapshotOf(t, tt.own...), age: 3, interval: 10, unknown: map[key]int{gone: staleAfter - 1}}
			var timeouts []uint32
			found, err := c.run(func(r ...record) error { timeouts = append(timeouts, r[0].timeout()); return nil })
			if err != nil {
				t.Fatal(err)
			}
			if found.Counts != tt.want || found.wrong.count != tt.wrong {
				t.Errorf("%+v, %d wrong; want %+v, %d", found.Counts, found.wrong.count, tt.want, tt.wrong)
			}
			var want []uint32
			if tt.timeout > 0 {
				want = []uint32{tt.timeout}
			}
			if diff := cmp.Diff(want, timeouts); diff != "" {
				t.Errorf("timeouts of the records, -want +have\n%s", diff)
			}
		})
	}
}

// TestComparisonThatOnlyAdds: a kernel that carries connections loses none, and no copy outlives its original.
func TestComparisonThatOnlyAdds(t *testing.T) {
	left := func(seconds uint32) func(*Connection) {
		return func(c *Connection) { c.Left = seconds }
	}
	open := with(tcp(1, serverA), left(500))
	closed := with(open, func(c *Connection) { c.Flags |= Inactive })
	for _, tt := range []struct {
		name       string
		other, own []Connection
		timeouts   []uint32
	}{
		{"missing", []Connection{open}, nil, []uint32{497}},
		{"about to expire", []Connection{open}, []Connection{with(open, left(29))}, []uint32{497}},
		{"another server", []Connection{with(tcp(1, serverB), left(500))}, []Connection{with(open, left(29))}, nil},
		{"template of another server", []Connection{template(1, serverA)}, []Connection{template(1, serverB)}, nil},
		{"closed here", []Connection{open}, []Connection{with(closed, left(29))}, nil},
		{"closed there", []Connection{closed}, []Connection{with(open, left(29))}, nil},
		{"unknown there", nil, []Connection{open}, nil},
	} {
		c := comparison{
			active: snapshotOf(t, tt.other...), own: snapshotOf(t, tt.own...), age: 3, interval: 10, onlyAdds: true,
			unknown: map[key]int{snapshotOf(t, open).at(0).key(): staleAfter},
		}
		var timeouts []uint32
		if _, err := c.run(func(r ...record) error { timeouts = append(timeouts, r[0].timeout()); return nil }); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(tt.timeouts, timeouts); diff != "" {
			t.Errorf("%s: timeouts of the records, -want +have\n%s", tt.name, diff)
		}
	}
}

// TestOwnersTemplatesKeepTheirTimeout: with groups, only a template without an owner gets just the rest of its time.
func TestOwnersTemplatesKeepTheirTimeout(t *testing.T) {
	o := new(owners).of(ipvs.TableOf(service("fwmark://7", "10.1.0.1:0", ipvs.DRoute, 300), service("tcp://192.0.2.1:80", serverA, ipvs.DRoute, 300)))
	marked := with(template(1, "10.1.0.1:0"), func(c *Connection) { c.Protocol, c.Virtual = 0, netip.MustParseAddrPort("0.0.0.7:0") })
	for _, tt := range []struct {
		template Connection
		owned    bool
		want     uint32
	}{{template(1, serverA), true, 300}, {template(1, serverA), false, 97}, {marked, false, 300}} {
		c := comparison{
			active: snapshotOf(t, tt.template), own: &snapshot{}, age: 3, onlyAdds: true, services: services{o, o},
			original: func(*Connection) bool { return tt.owned },
		}
		var got uint32
		if _, err := c.run(func(r ...record) error { got = r[0].timeout(); return nil }); err != nil || got != tt.want {
			t.Errorf("%+v: %d s, %v", tt, got, err)
		}
	}
}

// TestMissedEnd: a copy is closed like its original, unless it may be a newer connection, or is in use here.
func TestMissedEnd(t *testing.T) {
	o := new(owners).of(ipvs.TableOf(service("tcp://192.0.2.1:80", serverA, ipvs.DRoute, 300)))
	closed := with(tcp(1, serverA), func(c *Connection) { c.State, c.Flags, c.Left = 5, c.Flags|Inactive, 100 })
	for _, tt := range []struct {
		left          uint32
		carried, want bool
	}{{800, false, true}, {897, false, false}, {800, true, false}} {
		own := with(tcp(1, serverA), func(c *Connection) { c.Left = tt.left })
		c := comparison{active: snapshotOf(t, closed), own: snapshotOf(t, own), age: 3, onlyAdds: tt.carried, services: services{o, o}}
		var got bool
		if _, err := c.run(func(r ...record) error { got = r[0].closing(); return nil }); err != nil || got != tt.want {
			t.Errorf("%+v: %t, %v", tt, got, err)
		}
	}
}
