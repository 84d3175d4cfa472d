package fence

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/ipvs"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
)

// ForwardedMark is the mark of packets that the fence admits for a RealServer.
const ForwardedMark = ipvs.ForwardedMark

// AdmittedTag is the priority that a fence gives to these packets when they arrive. The mark follows just
// before IPVS, because the host's rules may set another one in between.
const AdmittedTag = ForwardedMark

// A RealServer says which packets to VIPs the fence admits on a host without a permit, because the
// host is also a real server. These are the packets that another director has forwarded. Clients
// and routers that mistake this host for the owner of a VIP send frames of their own, with their own
// hardware address as the source, and never encapsulate packets. So their packets stay out.
//
// The fence gives ForwardedMark to the admitted packets. IPVS on this host must have a service for
// this mark that leads to the host itself. Otherwise it could send them back.
type RealServer struct {
	VIPs      []netip.Addr // sorted; the fence covers them too
	Directors []MAC        // of all other directors, sorted
}

// A MAC is the hardware address of an Ethernet interface.
type MAC [6]byte

// Compare orders hardware addresses.
func (m MAC) Compare(o MAC) int { return bytes.Compare(m[:], o[:]) }

// Equal reports whether r and o are the same.
func (r RealServer) Equal(o RealServer) bool {
	return slices.Equal(r.VIPs, o.VIPs) && slices.Equal(r.Directors, o.Directors)
}

var (
	served4   = &nftables.Set{ID: 6, Table: inetTable, Name: "served4", KeyType: nftables.TypeIPAddr, KeyByteOrder: binaryutil.BigEndian}
	served6   = &nftables.Set{ID: 7, Table: inetTable, Name: "served6", KeyType: nftables.TypeIP6Addr, KeyByteOrder: binaryutil.BigEndian}
	directors = &nftables.Set{ID: 8, Table: inetTable, Name: "directors", KeyType: nftables.TypeEtherAddr, KeyByteOrder: binaryutil.BigEndian}
	tunnels   = &nftables.Set{ID: 9, Table: inetTable, Name: "tunnels", KeyType: nftables.TypeARPHRD, KeyByteOrder: binaryutil.NativeEndian}

	serverSets = []*nftables.Set{served4, served6, directors}

	// tunnelTypes are the types (ARPHRD) of interfaces whose packets were encapsulated for this host.
	tunnelTypes = [][]byte{
		native16(unix.ARPHRD_TUNNEL), native16(unix.ARPHRD_TUNNEL6), native16(unix.ARPHRD_SIT), native16(unix.ARPHRD_IPGRE), native16(unix.ARPHRD_IP6GRE),
	}

	setMark = setMeta(expr.MetaKeyMARK, ForwardedMark)
)

// serverChains do not depend on the permit. Only a host that is a real server has them.
var serverChains = []nft.Chain{
	{Chain: nft.BaseChain(inetTable, "server-input", nftables.ChainHookInput, beforeAll), Rules: [][]expr.Any{
		rule(tagged(AdmittedTag), tag(0), setMark),
	}},
	{Chain: nft.BaseChain(inetTable, "server-output", nftables.ChainHookOutput, beforeAll-1), Rules: [][]expr.Any{
		// A program on this host that connects to a VIP of its real server reaches this real server.
		rule(family(ipv4), toLoopback(expr.CmpOpEq), marked(0), destination4, nft.InSet(served4), setMark),
		rule(family(ipv6), toLoopback(expr.CmpOpEq), marked(0), destination6, nft.InSet(served6), setMark),
		// IPVS may know an old connection from the same client port to a different destination. A packet
		// that it sent there could come back.
		rule(marked(ForwardedMark), toLoopback(expr.CmpOpNeq), nft.Drop),
	}},
}

// admit returns a rule that admits matching packets of a family for the real server.
func admit(of byte, match ...[]expr.Any) []expr.Any {
	return rule(family(of), rule(match...), tag(AdmittedTag), nft.Accept)
}

// toLoopback compares the hardware type of the interface that a packet leaves by with that of lo.
func toLoopback(op expr.CmpOp) []expr.Any {
	return rule(meta(expr.MetaKeyOIFTYPE), compare(op, native16(unix.ARPHRD_LOOPBACK)))
}

func (r RealServer) layout() nft.Layout {
	l := nft.Layout{Contents: addressKeys(r.VIPs, served4, served6)}
	l.Contents[directors] = macKeys(r.Directors)
	if len(r.VIPs) > 0 {
		l.Chains = slices.Clone(serverChains)
	}
	return l
}

// add adds the chains, and fills the sets, which must be empty.
func (r RealServer) add(c *nftables.Conn) error {
	l := r.layout()
	for _, ch := range l.Chains {
		ch.Add(c)
	}
	return l.Contents.Add(c, 0)
}

// Admit makes the fence admit the packets that r describes, instead of those of the last call.
func (f *NFT) Admit(r RealServer) error {
	now, err := f.known()
	if err == nil {
		err = f.nft.Commit(func(c *nftables.Conn) error {
			for _, ch := range serverChains {
				ch.Remove(c)
			}
			for _, s := range serverSets {
				c.FlushSet(s)
			}
			return r.add(c)
		})
	}
	if err != nil {
		return fmt.Errorf("admit packets for the real server on this host: %w", err)
	}
	now.server = r
	return nil
}

// Admitted returns the RealServer of the last call of Build, Admit or Accompany. It is empty if there is no fence,
// or if an older release built it.
func (f *NFT) Admitted() (r RealServer, err error) {
	_, err = f.nft.Read(inetTable, func(c *nftables.Conn) error {
		there, err := hasSet(c, directors)
		if !there {
			return err
		}
		if r.VIPs, err = readAddresses(c, served4, served6); err != nil {
			return err
		}
		keys, err := nft.ReadKeys(c, directors)
		for _, key := range keys {
			if len(key) == len(MAC{}) {
				r.Directors = append(r.Directors, MAC(key))
			}
		}
		return err
	})
	return r, err
}

// Accompany leaves in nftables only what a fence of another kind needs there: the rules that mark the
// packets of r, or nothing. It removes an nftables fence, also one from a saved ruleset. It makes a
// transaction only if something differs.
func (f *NFT) Accompany(r RealServer) error {
	if len(r.VIPs) == 0 {
		return f.Remove()
	}
	if f.content == nil || len(f.content.vips) > 0 || !r.Equal(f.content.server) {
		f.nft.Forget()
	}
	f.content = newContent(nil, r)
	err := f.nft.Verify(func() nft.Layout {
		l := r.layout()
		l.Tables, l.Absent = []*nftables.Table{inetTable}, []*nftables.Table{arpTable}
		l.Chains = append(l.Chains, nft.Chain{Chain: mainDoor.lease})
		return l
	})
	if err != nil {
		err = f.nft.Commit(func(c *nftables.Conn) error {
			for _, t := range fenceTables {
				nft.RemoveTable(c, t)
			}
			c.AddTable(inetTable)
			c.AddChain(mainDoor.lease) // empty, unless a saved fence was loaded
			for _, s := range serverSets {
				if err := c.AddSet(s, nil); err != nil {
					return err
				}
			}
			return r.add(c)
		})
	}
	if err != nil {
		return fmt.Errorf("mark the packets for the real server on this host: %w", err)
	}
	return nil
}

// Admit does nothing.
func (None) Admit(RealServer) error { return nil }

// Admitted returns an empty RealServer.
func (None) Admitted() (RealServer, error) { return RealServer{}, nil }
