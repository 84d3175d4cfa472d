package nft

import (
	"encoding/binary"
	"errors"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
)

// A generationSocket reads the generation of the ruleset. An owner does that with each renewal of its lease.
type generationSocket struct {
	fd       int
	answered bool // nftables is loaded, so a request waits for nothing
	buffer   [256]byte
}

const headers = unix.SizeofNlMsghdr + 4 // and struct nfgenmsg

var getGeneration = func() []byte {
	b := make([]byte, headers)
	binary.NativeEndian.PutUint32(b, headers)
	binary.NativeEndian.PutUint16(b[4:], unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_GETGEN)
	binary.NativeEndian.PutUint16(b[6:], unix.NLM_F_REQUEST)
	return b
}()

// Generation returns the generation of the ruleset. Each transaction that changes the ruleset
// increments it.
func (f *Client) Generation() (uint32, error) {
	if f.genSocket == nil {
		fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER)
		if err != nil {
			return 0, err
		}
		f.genSocket = &generationSocket{fd: fd}
	}
	generation, err := f.genSocket.ask()
	f.genSocket.answered = err == nil
	return generation, err
}

// ask does not wait for the reply, because the kernel queues it before the request returns.
func (s *generationSocket) ask() (generation uint32, err error) {
	if s.answered {
		err = quiet.Send(s.fd, getGeneration, &unix.SockaddrNetlink{})
	} else {
		err = unix.Sendto(s.fd, getGeneration, 0, &unix.SockaddrNetlink{})
	}
	if err != nil {
		return 0, err
	}
	n, err := quiet.Receive(s.fd, s.buffer[:])
	switch {
	case err != nil:
		return 0, err
	case n < headers:
		return 0, errors.New("empty reply")
	case binary.NativeEndian.Uint16(s.buffer[4:]) == unix.NLMSG_ERROR:
		return 0, unix.Errno(-int32(binary.NativeEndian.Uint32(s.buffer[unix.SizeofNlMsghdr:])))
	}
	attributes, err := netlink.NewAttributeDecoder(s.buffer[headers:n])
	if err != nil {
		return 0, err
	}
	attributes.ByteOrder = binary.BigEndian
	for attributes.Next() {
		if attributes.Type() == unix.NFTA_GEN_ID {
			return attributes.Uint32(), nil
		}
	}
	return 0, errors.Join(errors.New("a reply without the generation"), attributes.Err())
}
