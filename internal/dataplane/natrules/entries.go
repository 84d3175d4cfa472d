package natrules

import (
	"encoding/binary"
	"errors"
	"net/netip"

	"github.com/google/nftables"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// forgetStale deletes the conntrack entries that the rules have found wrong. The next packet of each flow gets a new one.
func (w *writer) forgetStale() (failed error) {
	for f, s := range w.shapes {
		if !s[f.stale] {
			continue
		}
		keys, err := w.keys(f.stale)

		// The rules of a saved ruleset find good entries wrong, if their server was added since.
		if len(keys) > 0 && w.verify() != nil {
			return failed
		}

		for _, key := range keys {
			err = errors.Join(err, conntrack.Forget(key[0], f.addrPort(key[4:]), f.addrPort(key[8+f.addressLen:])))
		}
		if len(keys) > 0 {
			err = errors.Join(err, w.nft.Commit(func(c *nftables.Conn) error { c.FlushSet(f.stale); return nil }))
			w.nft.Forget() // as in refuseNew
		}
		failed = errors.Join(failed, err)
	}
	return failed
}

func (f *family) addrPort(key []byte) netip.AddrPort {
	a, _ := netip.AddrFromSlice(key[:f.addressLen])
	return netip.AddrPortFrom(a, binary.BigEndian.Uint16(key[f.addressLen:]))
}

// keys reads a set, which has none if its table is missing.
func (w *writer) keys(s *nftables.Set) (keys [][]byte, err error) {
	_, err = w.nft.Read(s.Table, func(c *nftables.Conn) (err error) {
		keys, err = nft.ReadKeys(c, s)
		return err
	})
	return keys, err
}

// Services are those that have SNAT in a kernel's rules.
type Services map[place]bool

// ReadServices returns the Services of this host. It has none if its rules cannot be read.
func ReadServices() Services {
	var w writer
	defer w.nft.Close()
	found := Services{}
	for _, f := range families {
		for _, s := range []*nftables.Set{f.snat.single, f.snat.blocks} {
			keys, _ := w.keys(s) // it exists only with elements
			for _, key := range keys {
				found[place{s, string(key)}] = true
			}
		}
	}
	return found
}

// Cover reports whether a packet is for one of the services.
func (s Services) Cover(proto uint8, to netip.AddrPort) bool {
	sets, rest := familyOf(ipvs.FamilyOf(to.Addr())).snat, protocol(ipvs.Protocol(proto))+address(to.Addr())
	return s[place{sets.single, port(to.Port()) + rest}] || s[place{sets.blocks, port(to.Port()&^(blockSize-1)) + rest}]
}
