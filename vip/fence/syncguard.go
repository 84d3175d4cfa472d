package fence

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// syncPorts is the largest number of UDP ports that a sync daemon uses (sysctl net.ipv4.vs.sync_ports).
const syncPorts = 64

var (
	syncTable = &nftables.Table{Name: TableName + "-sync", Family: nftables.TableFamilyINet}
	syncInput = newBaseChain(syncTable, "input", nftables.ChainHookInput)
)

// A SyncGuard drops messages to this host's sync daemon unless they come from a member of the cluster
// or from this host itself. The daemon cannot tell who sent a message, and trusts them all. The
// guard compares only source addresses, which another host on the network segment can forge.
//
// The guard has a table of its own, in the network namespace of the calling thread. The zero value is
// ready to use, by one goroutine at a time. Each call ends within a few seconds.
type SyncGuard struct{ nft NFT }

// Build replaces the guard in one transaction. The group and the first port are those of the daemon.
// Senders are the members' addresses.
func (g *SyncGuard) Build(group netip.AddrPort, senders []netip.Addr) error {
	of, destination, source := byte(ipv4), load(l3, 16, 4), load(l3, 12, 4)
	members := &nftables.Set{ID: 1, Table: syncTable, Name: "members", KeyType: nftables.TypeIPAddr, KeyByteOrder: binaryutil.BigEndian}
	if group.Addr().Is6() {
		of, destination, source = ipv6, load(l3, 24, 16), load(l3, 8, 16)
		members.KeyType = nftables.TypeIP6Addr
	}
	var elements []nftables.SetElement
	for _, a := range senders {
		if a.Is4() == group.Addr().Is4() {
			elements = append(elements, nftables.SetElement{Key: a.AsSlice()})
		}
	}
	err := g.nft.commit(func(c *nftables.Conn) error {
		c.AddTable(syncTable) // DelTable fails if there is no table
		c.DelTable(syncTable)
		c.AddTable(syncTable)
		c.AddChain(syncInput)
		if err := c.AddSet(members, nil); err != nil {
			return err
		}
		for chunk := range slices.Chunk(elements, maxElements) {
			if err := c.SetAddElements(members, chunk); err != nil {
				return err
			}
		}
		c.AddRule(&nftables.Rule{Table: syncTable, Chain: syncInput, Exprs: drop(of,
			destination, equal(group.Addr().AsSlice()),
			protocol(expr.CmpOpEq, unix.IPPROTO_UDP), load(l4, 2, 2), between(group.Port(), syncPorts),
			source, []expr.Any{&expr.Lookup{SourceRegister: register, SetName: members.Name, Invert: true}},
			fromAnotherHost,
		)})
		return nil
	})
	switch {
	case isGone(err):
		return fmt.Errorf("build the guard of the sync daemon: requires the kernel module nft_fib_inet: %w", err)
	case err != nil:
		return fmt.Errorf("build the guard of the sync daemon: %w", err)
	}
	return nil
}

// Exists reports whether there is a guard.
func (g *SyncGuard) Exists() (_ bool, err error) {
	defer g.nft.closeAfter(&err)
	conn, err := g.nft.open()
	if err == nil {
		_, err = conn.ListTableOfFamily(syncTable.Name, syncTable.Family)
	}
	switch {
	case isGone(err) || IsUnsupported(err):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("read table %s: %w", syncTable.Name, err)
	}
	return true, nil
}

// Remove removes the guard. It returns nil if there is none.
func (g *SyncGuard) Remove() error {
	there, err := g.Exists()
	if there {
		err = g.nft.commit(func(c *nftables.Conn) error { c.DelTable(syncTable); return nil })
	}
	if err != nil && !isGone(err) {
		return fmt.Errorf("remove the guard of the sync daemon: %w", err)
	}
	return nil
}

// Close closes the sockets. The next call opens new ones.
func (g *SyncGuard) Close() { g.nft.Close() }

// fromAnotherHost matches packets whose source is not an address of this host.
var fromAnotherHost = []expr.Any{
	&expr.Fib{Register: register, FlagSADDR: true, ResultADDRTYPE: true},
	&expr.Cmp{Op: expr.CmpOpNeq, Register: register, Data: native32(unix.RTN_LOCAL)},
}

// between matches n ports starting at first.
func between(first uint16, n int) []expr.Any {
	last := uint16(min(int(first)+n-1, 65535))
	return []expr.Any{&expr.Range{
		Op: expr.CmpOpEq, Register: register,
		FromData: binary.BigEndian.AppendUint16(nil, first), ToData: binary.BigEndian.AppendUint16(nil, last),
	}}
}
