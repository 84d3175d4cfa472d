package cluster

import (
	"net/netip"
	"slices"
	"testing"
)

func TestFurtherAddressesOutlastTheirMember(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		inside := netip.MustParseAddr("10.1.0.12")
		_, nodes := three(t, func(c *Config) {
			own := netip.MustParseAddrPort(c.advertised()).Addr()
			c.Addresses = func() []netip.Addr { return []netip.Addr{own, inside} }
		})
		observer, lost := nodes[0], nodes[1]
		knows := func() bool { return slices.Equal(observer.FurtherAddresses(lost.id), []netip.Addr{inside}) }
		eventually(t, "the further address", knows, nodes...)
		lost.cut()
		eventually(t, "a lost member", func() bool { _, answers := observer.book.lastAnswers()[lost.id]; return !answers }, nodes...)
		if !knows() {
			t.Errorf("a member that is down has %v", observer.FurtherAddresses(lost.id))
		}
	})
}
