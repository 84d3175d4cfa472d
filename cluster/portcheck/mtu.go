package portcheck

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	// visitSegment lets a visit cross a path that is too narrow for the cluster, so that it can say so.
	visitSegment = 512

	measureTime = answerTime - time.Second
	minProbe    = 100      // bytes of an IP packet; it holds the headers and a token
	maxProbe    = 16 << 10 // above all jumbo frames
	rungs       = 8        // sizes in one round of probes
	// probePause keeps the probes from filling the socket that also receives the leases.
	probePause = time.Millisecond
)

// An MTU has the sizes of IP packets in one direction, in bytes. The zero value means that they are not known.
type MTU struct {
	Route  int `json:"route"`  // the largest that the sender's kernel sends there
	Passes int `json:"passes"` // the largest that has arrived
}

// measure finds the largest datagram that reaches the cluster port of a node.
func (h *Host) measure(ctx context.Context, node netip.AddrPort) MTU {
	ctx, cancel := context.WithTimeout(ctx, measureTime)
	defer cancel()
	conn, err := h.dialUDP(node)
	if err != nil {
		return MTU{}
	}
	defer conn.Close()

	token := rand.Text()
	return search(func() int { return routeMTU(conn) }, func(sizes []int, again bool) (int, error) {
		if again {
			notify.Sleep(ctx, pollPause) // a busy node may not have read the last ones yet
		}
		for _, size := range sizes {
			_, _ = conn.Write(probe(token, size, node.Addr())) // one that is not sent counts as lost
			notify.Sleep(ctx, probePause)
		}
		a, err := h.ask(ctx, node, question{Seen: token})
		return a.Largest, err
	})
}

// search narrows down the MTU. try sends probes, and returns the largest of all so far that has arrived. Probes may be
// lost for other reasons, so the next larger size must fail in several rounds.
func search(route func() int, try func(sizes []int, again bool) (int, error)) MTU {
	passes, fails := 0, maxProbe
	for fruitless := 0; fruitless < attempts; {
		limit := route() // a router may have reported a smaller MTU meanwhile
		if passes >= limit {
			break
		}

		sizes := ladder(max(passes+1, minProbe), min(fails, limit))
		largest, err := try(append(sizes, limit), fruitless > 0)
		if err != nil {
			return MTU{}
		}
		if largest <= passes {
			fruitless++
			continue
		}

		passes, fruitless = largest, 0
		fails = maxProbe
		for _, size := range sizes {
			if size > passes {
				fails = min(fails, size)
			}
		}
	}

	if passes == 0 {
		return MTU{}
	}
	return MTU{Route: route(), Passes: passes}
}

// ladder returns evenly spaced sizes from low to high.
func ladder(low, high int) (sizes []int) {
	for i := range rungs {
		sizes = append(sizes, low+(high-low)*i/(rungs-1))
	}
	return sizes
}

// probe returns a datagram whose IP packet has that size. It states the size, because a node reads only its beginning.
func probe(token string, size int, to netip.Addr) []byte {
	headers := 20 + 8
	if to.Is6() {
		headers = rawip.IPv6Size + 8
	}

	b := binary.BigEndian.AppendUint16([]byte(datagram(token, ClusterUDP)+sizeMark), uint16(size))
	return append(b, make([]byte, max(size-headers-len(b), 0))...)
}

// routeMTU returns the largest packet that the kernel sends on conn, or 0. It forbids fragments, which would hide the limit.
func routeMTU(conn *net.UDPConn) (mtu int) {
	level, discover, read := unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_MTU
	if conn.RemoteAddr().(*net.UDPAddr).IP.To4() == nil {
		level, discover, read = unix.IPPROTO_IPV6, unix.IPV6_MTU_DISCOVER, unix.IPV6_MTU
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0
	}

	var refused error
	err = raw.Control(func(fd uintptr) {
		if refused = unix.SetsockoptInt(int(fd), level, discover, unix.IP_PMTUDISC_DO); refused == nil {
			mtu, refused = unix.GetsockoptInt(int(fd), level, read)
		}
	})
	if errors.Join(err, refused) != nil {
		return 0
	}
	return min(mtu, maxProbe)
}
