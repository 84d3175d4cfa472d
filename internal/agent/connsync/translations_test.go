package connsync

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/connsync/natsync"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// TestTemplatesOfListsHaveAGroup: unlike that of another mark, it moves with its address only.
func TestTemplatesOfListsHaveAGroup(t *testing.T) {
	s, _ := syncOf(t, `{groups: {a: {vips: [10.9.0.101]}}, services: [{service: "tcp://10.9.0.101:21,7000-7009"}]}`, nil)
	table, slots := s.replica.State().Table(), s.replica.State().Slots()
	a, _ := slots.Named("a")
	for _, mark := range table.Lists() {
		address, _ := netip.AddrFromSlice(binary.BigEndian.AppendUint32(nil, mark))
		c := &conns.Connection{Flags: conns.Template, Client: netip.MustParseAddrPort("10.9.0.51:0"), Virtual: netip.AddrPortFrom(address, 0)}
		if !inSlots(table, slots, slot.Of(a))(c) || inSlots(table, slots, slot.Of(slot.Default))(c) || (&clients{table: table}).use(c) != conns.Copy {
			t.Errorf("the template %s does not belong to the group alone", c.Virtual)
		}
		return
	}
	t.Error("the table has no list")
}

// TestNoEligibilityWithoutTranslations: neither time nor an earlier proof makes up for them.
func TestNoEligibilityWithoutTranslations(t *testing.T) {
	s, _ := syncOf(t, `services: [{service: "tcp://10.9.0.100:80", snat: auto}]`, nil)
	broken := errors.New("no conntrack")
	s.translations = natsync.New(natsync.Config{
		Local: func() (map[netip.Addr]bool, error) { return nil, broken }, Holds: func(slot.ID) bool { return false }, Hurry: func() {},
	})
	poll := func(synced bool) bool {
		now := boottime.Now() + 2*time.Hour // the hour of sync messages must not begin before the boot
		s.progress = progress{last: now, record: record{since: now - time.Hour, eligible: synced}}
		return s.poll(now, true)
	}
	if !poll(false) {
		t.Fatal("without source NAT, an hour of sync messages is not enough")
	}
	s.translations.Set(s.replica.State().Table(), nil, 0)
	if poll(false) || !poll(true) {
		t.Error("a new standby must wait for a comparison, and an eligible one must not")
	}
	vip := netip.MustParseAddrPort("10.9.0.100:80")
	s.translations.Take(conntrack.Record{Translation: conntrack.Translation{Protocol: uint8(ipvs.TCP), Client: vip, Service: vip, Server: vip, Source: vip}}.Append(nil))
	f := knowledge{active: true, table: s.replica.State().Table(), daemon: true, refusal: s.translations.Refusal(slot.Of(slot.Default))}
	if poll(true) || f.known() || !errors.Is(f.refusal, broken) {
		t.Errorf("after a refused entry: known: %t; %v", f.known(), f.refusal)
	}
}
