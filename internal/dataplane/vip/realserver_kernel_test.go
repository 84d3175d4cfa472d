package vip

import (
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
)

// TestKernelRealServer checks which packets to a VIP are accepted by a standby that is also a real server.
func TestKernelRealServer(t *testing.T) {
	t.Parallel()
	eachFenceAndFamily(t, func(t *testing.T, fenced Config, v Address) {
		b := newBench(t)
		client := fence.MAC(b.macOfProbe())
		onLo := func() bool { return strings.Contains(b.in(b.director, "ip addr show lo"), v.Addr().String()+"/") }
		serve := func(directors ...fence.MAC) {
			b.k.SetRealServer(RealServer{VIPs: []netip.Addr{v.Addr()}, Directors: directors})
		}
		b.keep(fenced)
		b.standby(v)
		serve(fence.MAC{2, 0, 0, 0, 0, 1})
		b.await("VIP on lo", func() error {
			if !onLo() {
				return net.ErrClosed
			}
			return nil
		})
		if b.accepts(v.Addr()) {
			t.Error("a standby accepts a packet from a client")
		}
		serve(client)
		b.awaitAccepted(v.Addr())
		if b.resolves(v.Addr()) {
			t.Error("a standby announces the VIP")
		}
		b.in(b.director, "nft flush ruleset")
		if b.resolves(v.Addr()) {
			t.Error("a standby without a fence announces the VIP")
		}
		b.own(time.Minute, v)
		b.awaitResolved(v.Addr())
		b.awaitAccepted(v.Addr())

		// The real server keeps working without the agent, and after the release by its unit.
		b.stop()
		b.inside(b.director, func() error { return Release(b.dir) })
		if !b.accepts(v.Addr()) || b.resolves(v.Addr()) {
			t.Error("without an agent, the real server gets no packets, or announces the VIP")
		}

		b.dir = t.TempDir() // a lost data directory
		b.keep(fenced)
		b.standby(v)
		if !b.accepts(v.Addr()) {
			t.Error("the real server gets no packets after a restart of the agent")
		}
		b.k.SetRealServer(RealServer{})
		b.await("lo without the VIP", func() error {
			if onLo() {
				return net.ErrClosed
			}
			return nil
		})
		if b.accepts(v.Addr()) {
			t.Error("a standby that is no real server accepts a packet")
		}
	})
}

// TestKernelOldFence starts a keeper on a host with the fence of a release that did not support real servers.
func TestKernelOldFence(t *testing.T) {
	b := newBench(t)
	v := address(vip4)
	b.in(b.director, "nft 'table inet ipvs-ha { set vips4 { type ipv4_addr; }; set vips6 { type ipv6_addr; }; }'")
	b.keep(Config{Fence: true})
	b.standby(v)
	b.own(time.Minute, v)
	b.awaitAccepted(v.Addr())
}
