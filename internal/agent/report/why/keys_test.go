package why

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestKeysThatDoNotWorkTogetherAreACause(t *testing.T) {
	key := ipvs.ServiceAt(ipvs.UDP, netip.MustParseAddrPort("10.9.0.100:443"))
	d := diagnosis{key: key, table: shop(func(s *ipvs.Service) { s.Key, s.Scheduler, s.Flags = key, "rr", ipvs.OnePacket })}
	for _, server := range d.table.Service(key).Destinations {
		d.servers = append(d.servers, ipvs.DestinationEntry{Destination: server})
	}
	if got := d.judge().Causes; len(got) != 1 || got[0].Code != api.CauseKeys || !strings.Contains(got[0].Message, "no answers") {
		t.Errorf("%+v", got)
	}
}

func TestKeysThatKeepNobodyOutAreNoCause(t *testing.T) {
	key := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:443"))
	d := diagnosis{key: key, table: shop(func(s *ipvs.Service) { s.Key, s.Scheduler, s.Flags = key, "rr", ipvs.Flag3 })}
	for _, server := range d.table.Service(key).Destinations {
		d.servers = append(d.servers, ipvs.DestinationEntry{Destination: server})
	}
	ofKeys := func(c api.Cause) bool { return c.Code == api.CauseKeys }
	if got := d.judge(); slices.ContainsFunc(got.Causes, ofKeys) || !strings.Contains(strings.Join(got.Facts, "\n"), "rr ignores flag-3") {
		t.Errorf("%+v", got)
	}
}
