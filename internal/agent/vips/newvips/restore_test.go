package newvips

import (
	"context"
	"testing"
	"time"
)

func (s *site) scan(ctx context.Context) error {
	s.scans.Add(1)
	if s.world().scanHangs {
		<-ctx.Done()
	}
	return ctx.Err()
}

func TestScansAfterAWait(t *testing.T) {
	inSite(t, func(s *site) {
		scanned := func(when string, want int32) {
			s.t.Helper()
			if got := s.scans.Load(); got != want {
				s.t.Fatalf("%d scans %s, want %d", got, when, want)
			}
		}

		s.set(world{d2: holds})
		s.list(old, fresh)
		s.after(time.Minute, waits)
		scanned("while one VIP has started freely and one waits", 0)

		s.set(world{})
		s.after(lastPause, both)
		scanned("at the start", 1)

		s.after(secondScan, both)
		scanned("a second later", 2)

		s.after(time.Minute, both)
		scanned("in the end", 2)
	})
}

func TestNoVIPWaitsForAScan(t *testing.T) {
	inSite(t, func(s *site) {
		for range 3 {
			s.set(world{d2: holds, scanHangs: true})
			s.list(old, fresh)
			s.after(time.Second, waits)

			s.set(world{scanHangs: true})
			s.after(lastPause, both)

			s.list(old)
			s.after(0, old.String())
		}
	})
}
