package fence

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// ForwardedMark is the mark of packets that the fence admits for a RealServer.
const ForwardedMark = ipvs.ForwardedMark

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

// tunnelTypes are the types (ARPHRD) of interfaces whose packets were encapsulated for this host.
var tunnelTypes = func() (elements []nftables.SetElement) {
	for _, n := range []uint16{unix.ARPHRD_TUNNEL, unix.ARPHRD_TUNNEL6, unix.ARPHRD_SIT, unix.ARPHRD_IPGRE, unix.ARPHRD_IP6GRE} {
		elements = append(elements, nftables.SetElement{Key: native16(n)})
	}
	return elements
}()

// addElements fills the sets, which must be empty.
func (r RealServer) addElements(c *nftables.Conn) error {
	elements := map[*nftables.Set][]nftables.SetElement{}
	for _, a := range r.VIPs {
		set := served6
		if a.Is4() {
			set = served4
		}
		elements[set] = append(elements[set], nftables.SetElement{Key: a.AsSlice()})
	}
	for _, m := range r.Directors {
		elements[directors] = append(elements[directors], nftables.SetElement{Key: m[:]})
	}
	for s, all := range elements {
		for chunk := range slices.Chunk(all, maxElements) {
			if err := c.SetAddElements(s, chunk); err != nil {
				return err
			}
		}
	}
	return nil
}

// Admit makes the fence admit the packets that r describes, instead of those of the last call.
func (f *NFT) Admit(r RealServer) error {
	err := f.commit(func(c *nftables.Conn) error {
		for _, s := range []*nftables.Set{served4, served6, directors} {
			c.FlushSet(s)
		}
		return r.addElements(c)
	})
	if err != nil {
		return fmt.Errorf("admit packets for the real server on this host: %w", err)
	}
	return nil
}

// Admitted returns the RealServer of the last call of Build or Admit. It is empty if there is no fence,
// or if an older release built it.
func (f *NFT) Admitted() (r RealServer, err error) {
	defer f.closeAfter(&err)
	conn, err := f.open()
	if err != nil {
		return r, err
	}
	if _, err := conn.ListTableOfFamily(inetTable.Name, inetTable.Family); errors.Is(err, unix.ENOENT) {
		return r, nil
	} else if err != nil {
		return r, fmt.Errorf("read table %s: %w", inetTable.Name, err)
	}
	there, err := conn.GetSets(inetTable)
	if err != nil {
		return r, fmt.Errorf("read the sets of table %s: %w", inetTable.Name, err)
	}
	if !slices.ContainsFunc(there, func(s *nftables.Set) bool { return s.Name == directors.Name }) {
		return r, nil
	}
	for _, s := range []*nftables.Set{served4, served6, directors} {
		elements, err := conn.GetSetElements(s)
		if err != nil {
			return r, fmt.Errorf("read set %s: %w", s.Name, err)
		}
		for _, e := range elements {
			if s == directors && len(e.Key) == len(MAC{}) {
				r.Directors = append(r.Directors, MAC(e.Key))
			} else if a, ok := netip.AddrFromSlice(e.Key); ok {
				r.VIPs = append(r.VIPs, a)
			}
		}
	}
	slices.SortFunc(r.VIPs, netip.Addr.Compare)
	slices.SortFunc(r.Directors, MAC.Compare)
	return r, nil
}

// Admit does nothing.
func (None) Admit(RealServer) error { return nil }

// Admitted returns an empty RealServer.
func (None) Admitted() (RealServer, error) { return RealServer{}, nil }
