package notify

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		began, p := time.Now(), NewPing()
		p.Send()
		if !p.Sleep(ctx, time.Hour) || time.Since(began) != 0 || len(p) != 0 {
			t.Errorf("a pending ping: slept %v, %d pending", time.Since(began), len(p))
		}
		if !Sleep(ctx, time.Minute) || time.Since(began) != time.Minute {
			t.Errorf("slept %v instead of a minute", time.Since(began))
		}
		if Sleep(ctx, time.Minute) || time.Since(began) != 90*time.Second {
			t.Errorf("the context's end is not reported after %v", time.Since(began))
		}
	})
}
