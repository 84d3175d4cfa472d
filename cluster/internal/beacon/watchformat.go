package beacon

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/isolation"
)

// The format of a Watch's frame. It begins and ends like a beacon, but has another hash and other keys.
//
//	0  protocol, and a hash of the cluster's name, 4 bytes each
//	8  the length of the frame, 2 bytes
//	10 the sender's id, its interface, and 4 bytes of a hash of each id that it hears, each after its length in 1 byte
//	   fields of later releases, which this one skips
//	   the tag
const (
	watchFixedSize = prefixSize + 2
	idHashSize     = 4
	maxHeard       = 255 / idHashSize
)

// newWatchCodec returns a codec for the frames of a Watch. No cluster's name has a zero byte.
func newWatchCodec(cluster string, keys [][]byte) *codec { return newCodec(cluster+"\x00watch", keys) }

func idHash(id string) []byte {
	sum := sha256.Sum256([]byte(id))
	return sum[:idHashSize]
}

// encodeFrame overwrites b.
func (c *codec) encodeFrame(b []byte, from isolation.Peer, hears []string) []byte {
	b = append(append(b[:0], c.prefix...), 0, 0)
	for _, text := range [...]string{from.Node, from.Link} {
		n := min(len(text), maxText)
		b = append(append(b, byte(n)), text[:n]...)
	}
	hears = hears[:min(len(hears), maxHeard)]
	b = append(b, byte(len(hears)*idHashSize))
	for _, id := range hears {
		b = append(b, idHash(id)...)
	}
	binary.BigEndian.PutUint16(b[prefixSize:], uint16(len(b)+tagSize))
	return append(b, c.tag(c.keys[0], b)...)
}

// decodeFrame returns an authentic frame, as the node with the id self sees it.
func (c *codec) decodeFrame(b []byte, self string) (f isolation.Frame, ok bool) {
	if len(b) < watchFixedSize || !bytes.HasPrefix(b, c.prefix) {
		return f, false
	}
	size := int(binary.BigEndian.Uint16(b[prefixSize:]))
	if size < watchFixedSize+tagSize || size > len(b) {
		return f, false
	}
	body, tag := b[:size-tagSize], b[size-tagSize:size]
	for _, key := range c.keys {
		ok = ok || hmac.Equal(c.tag(key, body), tag)
	}
	var fields [3][]byte
	rest := body[watchFixedSize:]
	for i := range fields {
		if !ok || len(rest) == 0 || int(rest[0]) >= len(rest) {
			return f, false
		}
		end := 1 + int(rest[0])
		fields[i], rest = rest[1:end], rest[end:]
	}
	f.From = isolation.Peer{Node: string(fields[0]), Link: string(fields[1])}
	for own, heard := idHash(self), fields[2]; len(heard) >= idHashSize; heard = heard[idHashSize:] {
		f.HearsMe = f.HearsMe || bytes.HasPrefix(heard, own)
	}
	return f, true
}
