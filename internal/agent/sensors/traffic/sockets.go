package traffic

import (
	"context"
	"fmt"
	"net/netip"

	vlink "github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/census"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Sockets serves peers.Sockets.
func (m *Meter) Sockets(ctx context.Context, targets []ipvs.Target) (list []census.Counts, err error) {
	if len(targets) > census.MaxBatch {
		return nil, fmt.Errorf("%d addresses to count, the limit is %d", len(targets), census.MaxBatch)
	}
	open, err := ownSockets(ctx)
	if err != nil {
		return nil, err
	}
	for _, t := range targets {
		counts := m.noCounts()
		counts.Add(m.replica.State(), t.Service, api.Connections{Open: open[t.Service.Addr]})
		list = append(list, counts)
	}
	return list, nil
}

// ownSockets counts the established TCP connections of this host's programs, by their local address.
func ownSockets(ctx context.Context) (map[netip.Addr]uint64, error) {
	open := map[netip.Addr]uint64{}
	done := make(chan error, 1)
	// The dump cannot be cancelled, and is long on a busy proxy.
	go func() { done <- countSockets(open) }()
	select {
	case err := <-done:
		return open, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func countSockets(open map[netip.Addr]uint64) error {
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		err := host.EachSocket(family, unix.IPPROTO_TCP, 1<<vlink.TCP_ESTABLISHED, func(s host.Socket) { open[s.Local.Addr()]++ })
		if err != nil {
			return fmt.Errorf("list the sockets, which needs the kernel module tcp_diag: %w", err)
		}
	}
	return nil
}
