package unserved

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/serverprobe"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// answering calls Answering for all servers. meanwhile runs while it waits.
func (w *world) answering(withCopies bool, meanwhile func()) ([]bool, error) {
	var probes []serverprobe.Probe
	for _, d := range w.service.Destinations {
		probes = append(probes, serverprobe.Probe{Service: &w.service, Destination: d})
	}

	reads := 0
	read := func(ctx context.Context, each func(*conns.Connection) error) error {
		if reads++; reads == 3 {
			meanwhile()
		}
		if reads == 1 { // /proc can miss any entry
			return nil
		}
		return w.each(ctx, each)
	}
	return Answering(w.t.Context(), read, probes, withCopies)
}

func TestOnlyANewHandshakeShowsThatAServerAnswers(t *testing.T) {
	const stateless, reset = 0, 6
	for _, c := range []struct {
		name               string
		copied, withCopies bool
		want               []bool
	}{
		{"owner", false, false, []bool{true, true, false, false, false, false}},
		{"standby", true, true, []bool{true, true, false, false, false, false}},
		{"standby that still learns old connections", true, false, make([]bool, 6)},
	} {
		inWorld(t, c.name, 6, func(w *world) {
			for server := range 6 {
				w.open(server, 10, established)
				w.open(server, 10, finished)
			}

			got, err := w.answering(c.withCopies, func() {
				for server, state := range []uint16{established, finished, halfOpen, reset, stateless} {
					w.open(server, 3, state)
				}
				for i := range w.connections {
					w.connections[i].Local = !c.copied
				}
			})

			if err != nil || !slices.Equal(got, c.want) {
				w.t.Errorf("got %v, %v; want %v", got, err, c.want)
			}
		})
	}

	inWorld(t, "only the probed port of a list counts", 2, func(w *world) {
		key, err := ipvs.ParseServiceKey("tcp://" + web.Addr.String() + ":80,443")
		if err != nil {
			w.t.Fatal(err)
		}
		w.service.Key = key
		for i, d := range w.service.Destinations {
			w.service.Destinations[i].Addr = netip.AddrPortFrom(d.Addr.Addr(), 0)
		}

		got, err := w.answering(false, func() {
			w.open(0, 1, established)
			w.open(1, 1, established)
			secure := &w.connections[1]
			secure.Virtual = netip.AddrPortFrom(secure.Virtual.Addr(), 443)
			secure.Server = netip.AddrPortFrom(secure.Server.Addr(), 443)
		})

		if err != nil || !slices.Equal(got, []bool{true, false}) {
			w.t.Errorf("got %v, %v", got, err)
		}
	})

	inWorld(t, "unreadable", 1, func(w *world) {
		tooLarge := errors.New("too large")
		if _, err := w.answering(false, func() { w.unreadable = tooLarge }); !errors.Is(err, tooLarge) {
			w.t.Errorf("got %v", err)
		}
	})
}
