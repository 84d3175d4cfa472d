package livesync

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

const (
	// deafAfter is how long a director may confirm no probe by multicast before it gets the stream: two are lost by then.
	deafAfter = 2*beat + 200*time.Millisecond
	// brokenAfter is how long a path may go without a sign that it works.
	brokenAfter = 3 * time.Second
)

// An origin is what all paths of a Sender share.
type origin struct {
	master    ipvs.Daemon
	transport ipvs.SyncTransport // SyncAuto only if the daemon's messages leave the host
	nudged    bool               // the table asks for prompt sync, and the kernel has its service

	late, lateRemedy string // why the kernel lacks that service

	nudging   error     // why nudges fail
	capturing error     // why the daemon's messages cannot be read
	captured  time.Time // when a probe was last read
}

// probes reports whether the directors get probes to confirm.
func (o origin) probes() bool { return o.nudged && o.nudging == nil }

// watches reports whether a lost record leaves a sign: all take the stream, which counts its losses, and probes test the rest
// of their way.
func (o origin) watches() bool {
	return o.transport == ipvs.SyncCluster && o.probes() && o.capturing == nil
}

// A path is what a Sender knows about the way to one director. It does no I/O and reads no clock.
type path struct {
	began   time.Time
	linked  bool
	failure error     // why the last link ended, or could not be opened; nil before the first attempt has failed
	beaten  time.Time // when the Receiver last said that it can use messages
	refusal string    // why it cannot

	multicast time.Time     // when it last confirmed a probe that came by multicast
	confirmed time.Time     // the same, for either way
	newest    uint64        // the newest probe that it has confirmed; 0 = none since it was linked or refused
	delay     time.Duration // of that probe

	dropped uint64
}

// streams reports whether the director needs the stream. A path starts with it, so that nothing is lost
// while the first probe is under way. With multicast as the alternative, a dead link does not keep the Capture open.
func (p *path) streams(o origin, now time.Time) bool {
	if o.transport != ipvs.SyncAuto {
		return o.transport == ipvs.SyncCluster
	}
	return (p.linked || p.failure == nil) && now.Sub(p.multicast) > deafAfter
}

// confirm records that a probe, which was sent at the given time, has reached the director's backup daemon.
func (p *path) confirm(probe uint64, sent, now time.Time, multicast bool) {
	if p.confirmed = now; multicast {
		p.multicast = now
	}
	if probe > p.newest { // a record may wait for the next nudge
		p.newest, p.delay = probe, nudgeEvery+now.Sub(sent)
	}
}

// beat records a beat of the Receiver. For a proven path, one without a refusal stands in for a confirmation.
func (p *path) beat(refusal string, now time.Time, proven bool) {
	p.refusal = refusal
	if refusal != "" {
		p.newest = 0 // the daemon that runs next has confirmed nothing
		return
	}
	p.beaten = now
	if proven {
		p.confirmed = now
	}
}

// works reports whether records reach the director now, as far as that can be known without probes.
func (p *path) works(o origin, now time.Time) bool {
	if o.probes() {
		return p.linked && now.Sub(p.confirmed) <= deafAfter
	}
	return p.linked && now.Sub(p.beaten) <= deafAfter && (o.capturing == nil || !p.streams(o, now))
}

// status describes the path.
func (p *path) status(o origin, now time.Time) api.SyncPath {
	s := api.SyncPath{Transport: string(ipvs.SyncMulticast), Dropped: p.dropped}
	streams := p.streams(o, now)
	if streams {
		s.Transport = string(ipvs.SyncCluster)
	}
	recent := func(t time.Time) bool { return now.Sub(t) <= brokenAfter }
	switch {
	case o.probes() && recent(p.confirmed):
		s.DelayMS = p.delay.Milliseconds()
	case recent(p.began):
		s.Problem = "not measured yet"
	case !o.probes() && recent(p.beaten) && (!streams || o.capturing == nil):
		s.Problem, s.Remedy = cmp.Or(o.late, "sync.prompt is off, so records may be 3 s late"), o.lateRemedy
		if o.nudging != nil {
			s.Problem, s.Remedy = fmt.Sprintf("records may be 3 s late, because the master daemon cannot be nudged: %v", o.nudging), socketRemedy(o.nudging)
		}
	default:
		s.Broken = true
		s.Problem, s.Remedy = p.cause(o, streams, recent(o.captured))
	}
	return s
}

// socketRemedy returns the remedy for an error of a raw socket or a packet socket.
func socketRemedy(err error) string {
	var op *net.OpError
	switch denied := errors.Is(err, os.ErrPermission); {
	case denied && errors.As(err, &op) && op.Op == "write":
		return "let this host's firewall send packets on lo"
	case denied:
		return "give the agent CAP_NET_RAW"
	case errors.Is(err, syscall.EAFNOSUPPORT):
		return "load the module af_packet, and let the agent use AF_PACKET and AF_INET sockets"
	}
	return "check that lo and the sync daemon's interface are up"
}

// cause returns why a path is broken, and the remedy.
func (p *path) cause(o origin, streams, captured bool) (problem, remedy string) {
	switch {
	case !p.linked:
		return fmt.Sprintf("no connection to its cluster port: %v", p.failure), "start the agent there, or repair the network"
	case p.refusal != "":
		return p.refusal, "see the faults of that director: ipvs-ha status"
	case !streams:
		return "it does not hear the multicast on " + o.master.Interface,
			"allow multicast between the directors (firewalls, sync.interface, IGMP snooping), or remove sync.transport from the table"
	case o.capturing != nil:
		return fmt.Sprintf("the master daemon's messages cannot be read: %v", o.capturing), socketRemedy(o.capturing)
	case !captured:
		return "the master daemon on " + o.master.Interface + " sends nothing", "let this host's firewall send UDP to " + o.master.Group.String() +
			", and keep the sysctl net.ipv4.vs.sync_version at 1"
	case o.master.Interface != syncd.Loopback:
		return "its firewall keeps the sync messages from its backup daemon", fmt.Sprintf(
			"let it accept UDP to %s, port %d, or set sync: {transport: cluster} in the table", o.master.Group, o.master.Port)
	}
	return "its firewall keeps the sync messages from its backup daemon", "let it accept packets on lo, and on its sync.interface to the sync group"
}
