package conntrack

import (
	"strconv"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// HalfOpen reports whether t is a TCP connection whose handshake is not complete, or the copy of one.
func (t Translation) HalfOpen() bool {
	return t.Protocol == unix.IPPROTO_TCP && !t.Assured && !t.HalfClosed() && !t.Closed()
}

// Spare reports whether t is closed or half-open. No client loses an open connection with such an entry.
func (t Translation) Spare() bool { return t.Closed() || t.HalfOpen() }

// Evictable reports whether a full table gives t up for a packet, which it does not for a copy. A translation of UDP
// is about to be assured.
func (t Translation) Evictable() bool { return t.HalfOpen() || t.Foreign && !t.Assured }

// SpareTimeouts are the seconds that a spare entry lasts without a packet, by its state.
type SpareTimeouts map[uint8]uint32

// ReadSpareTimeouts returns those of this host. One that cannot be read is 0, so that its entries seem new.
func ReadSpareTimeouts() SpareTimeouts {
	timeouts := SpareTimeouts{}
	for state, name := range map[uint8]string{
		nl.TCP_CONNTRACK_SYN_SENT: "syn_sent", nl.TCP_CONNTRACK_SYN_RECV: "syn_recv", nl.TCP_CONNTRACK_TIME_WAIT: "time_wait", nl.TCP_CONNTRACK_CLOSE: "close",
		nl.TCP_CONNTRACK_ESTABLISHED: "syn_sent", // the copy of a handshake
	} {
		text, _ := host.Sysctl("net/netfilter/nf_conntrack_tcp_timeout_" + name)
		seconds, _ := strconv.ParseUint(text, 10, 32)
		timeouts[state] = uint32(seconds)
	}
	return timeouts
}

// Silence returns the least time since the last packet of a spare entry.
func (s SpareTimeouts) Silence(t Translation) time.Duration {
	whole := s[t.State]

	// The kernel rounds the remaining time down.
	return time.Duration(whole-min(whole, t.Timeout+1)) * time.Second
}

// CountEvictable returns the number of this host's evictable entries, or of those that it could read.
func CountEvictable() (count int) {
	_ = using("count the evictable entries", func(t *Table) error {
		return t.EachEntry(func(one Translation) error {
			if one.Evictable() {
				count++
			}
			return nil
		})
	})
	return count
}
