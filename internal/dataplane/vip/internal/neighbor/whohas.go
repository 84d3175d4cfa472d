package neighbor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/arplimit"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
)

// A write waits for WhoHas, so it is less patient than vip.FindRival.
const (
	whoHasRounds = 2
	whoHasWait   = 50 * time.Millisecond // after each round
	whoHasBurst  = 64                    // questions whose answers fit into the socket's buffer
)

const maxClaimants = 4

// A Pace fits ARP questions into a budget. The first question for each address waits for room, and the second is left
// out if there is none. The zero value has no limit.
type Pace struct {
	Budget   *arplimit.Budget
	Port     int       // the index of the interface in Budget
	Urgent   bool      // the first questions are
	Deadline time.Time // for room; zero: none
}

func (p Pace) class() arplimit.Class {
	if p.Urgent {
		return arplimit.Urgent
	}
	return arplimit.Probe
}

// admit reports whether to send a question of that round, which is counted from 0.
func (p Pace) admit(ctx context.Context, round int) (bool, error) {
	if round > 0 {
		return p.Budget.Take(p.Port, arplimit.Probe) == 0, nil
	}

	err := p.Budget.Await(ctx, p.Port, p.class(), p.Deadline)
	return err == nil, err
}

// Reserve counts both questions of WhoHas for one address, if there is room for them now. WhoHas then needs no Pace.
func (p Pace) Reserve() bool {
	return p.Budget.TakeTwo(p.Port, p.class(), whoHasRounds*whoHasWait)
}

// WhoHas asks the neighbours on l for addresses of one family, and returns the other hosts that answer. If only is
// not nil, it asks no other host than that.
func WhoHas(ctx context.Context, h host.Snapshot, l host.Link, pace Pace, addresses []netip.Addr, only net.HardwareAddr) (map[netip.Addr]net.HardwareAddr, error) {
	found := map[netip.Addr]net.HardwareAddr{}
	return found, ask(ctx, h, l, pace, addresses, only, func(a netip.Addr, mac net.HardwareAddr, _ []byte) { found[a] = slices.Clone(mac) })
}

// A Claimant is a host that answers for an address.
type Claimant struct {
	MAC    [6]byte
	Yields bool // it says that it is a proxy, which only neighbour discovery can
}

// Claimants is like WhoHas, but returns up to maxClaimants hosts for each address.
func Claimants(ctx context.Context, h host.Snapshot, l host.Link, pace Pace, addresses []netip.Addr) (map[netip.Addr][]Claimant, error) {
	found := map[netip.Addr][]Claimant{}
	return found, ask(ctx, h, l, pace, addresses, nil, func(a netip.Addr, mac net.HardwareAddr, frame []byte) {
		c := Claimant{MAC: [6]byte(mac), Yields: rawip.IsProxied(frame)}
		if len(found[a]) < maxClaimants && !slices.Contains(found[a], c) {
			found[a] = append(found[a], c)
		}
	})
}

// ask calls answered for each answer. The memory of its arguments is used again.
func ask(ctx context.Context, h host.Snapshot, l host.Link, pace Pace, addresses []netip.Addr, only net.HardwareAddr, answered func(a netip.Addr, mac net.HardwareAddr, frame []byte)) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("ask the neighbours on %s: %w", l.Name, err)
		}
	}()
	conn, err := listenForAnswers(l, addresses[0].Is4())
	if err != nil {
		return err
	}
	defer conn.Close()
	own := map[string]bool{} // another interface of this host may answer too
	for _, l := range h.Links {
		own[string(l.MAC)] = true
	}
	buffer := make([]byte, maxFrame)
	collect := func(wait time.Duration) error {
		err := conn.SetReadDeadline(time.Now().Add(wait))
		for err == nil {
			var n int
			n, _, err = conn.ReadFrom(buffer)
			if a, mac, ok := rawip.ParseAnnouncement(buffer[:max(n, 0)]); ok && !own[string(mac)] && (only == nil || slices.Equal(mac, only)) && slices.Contains(addresses, a) {
				answered(a, mac, buffer[:n])
			}
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return ctx.Err()
		}
		return err
	}
	source := netip.IPv4Unspecified()
	if addresses[0].Is6() {
		source = source6(h, l)
		pace = Pace{}
	}
	for round := range whoHasRounds {
		for i, a := range addresses {
			admitted, err := pace.admit(ctx, round)
			if err != nil {
				return cmp.Or(collect(whoHasWait), err) // the earlier questions have answers
			} else if !admitted {
				break
			}

			frame := beginQuestion(source, a, l.MAC)
			copy(frame, only)
			if err = conn.SetWriteDeadline(time.Now().Add(time.Second)); err == nil {
				_, err = conn.WriteTo(frame, &packet.Addr{HardwareAddr: frame[:6]})
			}
			if err == nil && (i+1)%whoHasBurst == 0 {
				err = collect(whoHasWait / 10)
			}
			if err != nil {
				return err
			}
		}
		if err := collect(whoHasWait); err != nil {
			return err
		}
	}
	return nil
}

// A proxy delays its answer by up to a second (RFC 4861, section 7.2.4).
const proxyWait = 2 * time.Second

// askedWithoutSource is when this process last asked from the address ::, to which hosts answer by multicast. It is one
// value for all links, because a question may leave through the interface below a VIP's.
var askedWithoutSource atomic.Pointer[time.Time]

// beginQuestion returns the frame that asks for a, and lets mayAnswerUs expect the answers.
func beginQuestion(source, a netip.Addr, mac net.HardwareAddr) []byte {
	if source == netip.IPv6Unspecified() {
		askedWithoutSource.Store(new(time.Now()))
	}
	to, protocol, question := rawip.Question(source, a, mac)
	return rawip.Frame(to[:], mac, protocol, question)
}

// mayAnswerUs reports whether an announcement may be a proxy's answer to a question of this process.
func mayAnswerUs(frame []byte) bool {
	asked := askedWithoutSource.Load()
	return rawip.IsReply(frame) || rawip.IsProxied(frame) && asked != nil && time.Since(*asked) < proxyWait
}

// listenForAnswers opens a socket that receives only ARP replies, or only neighbour advertisements.
func listenForAnswers(l host.Link, ipv4 bool) (*packet.Conn, error) {
	protocol, program := unix.ETH_P_IPV6, onlyAdvertisements
	if ipv4 {
		protocol, program = unix.ETH_P_ARP, []bpf.Instruction{
			bpf.LoadAbsolute{Off: rawip.EtherSize + 6, Size: 2}, // the operation
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: rawip.ARPReply, SkipFalse: 1},
			bpf.RetConstant{Val: maxFrame},
			bpf.RetConstant{},
		}
	}
	filter, err := bpf.Assemble(program)
	if err != nil {
		return nil, err
	}
	return packet.Listen(&net.Interface{Index: l.Index, Name: l.Name, HardwareAddr: l.MAC}, packet.Raw, protocol, &packet.Config{Filter: filter})
}

// source6 returns an IPv6 address of l that is no VIP, preferably a link-local one, or else the unspecified address.
func source6(h host.Snapshot, l host.Link) netip.Addr {
	source := netip.IPv6Unspecified()
	for _, own := range h.Addresses {
		if a := own.Prefix.Addr(); own.Index == l.Index && a.Is6() && !own.Prefix.IsSingleIP() && !source.IsLinkLocalUnicast() {
			source = a
		}
	}
	return source
}
