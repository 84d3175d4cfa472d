// Package syncd runs the kernel's IPVS sync daemons, and exchanges messages with them.
//
// The active director runs the master daemon, which sends its connections to the backup daemons of the standbys.
// [Want] decides which must run, and a [Syncer] starts and stops them. A [Nudger] makes the master send at once, and a
// [Capture] reads what it sends. An [Injector] gives messages to the backup daemon, and a [Listener] sees nudges arrive.
// The package starts no goroutine: the one that writes to the kernel calls the Syncer, which says when to call again.
//
// The package promises no stable Go API.
//
// With groups, Want returns both daemons for either role, so a move changes none.
package syncd

import (
	"hash/fnv"
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// Role is the current role of a director.
type Role int

// Roles of a director.
const (
	None    Role = iota // no sync daemon runs
	Standby             // receives connection state
	Active              // owns the VIPs and sends connection state
)

// String returns "none", "standby" or "active".
func (r Role) String() string {
	switch r {
	case Standby:
		return "standby"
	case Active:
		return "active"
	}
	return "none"
}

// Loopback is the interface of daemons whose messages stay on this host, where the agent carries them. Every
// firewall accepts its packets, and no other host can send any.
const Loopback = "lo"

// loopbackGroup is the group of a master on Loopback. The backup daemon has another one, so that it does not receive
// its own host's records.
var loopbackGroup = netip.MustParseAddr("224.0.0.82")

// Interface returns the interface on which a director runs the daemons for t. configured is its sync.interface. The
// result is "" if it has none, and if t has no services or allows only multicast.
func Interface(t ipvs.Table, configured string) string {
	switch transport := t.Sync().Transport; {
	case transport == ipvs.SyncMulticast, transport == ipvs.SyncAuto && configured != "":
		return configured
	case t.Len() == 0:
		return ""
	}
	return Loopback
}

// Want returns the daemons that must run on iface in a role, a master first. Settings that are zero in
// the table's sync stay zero, and the kernel chooses them, except that messages on a network fit rawip.MinMTU.
// A backup accepts the large messages of this host's agent (see Injector), whatever the size of those that masters send.
//
// The active director also runs the backup daemon if the table lists no VIPs. Another load balancer,
// such as keepalived, may then hold the addresses, and may send its connections. With groups, every director
// carries connections, and runs both daemons.
func Want(role Role, t ipvs.Table, cluster, iface string) []ipvs.Daemon {
	sync := t.Sync()
	if sync.Disabled || role == None {
		return nil
	}
	d := ipvs.Daemon{
		State: ipvs.Backup, Interface: iface, SyncID: uint32(sync.ID),
		MaxLen: uint16(sync.MaxLen), Group: sync.Group, Port: uint16(sync.Port), TTL: uint8(sync.TTL),
	}
	if sync.ID == 0 {
		d.SyncID = uint32(DefaultSyncID(cluster))
	}
	if sync.Group6.IsValid() {
		d.Group = sync.Group6
	}
	master := d
	master.State = ipvs.Master
	if iface == Loopback { // it has no IPv6 multicast
		master.Group, d.Group = loopbackGroup, netip.Addr{}
	} else if master.MaxLen == 0 {
		master.MaxLen = rawip.MaxDatagram
	}
	d.MaxLen = max(d.MaxLen, conns.MaxMessage)
	if len(t.Groups()) > 0 || role == Active && t.LeavesVIPs() {
		return []ipvs.Daemon{master, d}
	}
	if role == Standby {
		return []ipvs.Daemon{d}
	}
	return []ipvs.Daemon{master}
}

// DefaultSyncID derives a sync id from the name of a cluster, so that clusters in one network
// segment do not receive each other's connections. The id is from 1 to 255, because a backup daemon
// with id 0 accepts the messages of every cluster. It never changes between releases. Two names
// have the same id with a probability of 1/255; configure an id in that case.
func DefaultSyncID(cluster string) uint8 {
	h := fnv.New32a()
	h.Write([]byte(cluster))
	return uint8(h.Sum32()%255) + 1
}
