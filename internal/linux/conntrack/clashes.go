package conntrack

import (
	"context"
	"fmt"
	"hash/maphash"
	"net/netip"

	vlink "github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// A Clash is a client and a server that have several open TCP connections between the same ports, through different services.
type Clash struct{ Client, Server netip.AddrPort }

// Clashes returns up to limit of them.
func Clashes(ctx context.Context, limit int) ([]Clash, error) {
	var found []Clash
	seed, services := maphash.MakeSeed(), map[uint64]uint64{} // hashes, because there may be millions
	_, err := sweep(visitor(func(f *vlink.ConntrackFlow) {
		if tcp, _ := f.ProtoInfo.(*vlink.ProtoInfoTCP); tcp == nil || tcp.State >= nl.TCP_CONNTRACK_TIME_WAIT || ctx.Err() != nil {
			return
		}
		c := Clash{netip.AddrPortFrom(host.Addr(f.Forward.SrcIP), f.Forward.SrcPort), netip.AddrPortFrom(host.Addr(f.Reverse.SrcIP), f.Reverse.SrcPort)}
		key, service := maphash.Comparable(seed, c), maphash.Bytes(seed, f.Forward.DstIP)+uint64(f.Forward.DstPort)
		if other, seen := services[key]; seen && other != service && len(found) < limit {
			found = append(found, c)
		}
		services[key] = service
	}))
	if err != nil {
		return nil, fmt.Errorf("read the conntrack table: %w", err)
	}
	return found, ctx.Err()
}

// A visitor is a filter that matches no entry.
type visitor func(*vlink.ConntrackFlow)

func (visit visitor) MatchConntrackFlow(f *vlink.ConntrackFlow) bool { visit(f); return false }
