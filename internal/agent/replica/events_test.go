package replica_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// awaitChange returns the events once one tells of a change of the table, or nil when ctx ends.
func awaitChange(ctx context.Context, log *events.Log) []api.Event {
	for {
		added := log.Added()
		if list, _ := log.Since(0); slices.ContainsFunc(list, func(e api.Event) bool { return e.Kind == events.TableChanged }) {
			return list
		}
		select {
		case <-added:
		case <-ctx.Done():
			return nil
		}
	}
}

func TestLargeChangeIsOneShortEvent(t *testing.T) {
	r, log := withServices(t, 0, "").Replica, events.NewLog("d1", nil, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	go r.ReportChanges(ctx, log)

	var services []string
	for i := range 100 {
		services = append(services, fmt.Sprintf(`{service: "tcp://10.9.0.100:%d", name: web%[1]d, destinations: ["10.9.0.21:%[1]d"]}`, i+1))
	}
	table, err := configs.ParseTable([]byte("{services: ["+strings.Join(services, ", ")+"]}"), "table")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.Write(ctx, api.Write{ID: "a", By: "ann", Message: "launch", Replace: &table, Wait: api.WaitNone}); err != nil {
		t.Fatal(err)
	}

	list := awaitChange(ctx, log)
	if len(list) == 0 {
		t.Fatal("no event")
	}
	e := list[0]
	named := strings.HasPrefix(e.Cause, "web1 (tcp://10.9.0.100:1) added") && strings.Contains(e.Cause, " more changes, in revision ")
	if !named || !strings.HasSuffix(e.Cause, " by ann: launch") || e.By != "ann" {
		t.Errorf("%+v", e)
	}
}
