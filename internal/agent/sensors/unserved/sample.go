package unserved

import (
	"cmp"
	"context"
	"hash/maphash"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/serverprobe"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// watchTime is how long Answering waits for clients.
const watchTime = 3 * time.Second

// A Reader calls a function for each entry of the kernel's connection table.
type Reader func(context.Context, func(*conns.Connection) error) error

// A sample sums up the TCP connections that this kernel has sent to a server.
type sample struct {
	// withCopies makes the copies of other directors' connections count like this kernel's own.
	withCopies bool

	halfOpen int
	reset    int // by either side, before or after the handshake
	// lost counts the half-open connections that are in lostClients.
	lostClients []netip.AddrPort
	lost        int
	// failedPort is the lowest virtual port of the half-open and reset connections.
	failedPort uint16
	// established also counts the copies of other directors' connections, which are all that a new owner has.
	established int
	// answered has a bit for the hash of each connection that got through its handshake, which bounds its size.
	answered [1024]uint64
}

var seed = maphash.MakeSeed()

func (s *sample) add(c *conns.Connection) {
	const none, established, synReceived, closed = 0, 1, 3, 6 // IP_VS_TCP_S_ in include/net/ip_vs.h
	if c.State == established {
		s.established++
	}
	if !c.Local && !s.withCopies {
		return
	}
	switch c.State {
	case none:
		return
	case synReceived:
		s.halfOpen++
		if slices.Contains(s.lostClients, c.Client) {
			s.lost++
		}
	case closed:
		s.reset++
	default:
		hash := maphash.Comparable(seed, c.Client)
		s.answered[hash/64%uint64(len(s.answered))] |= 1 << (hash % 64)
		return
	}
	if s.failedPort == 0 || c.Virtual.Port() < s.failedPort {
		s.failedPort = c.Virtual.Port()
	}
}

// answeredSince reports whether a connection has got through its handshake since the earlier sample. Those from before
// a server broke stay in the kernel for minutes, so they prove nothing.
func (s *sample) answeredSince(earlier *sample) bool {
	for i, bits := range s.answered {
		if bits&^earlier.answered[i] != 0 {
			return true
		}
	}
	return false
}

// remember adds the answered connections of an earlier sample. A read of /proc can miss an entry while others expire,
// and that entry must not look new to the next read.
func (s *sample) remember(earlier *sample) {
	for i, bits := range earlier.answered {
		s.answered[i] |= bits
	}
}

// readSamples adds the kernel's connections to the samples of their servers.
func readSamples(ctx context.Context, read Reader, samples map[place]*sample) error {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()

	byServer := map[netip.Addr][]place{}
	for p := range samples {
		byServer[p.server.Addr()] = append(byServer[p.server.Addr()], p)
	}
	return read(ctx, func(c *conns.Connection) error {
		if c.Flags&conns.Template != 0 || ipvs.Protocol(c.Protocol) != ipvs.TCP {
			return nil
		}
		for _, p := range byServer[c.Server.Addr()] {
			if p.service.Covers(ipvs.TCP, c.Virtual) && cmp.Or(p.server.Port(), c.Server.Port()) == c.Server.Port() {
				samples[p].add(c)
			}
		}
		return nil
	})
}

// Answering reports for the server of each probe whether a TCP client gets through its handshake within watchTime.
// withCopies is for a kernel that already knows all connections of the other directors, so that a new copy is a new client.
func Answering(ctx context.Context, read Reader, probes []serverprobe.Probe, withCopies bool) ([]bool, error) {
	before, after := map[place]*sample{}, map[place]*sample{}
	for _, p := range probes {
		before[triedPlace(p)] = &sample{withCopies: true}
		after[triedPlace(p)] = &sample{withCopies: withCopies}
	}

	// An old entry that one read misses must not look new later.
	for range 2 {
		if err := readSamples(ctx, read, before); err != nil {
			return nil, err
		}
	}

	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(watchTime):
	}
	if err := readSamples(ctx, read, after); err != nil {
		return nil, err
	}

	answering := make([]bool, len(probes))
	for i, p := range probes {
		answering[i] = after[triedPlace(p)].answeredSince(before[triedPlace(p)])
	}
	return answering, nil
}

// triedPlace is like placeOf, but has only the probed port of a list. The clients of its other ports say nothing about that one.
func triedPlace(p serverprobe.Probe) place {
	_, server := p.Ports()
	return place{p.Service.Key, server}
}
