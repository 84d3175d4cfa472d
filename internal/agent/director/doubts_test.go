package director

import (
	"reflect"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/director/primacy"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/tracked"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A database has all groups of its checks, also a name that the table lacks, and a check that another director makes primary.
func TestDatabases(t *testing.T) {
	orders := tracked.Check{Name: "file orders", Primary: true, Groups: ipvs.GroupNamesOf("writer", "renamed")}
	stock := tracked.Check{Name: "file stock", Primary: true, Groups: ipvs.GroupNamesOf("stock")}
	lacked := tracked.Check{Name: "file other", Primary: true, Groups: ipvs.GroupNamesOf("other")}
	h := eligibility{now: time.Now(), tracks: tracked.Cluster{
		{Name: "d1", Checks: []tracked.Check{orders, {Name: stock.Name, Groups: stock.Groups}}},
		{Name: "d2", Checks: []tracked.Check{orders, stock, lacked}},
	}}
	h.tracked = []fault.Fault{{Code: fault.NotPrimary, Subject: fault.Subject{Groups: stock.Groups}, Since: h.now.Add(-time.Minute), Delay: time.Second}}

	want := primacy.View{Databases: []primacy.Database{
		{Groups: []string{"renamed", "writer"}, Check: primacy.Passes, Serves: true},
		{Groups: []string{"stock"}, Check: primacy.Fails, FailsFor: time.Minute + time.Second},
	}}
	if got := h.databases([]string{"default", "writer"}, nil); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// Routers use the reserves while the primary's agent restarts.
func TestOnlyAPrimaryIsAReserve(t *testing.T) {
	groups, layout := mixedTable(t)
	for code, want := range map[fault.Code]bool{
		fault.TrackedCheck: true, fault.NotPrimary: false, fault.PrimaryUnknown: false, fault.StalePrimary: false, fault.PrimaryUnconfirmed: false,
	} {
		h := eligibility{now: time.Now(), layout: layout, tracked: []fault.Fault{{Code: code, Message: "why"}}}
		wishes, _, _ := offer{layout: h.layout, obstacles: h.groupObstacles(), noPrimary: h.lacksPrimary()}.wishes(groups, nil, time.Hour)
		if wishes[0].Serve || wishes[0].Reserve != want {
			t.Errorf("%s: got %+v, want a reserve: %t", code, wishes[0], want)
		}
	}
}
