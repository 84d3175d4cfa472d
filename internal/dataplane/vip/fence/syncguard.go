package fence

import (
	"encoding/binary"
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
)

// syncPorts is the largest number of UDP ports that a sync daemon uses (sysctl net.ipv4.vs.sync_ports).
const syncPorts = 64

var (
	syncTable = &nftables.Table{Name: TableName + "-sync", Family: nftables.TableFamilyINet}
	syncInput = nft.BaseChain(syncTable, "input", nftables.ChainHookInput, beforeAll)
)

// A SyncGuard drops messages to this host's sync daemon unless they come from a member of the cluster
// or from this host itself. The daemon cannot tell who sent a message, and trusts them all. The
// guard compares only source addresses, which another host on the network segment can forge.
//
// The guard has a table of its own, in the network namespace of the calling thread. The zero value is
// ready to use, by one goroutine at a time. Each call ends within a few seconds.
type SyncGuard struct{ nft nft.Guard }

// Build replaces the guard in one transaction. The group and the first port are those of the daemon.
// Senders are the members' addresses.
func (g *SyncGuard) Build(group netip.AddrPort, senders []netip.Addr) error {
	of, destination, source := byte(ipv4), destination4, source4
	members := &nftables.Set{ID: 1, Table: syncTable, Name: "members", KeyType: nftables.TypeIPAddr, KeyByteOrder: binaryutil.BigEndian}
	if group.Addr().Is6() {
		of, destination, source = ipv6, destination6, source6
		members.KeyType = nftables.TypeIP6Addr
	}
	keys := nft.Contents{members: nil}
	for _, a := range senders {
		if a.Is4() == group.Addr().Is4() {
			keys[members] = append(keys[members], a.AsSlice())
		}
	}
	input := nft.Chain{Chain: syncInput, Rules: [][]expr.Any{drop(of,
		destination, equal(group.Addr().AsSlice()),
		protocol(expr.CmpOpEq, unix.IPPROTO_UDP), load(l4, 2, 2), between(group.Port(), syncPorts),
		source, notInSet(members),
		fromAnotherHost,
	)}}
	err := g.nft.Build(syncTable, []*nftables.Set{members}, []nft.Chain{input}, keys)
	switch {
	case isGone(err):
		return fmt.Errorf("build the guard of the sync daemon: requires the kernel module nft_fib_inet: %w", err)
	case err != nil:
		return fmt.Errorf("build the guard of the sync daemon: %w", err)
	}
	return nil
}

// Exists reports whether there is a guard.
func (g *SyncGuard) Exists() (bool, error) { return g.nft.Exists(syncTable) }

// Check returns nil if the kernel has what the last call of Build or Remove asked for, and nothing from a
// saved ruleset.
func (g *SyncGuard) Check() error { return g.nft.Check(syncTable) }

// Remove removes the guard. It returns nil if there is none.
func (g *SyncGuard) Remove() error {
	if err := g.nft.Remove(syncTable); err != nil {
		return fmt.Errorf("remove the guard of the sync daemon: %w", err)
	}
	return nil
}

// Close closes the sockets. The next call opens new ones.
func (g *SyncGuard) Close() { g.nft.Close() }

// fromAnotherHost matches packets whose source is not an address of this host.
var fromAnotherHost = []expr.Any{
	&expr.Fib{Register: nft.Register, FlagSADDR: true, ResultADDRTYPE: true},
	&expr.Cmp{Op: expr.CmpOpNeq, Register: nft.Register, Data: native32(unix.RTN_LOCAL)},
}

// between matches n ports starting at first.
func between(first uint16, n int) []expr.Any {
	last := uint16(min(int(first)+n-1, 65535))
	return []expr.Any{&expr.Range{
		Op: expr.CmpOpEq, Register: nft.Register,
		FromData: binary.BigEndian.AppendUint16(nil, first), ToData: binary.BigEndian.AppendUint16(nil, last),
	}}
}
