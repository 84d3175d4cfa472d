// Package initialvips gives the addresses of vip.initial to a cluster that has never had a table.
//
// Every director with a list tries an ordinary write that requires revision 0. No rollback, restore or recovery returns
// to that revision, so at most one write succeeds, and nothing else has to be replicated.
//
// Nobody reads the warnings of this write, so it waits where "vip add" would only warn.
package initialvips

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	retry    = 500 * time.Millisecond
	timeout  = 3 * time.Second  // of one request
	patience = 10 * time.Second // with a director that does not answer
	vacancy  = 5 * time.Second  // for which a held address must be free; it outlasts a failover of keepalived
)

// Config holds what a Writer needs.
type Config struct {
	Settings *notify.Value[configs.Config]
	Node     peers.Node
	Replica  *replica.Replica
	Logger   *slog.Logger
}

// A Writer puts the initial VIPs into the table.
type Writer struct {
	c        Config
	obstacle atomic.Pointer[fault.Fault]

	began time.Time // of the first attempt with a leader
	held  time.Time // when another program last had an address
}

// New returns a Writer.
func New(c Config) *Writer { return &Writer{c: c} }

// List returns the addresses in effect, sorted.
func (w *Writer) List() []netip.Prefix {
	return slices.SortedFunc(slices.Values(w.c.Settings.Get().VIP.Initial), netip.Prefix.Compare)
}

// Faults returns why the table does not have the initial VIPs yet.
func (w *Writer) Faults() []fault.Fault {
	if len(w.List()) == 0 || w.c.Replica.State().Revision() > 0 {
		return nil
	}
	if f := w.obstacle.Load(); f != nil {
		return []fault.Fault{*f}
	}
	if w.c.Node.State().Leader == "" { // status says that
		return nil
	}
	return []fault.Fault{*waits("the directors are being asked", lookAgain)}
}

// Run returns when the cluster has a table, or ctx ends.
func (w *Writer) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		reloaded := w.c.Settings.Changed()
		list := w.List()
		if len(list) == 0 {
			select {
			case <-ctx.Done():
			case <-reloaded:
			}
			continue
		}
		switch isNew, err := w.c.Replica.IsNew(ctx); {
		case err != nil:
			w.obstacle.Store(nil)
		case !isNew:
			return nil
		default:
			f := w.attempt(ctx, list)
			if w.c.Replica.State().Revision() > 0 || ctx.Err() != nil {
				return nil
			}
			if last := w.obstacle.Swap(f); f != nil && (last == nil || last.Message != f.Message) {
				w.c.Logger.Info(f.Message)
			}
		}
		notify.Sleep(ctx, retry)
	}
	return nil
}

// attempt writes the list, or returns why it has not.
func (w *Writer) attempt(ctx context.Context, list []netip.Prefix) *fault.Fault {
	if w.began.IsZero() {
		w.began = time.Now()
	}
	vips := ipvs.VIPs{Listed: true}
	for _, p := range list {
		vips.List = append(vips.List, ipvs.VIP{Prefix: p})
	}
	table, err := ipvs.Document{VIPs: &vips}.Table()
	if err != nil {
		return waits(err.Error(), correct)
	}
	if differs, err := w.compare(ctx); differs != "" {
		return waits("the lists differ: "+differs, "give the directors the same list, and run there: ipvs-ha reload")
	} else if err != nil && time.Since(w.began) < patience {
		return waits(err.Error(), lookAgain)
	}
	q := impact.Ask(ipvs.Table{}, table, false)
	members := w.c.Replica.AskDirectors(ctx, q)
	warnings := q.Judge(members)
	isMistake := func(w api.Warning) bool { return w.Blocks && w.Code != impact.InUse } // heldElsewhere has the remedy for that
	if i := slices.IndexFunc(warnings, isMistake); i >= 0 {
		return waits(warnings[i].Message, "repair that, or "+correct)
	}
	state := w.c.Node.State()
	if f := notFirst(state); f != nil {
		return f
	}
	if f := heldElsewhere(list, members); f != nil {
		w.held = time.Now()
		return f
	}
	if f := unexamined(list, members); f != nil {
		return f
	}
	if time.Since(w.held) < vacancy {
		return waits("another program had an address a moment ago", lookAgain)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := w.c.Replica.Initialize(ctx, vips); err != nil {
		return waits(err.Error(), lookAgain)
	}
	for _, warning := range warnings {
		w.c.Logger.Warn("vip.initial is applied with a warning", "warning", warning.Message)
	}
	return nil
}

// compare returns the Difference of the directors that answer, and an error if one does not.
func (w *Writer) compare(ctx context.Context) (_ string, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	directors := peers.Directors(w.c.Node.State())
	if len(directors) == 0 {
		return "", errors.New("the members are not known yet")
	}
	var nodes []api.NodeStatus
	for _, r := range peers.AskAll[api.NodeStatus](ctx, w.c.Node, directors, peers.Status, nil) {
		if r.Err != nil {
			err = fmt.Errorf("%s does not answer", r.Node)
		}
		nodes = append(nodes, r.Result)
	}
	return Difference(nodes), err
}
