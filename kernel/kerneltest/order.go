package kerneltest

import (
	"errors"
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// destinationsNewestFirst checks the order of the list from which sh and dh fill their buckets.
func destinationsNewestFirst(t *testing.T, k Kernel) {
	s := service(keyV4)
	d := Destinations(true, false)[:3]
	wantOrder := func(after string, want ...int) {
		t.Helper()
		entries, err := k.Destinations(t.Context(), s.Key)
		must(t, err)
		if !slices.EqualFunc(entries, want, func(e ipvs.DestinationEntry, i int) bool { return e.Addr == d[i].Addr }) {
			t.Errorf("after %s: %v, want the order %v", after, entries, want)
		}
	}
	must(t, k.AddService(t.Context(), s))
	var batch []ipvs.Change
	for _, i := range []int{0, 2, 1} {
		batch = append(batch, ipvs.Change{Op: ipvs.AddDestination, Key: s.Key, Destination: &d[i]})
	}
	must(t, errors.Join(k.Apply(t.Context(), batch)...))
	wantOrder("a batch", 1, 2, 0)

	s.Scheduler = "sh"
	d[2].Weight = 0
	must(t, k.SetService(t.Context(), s))
	must(t, k.SetDestination(t.Context(), s.Key, d[2]))
	wantOrder("edits", 1, 2, 0)

	must(t, k.DeleteDestination(t.Context(), s.Key, d[0].Addr))
	must(t, k.AddDestination(t.Context(), s.Key, d[0]))
	wantOrder("a return", 0, 1, 2)
}
