package peer

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"strconv"
)

// A datagram has a header, which is authenticated, and a message, which is also encrypted. Numbers
// are big endian.
//
//	0  protocol and its version, 4 bytes
//	4  kind, 1 byte
//	5  the cluster's id, 8 bytes
//	13 the sender's id, 8 bytes
//	21 the receiver's id, 8 bytes
//	29 the receiver's newest challenge to the sender; 0: unknown, 8 bytes
//	37 the sender's challenge to the receiver, 8 bytes
//	45 the sender's run, 8 bytes
//	53 the number of the datagram in that run, 4 bytes
//	57 the message, encrypted with AES-256-GCM, and its 16-byte tag
//
// Run and number form the nonce. No two datagrams share a nonce: a run is a random number, and a node
// begins a new run before it runs out of numbers.
const (
	datagramProtocol = "IHD1"
	runOffset        = 45
	headerSize       = 57
	tagSize          = 16
	datagramKeySize  = 32

	// maxPacket is the size of the largest datagram. It crosses any IPv6 link without fragmentation.
	maxPacket = 1200
)

// MaxDatagram is the length of the longest message in a datagram, in bytes.
const MaxDatagram = maxPacket - headerSize - tagSize

// The kinds of datagrams.
const (
	kindMessage byte = iota + 1
	kindHello        // requests a reply; see readsBundles
	kindAnswer       // tells the receiver the sender's run
)

// A datagramHeader is the header of a datagram without its protocol.
type datagramHeader struct {
	kind              byte
	cluster, from, to uint64
	proof, challenge  uint64 // see session
	run               uint64
	number            uint32
}

func appendHeader(b []byte, h datagramHeader) []byte {
	b = append(append(b, datagramProtocol...), h.kind)
	for _, v := range [...]uint64{h.cluster, h.from, h.to, h.proof, h.challenge, h.run} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return binary.BigEndian.AppendUint32(b, h.number)
}

// parseHeader returns false if the packet is not a datagram of this protocol.
func parseHeader(packet []byte) (datagramHeader, bool) {
	if len(packet) < headerSize+tagSize || len(packet) > maxPacket || string(packet[:4]) != datagramProtocol {
		return datagramHeader{}, false
	}
	field := func(at int) uint64 { return binary.BigEndian.Uint64(packet[at:]) }
	return datagramHeader{
		kind: packet[4], cluster: field(5), from: field(13), to: field(21), proof: field(29), challenge: field(37),
		run: field(runOffset), number: binary.BigEndian.Uint32(packet[runOffset+8:]),
	}, true
}

func newAEAD(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// seal appends message, encrypted, to the header.
func seal(key cipher.AEAD, header, message []byte) []byte {
	return key.Seal(header, header[runOffset:headerSize], message, header)
}

// unseal appends the message of a packet to b.
func unseal(key cipher.AEAD, b, packet []byte) ([]byte, error) {
	return key.Open(b, packet[runOffset:headerSize], packet[headerSize:], packet[:headerSize])
}

// parseID returns the number that an id of 16 hexadecimal digits stands for.
func parseID(id string) (uint64, bool) {
	if len(id) != 16 {
		return 0, false
	}
	n, err := strconv.ParseUint(id, 16, 64)
	return n, err == nil && n != 0
}
