package vip

import (
	"errors"
	"net/netip"
	"testing"
	"time"
)

// TestKernelPermitOutlastsRelease: a real server keeps its BPF fence, and with it the permit of a crashed agent.
func TestKernelPermitOutlastsRelease(t *testing.T) {
	t.Parallel()
	for _, realServer := range []bool{false, true} {
		b, v := newBench(t), address(vip4)
		stop := b.keepStoppable(Config{Fence: true, Kind: BPF}, v)
		if realServer {
			b.k.SetRealServer(RealServer{VIPs: []netip.Addr{v.Addr()}})
		}
		b.own(time.Minute, v)
		b.awaitAccepted(v.Addr())
		if realServer {
			b.await("the VIP on lo", func() error {
				if len(b.k.Status().Served) == 0 {
					return errors.New("not there")
				}
				return nil
			})
		}
		stop()
		mayRun := false
		b.inside(b.director, func() error { err := Release(b.dir); mayRun = PermitMayRun(); return err })
		if left := b.fencesLeft(); mayRun != realServer || mayRun != (left != "") {
			t.Errorf("real server: %t; left after the release: %q; the permit may run: %t", realServer, left, mayRun)
		}
	}
}
