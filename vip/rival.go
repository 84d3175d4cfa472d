package vip

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/packet"
	vlink "github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/netif"
)

// FindRival asks several times, because a frame can get lost.
const (
	questions    = 5
	questionTime = 100 * time.Millisecond
)

// Rival is a host that answers ARP for an address of this host.
type Rival struct {
	MAC       string       `json:"mac"`
	Addresses []netip.Addr `json:"addresses"` // of that host, as far as this host knows, sorted
}

// FindRival asks the neighbours on an interface who has the IPv4 address a. It returns nil if no
// other host answers within half a second. The request changes no ARP cache (RFC 5227, section
// 2.1.1). FindRival needs CAP_NET_RAW.
func FindRival(ctx context.Context, device string, a netip.Addr) (*Rival, error) {
	found, err := findRival(ctx, device, a)
	if err != nil {
		return nil, fmt.Errorf("ask on %s who has %s: %w", device, a, err)
	}
	return found, nil
}

func findRival(ctx context.Context, device string, a netip.Addr) (*Rival, error) {
	link, err := netif.ByName(device)
	if err != nil {
		return nil, err
	}
	filter, err := bpf.Assemble(anyFrame)
	if err != nil {
		return nil, err
	}
	own, err := net.Interfaces() // another interface of this host may answer too
	if err != nil {
		return nil, err
	}
	conn, err := packet.Listen(link, packet.Raw, unix.ETH_P_ARP, &packet.Config{Filter: filter})
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	buffer := make([]byte, maxFrame)
	for range questions {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if _, err := conn.WriteTo(arpProbe(a, link.HardwareAddr), &packet.Addr{HardwareAddr: broadcast}); err != nil {
			return nil, err
		}
		if err := conn.SetReadDeadline(time.Now().Add(questionTime)); err != nil {
			return nil, err
		}
		for {
			n, _, err := conn.ReadFrom(buffer)
			if err != nil {
				break // no reply yet
			}
			if who, mac, ok := parseAnnouncement(buffer[:n]); ok && who == a && !slices.ContainsFunc(own, func(i net.Interface) bool { return slices.Equal(mac, i.HardwareAddr) }) {
				return &Rival{MAC: mac.String(), Addresses: addressesOf(link.Index, mac)}, nil
			}
		}
	}
	return nil, nil
}

// arpProbe returns a who-has request for a. It carries no sender address.
func arpProbe(a netip.Addr, mac net.HardwareAddr) []byte {
	f := etherHeader(broadcast, mac, unix.ETH_P_ARP)
	f = append(f, 0, 1, 8, 0, 6, 4, 0, 1) // Ethernet, IPv4, length of each address, request
	f = append(f, mac...)
	f = append(f, make([]byte, 4+6)...)
	return append(f, a.AsSlice()...)
}

// addressesOf returns the IPv4 addresses of a neighbour that this host knows.
func addressesOf(index int, mac net.HardwareAddr) []netip.Addr {
	neighbours, err := vlink.NeighList(index, unix.AF_INET)
	if err != nil {
		return nil // the hardware address is enough
	}
	var list []netip.Addr
	for _, n := range neighbours {
		if a, ok := netip.AddrFromSlice(n.IP); ok && slices.Equal(n.HardwareAddr, mac) {
			list = append(list, a.Unmap())
		}
	}
	slices.SortFunc(list, netip.Addr.Compare)
	return list
}
