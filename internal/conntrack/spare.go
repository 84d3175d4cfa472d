package conntrack

import (
	"strconv"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/host"
)

// HalfOpen reports whether t is a TCP connection whose handshake is not complete, or the copy of one. A full table gives
// such an entry up for a packet that needs a new one, but not for a copy.
func (t Translation) HalfOpen() bool {
	return t.Protocol == unix.IPPROTO_TCP && !t.Assured && !t.Closed()
}

// Spare reports whether t is closed or half-open. No client loses an open connection with such an entry.
func (t Translation) Spare() bool { return t.Closed() || t.HalfOpen() }

// HandshakeTimeouts are the seconds that a half-open entry lasts, before and after the server's answer.
type HandshakeTimeouts struct{ Sent, Answered uint32 }

// ReadHandshakeTimeouts returns those of this host. One that cannot be read is 0, so that all entries seem new.
func ReadHandshakeTimeouts() HandshakeTimeouts {
	read := func(state string) uint32 {
		text, _ := host.Sysctl("net/netfilter/nf_conntrack_tcp_timeout_" + state)
		seconds, _ := strconv.ParseUint(text, 10, 32)
		return uint32(seconds)
	}
	return HandshakeTimeouts{Sent: read("syn_sent"), Answered: read("syn_recv")}
}

// Age returns the least time for which a half-open entry has been waiting.
func (h HandshakeTimeouts) Age(t Translation) time.Duration {
	whole := h.Sent
	if t.State == nl.TCP_CONNTRACK_SYN_RECV {
		whole = h.Answered
	}

	// The kernel rounds the remaining time down.
	return time.Duration(whole-min(whole, t.Timeout+1)) * time.Second
}

// CountHalfOpen returns the number of this host's half-open translations, or of those that it could read.
func CountHalfOpen() (count int) {
	_ = using("count the half-open connections", func(t *Table) error {
		return t.Each(func(one Translation) error {
			if one.HalfOpen() {
				count++
			}
			return nil
		})
	})
	return count
}
