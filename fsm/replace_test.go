package fsm

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// tableOf returns a document with the services 1 to n.
func tableOf(n int) *ipvs.Document {
	doc := &ipvs.Document{Services: []ipvs.Service{}}
	for i := range n {
		doc.Services = append(doc.Services, ipvs.Service{Key: key(i + 1), Scheduler: "rr", Comment: strings.Repeat("x", ipvs.MaxComment)})
	}
	return doc
}

func TestLossLimit(t *testing.T) {
	for _, tc := range []struct {
		have, next int // services
		limit      *LossLimit
		refused    bool
	}{
		{20, 0, nil, false},
		{20, 0, &LossLimit{Services: 20}, false},
		{20, 0, &LossLimit{Services: 19}, true},
		{20, 16, &LossLimit{Services: 3, Percent: 20}, false},
		{20, 15, &LossLimit{Services: 3, Percent: 20}, true},
		{3, 0, &LossLimit{Services: 3, Percent: 20}, false},
		{4, 0, &LossLimit{Services: 3, Percent: 20}, true},
		{4, 3, &LossLimit{}, true},
		{0, 20, &LossLimit{}, false},
	} {
		t.Run(fmt.Sprintf("%d to %d, %v", tc.have, tc.next, tc.limit), func(t *testing.T) {
			m := New(nil)
			apply(t, m, 1, encode(t, Command{ID: "a", Request: Replace(*tableOf(tc.have))}))
			r := apply(t, m, 2, encode(t, Command{ID: "b", Limit: tc.limit, Request: Replace(*tableOf(tc.next))}))
			want := tc.next
			if tc.refused {
				want = tc.have
			}
			if refused := r.Rejected != nil && errors.Is(r.Rejected, ErrTooManyLost); refused != tc.refused || m.State().Table().Len() != want {
				t.Errorf("refused: %v, want %v; %d services, want %d", r.Rejected, tc.refused, m.State().Table().Len(), want)
			}
		})
	}
}

// TestLossLimitHoldsForTheReplacedTable checks that the limit applies to the table at the time
// when the command is applied, not when it was proposed, even for a table in parts.
func TestLossLimitHoldsForTheReplacedTable(t *testing.T) {
	m := New(nil)
	apply(t, m, 1, encode(t, Command{ID: "a", Request: Replace(*tableOf(4))}))
	c := Command{ID: "b", Limit: &LossLimit{Services: 1}, Request: Replace(*tableOf(3))}
	if err := m.State().Check(c); err != nil {
		t.Fatal(err)
	}
	apply(t, m, 2, encode(t, edit("c", addService(5, "rr"))))
	parts, err := c.entries(maxEnvelope + 400)
	if err != nil || len(parts) < 3 {
		t.Fatalf("%d entries, %v", len(parts), err)
	}
	c.ID = "d"
	for i, entry := range append(parts, encode(t, c)) {
		r := apply(t, m, uint64(3+i), entry)
		if last := i >= len(parts)-1; last != (r.Rejected != nil) || last && !strings.Contains(r.Rejected.Message, "delete 2 of 5 services, so nothing was changed; if that is intended, add --allow-deletes 2 ") {
			t.Errorf("entry %d: %v", i, r.Rejected)
		}
	}
	if n := m.State().Table().Len(); n != 5 {
		t.Errorf("%d services, want 5", n)
	}
}

// TestResultTellsTheDifference checks that the first answer has the difference, and that a
// repeated answer only reports whether the table changed.
func TestResultTellsTheDifference(t *testing.T) {
	m := New(nil)
	apply(t, m, 1, encode(t, Command{ID: "a", Request: Replace(*tableOf(4))}))
	for i, tc := range []struct {
		c       Command
		want    ipvs.Difference
		changed bool
	}{
		{Command{ID: "b", Request: Replace(*tableOf(3))}, ipvs.Difference{Deleted: 1}, true},
		{Command{ID: "b", Request: Replace(*tableOf(3))}, ipvs.Difference{}, true},
		{Command{ID: "c", Request: Replace(*tableOf(3))}, ipvs.Difference{}, false},
		{edit("d", addService(9, "rr"), ipvs.Change{Op: ipvs.SetVIPs, VIPs: &ipvs.VIPs{Listed: true}}), ipvs.Difference{Settings: true, Added: 1}, true},
		{edit("e", addService(9, "rr")), ipvs.Difference{}, false},
	} {
		r := apply(t, m, uint64(2+i), encode(t, tc.c))
		var got ipvs.Difference
		if r.Difference != nil {
			got = *r.Difference
		}
		if got != tc.want || r.Changed() != tc.changed {
			t.Errorf("%d: %+v, changed %t, want %+v, %t", i, got, r.Changed(), tc.want, tc.changed)
		}
	}
}
