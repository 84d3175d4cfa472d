package cluster

import (
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

// These functions repeat checks of a start for a member that is running. They take no lock, and only CheckWrite writes.

// CheckFiles returns an error if dir lacks the files of a member, or if the caller could not write them. The error
// matches fs.ErrNotExist, fs.ErrPermission or unix.EROFS if that is the cause.
func CheckFiles(dir string) error { return datadir.CheckFiles(dir) }

// CheckRoom returns an error if a node that started in dir could not store its votes. A full disk is no such cause while
// the directory has its reserve.
func CheckRoom(dir string) error { return datadir.CheckRoom(dir) }

// CheckWrite returns the error of a test write to dir, which also shows a broken disk that nothing has used yet.
func CheckWrite(dir string) error { return datadir.CheckWrite(dir) }

// CheckRecord returns the error with which New would refuse dir, for that Config.Cluster and Config.Level.
func CheckRecord(dir, cluster string, level int) error {
	rec, err := datadir.CheckRecord(dir, cluster)
	if err != nil {
		return err
	}
	return checkLevel("data directory "+dir, rec.Level, level)
}

// CheckPort returns the error with which Run would fail to listen on address, which no running node has.
func CheckPort(address netip.AddrPort) error { return (&peer.Port{Address: address}).Probe() }

// ListenErrors returns why this node does not listen on its gossip port, and why not for the datagrams of its cluster
// port. Each is nil if it does. The node runs without them, and keeps trying.
func (n *Node) ListenErrors() (gossip, datagrams error) {
	return n.gossip.ListenError(), n.port.Datagrams.ListenError()
}
