package command

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

func TestCheckerWaitsForAStoppingAgent(t *testing.T) {
	const s = time.Second
	for _, tt := range []struct{ comes, stays, want time.Duration }{
		{s, 40 * s, 41 * s},
		{s, s / 2, s + s/2},
		{3 * s, s, 2 * s},
		{s, 2 * maxHold, maxHold},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, began := &Checker{Linger: 2 * s}, time.Now()
			agent := time.AfterFunc(tt.comes, func() {
				ctx, cancel := context.WithTimeout(t.Context(), tt.stays)
				defer cancel()
				c.hold(nil, new(http.Request).WithContext(ctx))
			})
			defer agent.Stop()
			if c.linger(); time.Since(began) != tt.want {
				t.Errorf("%v: waited %v", tt, time.Since(began))
			}
		})
	}
}
