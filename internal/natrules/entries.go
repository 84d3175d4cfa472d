package natrules

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"time"

	"github.com/google/nftables"

	"github.com/ipvs-ha/ipvs-ha/internal/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/nft"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Shares of nf_conntrack_max, in percent. A full table drops the host's own new connections too, such as those of health
// checks and of the cluster. So services with SNAT leave them the rest.
const (
	crowded = 60 // the count is read more often
	full    = 90
)

func reaches(entries, limit, percent int) bool {
	return limit > 0 && int64(entries)*100 >= int64(limit)*int64(percent)
}

// Refuses reports whether services with SNAT refuse new connections when conntrack has so many entries, and that limit.
func Refuses(entries, limit int) bool { return reaches(entries, limit, full) }

// fullFor is how long the kernel refuses new connections without hearing from the agent again.
const fullFor = 2 * time.Second

// refuseNew makes services with SNAT refuse new connections for the time fullFor, or admit them.
func (w *writer) refuseNew(refuse bool) error {
	defer w.nft.Forget() // a transaction that changes nothing has no generation
	return w.nft.Commit(func(c *nftables.Conn) error {
		for f, s := range w.shapes {
			if s[f.full] {
				c.FlushSet(f.full)
			}
			if s[f.full] && refuse {
				if err := nft.AddKeys(c, f.full, [][]byte{{byte(ipvs.TCP)}, {byte(ipvs.UDP)}}, fullFor); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// forgetStale deletes the conntrack entries that the rules have found wrong. The next packet of each flow gets a new one.
func (w *writer) forgetStale() (failed error) {
	for f, s := range w.shapes {
		if !s[f.stale] {
			continue
		}
		keys, err := w.keys(f.stale)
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
