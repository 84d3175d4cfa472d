package nft

import (
	"bytes"
	"encoding/binary"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// CommitCorrected is Commit for tables, in the families ip and ip6, that version 0.3.0 of the library encodes wrongly. It
// corrects the messages on their way to the socket.
func (f *Client) CommitCorrected(fill func(*nftables.Conn) error) error {
	return f.Commit(func(*nftables.Conn) error {
		c := &nftables.Conn{TestDial: func(batch []netlink.Message) ([]netlink.Message, error) {
			_ = f.socket.SetDeadline(time.Now().Add(netlinkTimeout)) // a large transaction takes longer than that as a whole
			if len(batch) == 0 {
				return f.socket.Receive()
			}
			for _, m := range batch {
				switch m.Header.Type {
				case unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWTABLE:
					correctOwner(m.Data)
				case unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWRULE:
					correctTuples(m.Data)
					correctChecksums(m.Data)
				case unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWSET:
					correctMarkMap(m.Data)
				}
			}
			_, err := f.socket.SendMessages(batch)
			return nil, err
		}}
		if err := fill(c); err != nil {
			return err
		}
		return c.Flush()
	})
}

// correctMarkMap tells nft the byte order of a map's marks, in place of that of its keys, which a concatenation does not need.
func correctMarkMap(set []byte) {
	const dataByteOrder, hostOrder = 1, 1
	ofMarks, _ := netlink.MarshalAttributes([]netlink.Attribute{
		{Type: unix.NFTA_SET_DATA_TYPE, Data: binary.BigEndian.AppendUint32(nil, nftables.TypeMark.GetNFTMagic())},
	})
	if bytes.Contains(set, ofMarks) { // its user data come last
		copy(set[len(set)-8:], binary.NativeEndian.AppendUint32([]byte{dataByteOrder, 4}, hostOrder))
	}
}

// NoChecksum stands for expr.CsumTypeNone in CommitCorrected. With that type, the library leaves out the checksum's flags.
const NoChecksum expr.PayloadCsumType = 1<<32 - 1

func correctChecksums(rule []byte) {
	sample, _ := netlink.MarshalAttributes([]netlink.Attribute{
		{Type: unix.NFTA_PAYLOAD_CSUM_TYPE, Data: binary.BigEndian.AppendUint32(nil, uint32(NoChecksum))},
	})
	for at := bytes.Index(rule, sample); at >= 0; at = bytes.Index(rule, sample) {
		clear(rule[at+unix.SizeofNlAttr:][:4])
	}
}

// correctTuples corrects the expressions that load an address or port of a conntrack entry. The library gives their
// direction four bytes, of which the kernel reads the wrong one, and has only obsolete keys for addresses, at which
// "nft list" crashes. Each has three attributes of 8 bytes: key, register and direction.
func correctTuples(rule []byte) {
	const key, direction, size = 0, 16, 24
	addressKeys := map[expr.CtKey]uint32{expr.CtKeySRC: unix.NFT_CT_SRC_IP, expr.CtKeyDST: unix.NFT_CT_DST_IP}
	if rule[0] == unix.NFPROTO_IPV6 {
		addressKeys = map[expr.CtKey]uint32{expr.CtKeySRC: unix.NFT_CT_SRC_IP6, expr.CtKeyDST: unix.NFT_CT_DST_IP6}
	}
	sample, _ := expr.Marshal(rule[0], &expr.Ct{Key: expr.CtKeySRC})
	for found := true; found; {
		if _, rule, found = bytes.Cut(rule, sample[:len(sample)-size]); found {
			if other, isAddress := addressKeys[expr.CtKey(binary.BigEndian.Uint32(rule[key+4:]))]; isAddress {
				binary.BigEndian.PutUint32(rule[key+4:], other)
			}
			binary.NativeEndian.PutUint16(rule[direction:], unix.SizeofNlAttr+1)
			rule[direction+4], rule[direction+7] = rule[direction+7], 0
		}
	}
}
