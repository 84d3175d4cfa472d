package unserved

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/diagnose/serverprobe"
	"github.com/ipvs-ha/ipvs-ha/conns"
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
	const reset = 6
	for _, c := range []struct {
		name               string
		copied, withCopies bool
		want               []bool
	}{
		{"owner", false, false, []bool{true, true, false, false, false}},
		{"standby", true, true, []bool{true, true, false, false, false}},
		{"standby that still learns old connections", true, false, make([]bool, 5)},
	} {
		inWorld(t, c.name, 5, func(w *world) {
			for server := range 5 {
				w.open(server, 10, established)
				w.open(server, 10, finished)
			}

			got, err := w.answering(c.withCopies, func() {
				for server, state := range []uint16{established, finished, halfOpen, reset} {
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

	inWorld(t, "unreadable", 1, func(w *world) {
		tooLarge := errors.New("too large")
		if _, err := w.answering(false, func() { w.unreadable = tooLarge }); !errors.Is(err, tooLarge) {
			w.t.Errorf("got %v", err)
		}
	})
}
