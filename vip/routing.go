package vip

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/vip/internal/fib"
)

// routeWriter changes the routes and rules of the VIPs. See fib.Conn for the methods.
type routeWriter interface {
	Own() ([]fib.Entry, error)
	Add(fib.Entry) error
	Remove(fib.Entry) error
}

// routing is the state of the routes and rules of the VIPs. It belongs to Keeper.Run.
type routing struct {
	accepted  []attachment       // as of the last scan
	installed map[fib.Entry]bool // nil: unknown, as after a crash
	err       error              // of the last attempt
}

// route gives the host the routes and rules of the VIPs that it holds, and removes the others.
func (k *Keeper) route() {
	var want []fib.Entry
	for _, a := range k.routing.accepted {
		_, hasSource := k.held[a.Source]
		if k.held[a.vip.Addr()] == a.vip && (hasSource || !a.Source.IsValid()) {
			want = append(want, a.Entry)
		}
	}
	r, before := &k.routing, k.routing.installed
	if len(want) == 0 && before != nil && len(before) == 0 && r.err == nil {
		return
	}
	var installed map[fib.Entry]bool
	var added []fib.Entry
	var err error
	k.runBlocking(func() { installed, added, err = convergeRoutes(k.routeWriter, want) })
	r.installed, r.err = installed, err
	if lost := slices.DeleteFunc(added, func(e fib.Entry) bool { return !before[e] }); len(lost) > 0 {
		k.log.Warn("routes or rules of VIPs were missing; restored", "count", len(lost), "first", lost[0].String())
	}
}

// convergeRoutes makes want, which may have duplicates, the only routes and rules of ipvs-ha. It returns
// those that the host has now, and those that it had to add.
func convergeRoutes(w routeWriter, want []fib.Entry) (installed map[fib.Entry]bool, added []fib.Entry, err error) {
	wanted := setOf(want)
	var errs []error
	// Read again after removals: the kernel may have taken a similar rule. Each pass leaves fewer.
	for removed, passes := true, len(want)+2; removed && passes > 0; passes-- {
		own, err := w.Own()
		if err != nil {
			return nil, nil, err
		}
		installed, removed, errs = setOf(own), false, nil
		for _, e := range own {
			if wanted[e] {
				continue
			}
			if err := w.Remove(e); err != nil {
				errs = append(errs, fmt.Errorf("remove the %s: %w", e, err))
			} else {
				removed = true
			}
		}
	}
	for _, e := range want {
		if installed[e] {
			continue
		}
		if err := w.Add(e); err == nil {
			installed[e], added = true, append(added, e)
		} else if !errors.Is(err, os.ErrExist) { // conflicts reports that
			errs = append(errs, fmt.Errorf("add the %s: %w", e, err))
		}
	}
	return installed, added, fault.OneLine(errs)
}

func setOf(entries []fib.Entry) map[fib.Entry]bool {
	set := make(map[fib.Entry]bool, len(entries))
	for _, e := range entries {
		set[e] = true
	}
	return set
}
