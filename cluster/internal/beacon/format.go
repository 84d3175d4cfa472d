package beacon

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"hash"
	"math"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/pair"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// The format of a beacon. Numbers are big endian.
//
//	0  protocol and its version, 4 bytes
//	4  a hash of the cluster's name, 4 bytes, by which the kernel drops the frames of other clusters
//	8  the length of the beacon, 2 bytes; Ethernet may pad it, and package peer may append a bundle
//	10 the path's kind and slot, the state, the class and the flags, 1 byte each
//	15 number, lease in nanoseconds, echo, and the heard slots of each kind, 8 bytes each
//	63 From, ClusterID, FormerID, to and address, each after its length in 1 byte
//	   the details; see appendDetails
//	   the shares; see appendShares
//	   fields of later releases, which this one skips
//	   the first 16 bytes of an HMAC-SHA256 of all the above
const (
	protocol   = "IHB1"
	prefixSize = 8
	fixedSize  = 63
	tagSize    = 16
	maxBeacon  = 1200
	maxText    = 128
	maxLease   = time.Minute
	maxSlots   = 64
)

// The kinds of paths.
const (
	byPort = iota
	byLink
	byGateway
	kinds
)

// A path is named by its sender. The slot is the position of the interface in the sender's configuration.
type path struct{ kind, slot uint8 }

// A pathSet has one bit for each slot of each kind.
type pathSet [kinds]uint64

func (s *pathSet) add(p path)      { s[p.kind] |= 1 << p.slot }
func (s *pathSet) has(p path) bool { return s[p.kind]&(1<<p.slot) != 0 }

// A packet is a message as it travels on one path.
type packet struct {
	Message
	path    path
	address string  // of the sender's cluster port
	to      string  // the node that echo and heard are about; may be ""
	echo    uint64  // its highest number that the sender knows
	heard   pathSet // its paths that the sender hears

	lacksAddress bool // the sender's host no longer has that address
}

func (p *packet) flags(alone *bool) [6]*bool {
	return [...]*bool{&p.HearsPeer, &p.HearsGateway, &p.WasCutOff, alone, &p.lacksAddress, &p.Returning}
}

func (p *packet) texts() [5]*string {
	return [...]*string{&p.From, &p.ClusterID, &p.FormerID, &p.to, &p.address}
}

var (
	errMalformed = errors.New("not a heartbeat of this cluster")
	errSecret    = errors.New("a heartbeat with another secret")
)

// A codec encodes and decodes the beacons of one cluster, for one goroutine at a time.
type codec struct {
	prefix []byte
	keys   []hash.Hash // the first is for sending
	sum    [sha256.Size]byte
	last   packet // decoded
}

func newCodec(cluster string, keys [][]byte) *codec {
	name := sha256.Sum256([]byte(cluster))
	c := &codec{prefix: append([]byte(protocol), name[:prefixSize-len(protocol)]...)}
	if len(keys) == 0 {
		keys = [][]byte{nil}
	}
	for _, key := range keys {
		derive := hmac.New(sha256.New, key)
		derive.Write([]byte("ipvs-ha beacon " + cluster))
		c.keys = append(c.keys, hmac.New(sha256.New, derive.Sum(nil)))
	}
	return c
}

func (c *codec) tag(key hash.Hash, body []byte) []byte {
	key.Reset()
	key.Write(body)
	return key.Sum(c.sum[:0])[:tagSize]
}

// encode overwrites b.
func (c *codec) encode(b []byte, p *packet) []byte {
	var flags byte
	alone := p.Alone.Has(slot.Default)
	for i, set := range p.flags(&alone) {
		if *set {
			flags |= 1 << i
		}
	}
	b = append(append(b[:0], c.prefix...), 0, 0, p.path.kind, p.path.slot, byte(p.State), p.Class, flags)
	for _, v := range [...]uint64{p.Number, uint64(p.Lease), p.echo, p.heard[byPort], p.heard[byLink], p.heard[byGateway]} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	b = appendDetails(appendTexts(b, p.texts(), maxText), &p.Details)
	b = appendShares(b, &p.Message)
	binary.BigEndian.PutUint16(b[prefixSize:], uint16(len(b)+tagSize))
	return append(b, c.tag(c.keys[0], b)...)
}

// decode reads a beacon. With errSecret, the packet has only the names that the sender claims.
func (c *codec) decode(b []byte) (packet, error) {
	if len(b) < fixedSize || !bytes.HasPrefix(b, c.prefix) {
		return packet{}, errMalformed
	}
	size := int(binary.BigEndian.Uint16(b[prefixSize:]))
	if size < fixedSize+tagSize || size > min(len(b), maxBeacon) {
		return packet{}, errMalformed
	}
	body, tag := b[:size-tagSize], b[size-tagSize:size]
	for _, key := range c.keys {
		if hmac.Equal(c.tag(key, body), tag) {
			err := c.last.parse(body)
			return c.last, err
		}
	}
	var claimed packet
	parseTexts(body[fixedSize:], claimed.texts(), maxText)
	return claimed, errSecret
}

// parse reads an authentic beacon of at least fixedSize bytes, without its tag. It overwrites p, but keeps the
// strings that are the same.
func (p *packet) parse(b []byte) error {
	field := func(i int) uint64 { return binary.BigEndian.Uint64(b[15+8*i:]) }
	p.path, p.echo, p.heard, p.Shares = path{b[10], b[11]}, field(2), pathSet{field(3), field(4), field(5)}, pair.Shares{}
	p.State, p.Class, p.Number, p.Lease = pair.State(b[12]), b[13], field(0), time.Duration(field(1))
	var alone bool
	for i, set := range p.flags(&alone) {
		*set = b[14]&(1<<i) != 0
	}
	p.Alone = slot.Set(0).With(slot.Default, alone)
	rest, ok := parseTexts(b[fixedSize:], p.texts(), maxText)
	p.Details, rest = parseDetails(rest, p.Details)
	if !ok || !parseShares(rest, &p.Message) || p.From == "" || p.path.kind >= kinds || p.path.slot >= maxSlots || p.State > pair.Serving ||
		p.Lease < 0 || p.Lease > maxLease || max(p.Number, p.echo) > math.MaxInt64 {
		return errMalformed
	}
	return nil
}

func appendTexts(b []byte, texts [5]*string, limit int) []byte {
	for _, text := range texts {
		n := min(len(*text), limit)
		b = append(append(b, byte(n)), (*text)[:n]...)
	}
	return b
}

func parseTexts(b []byte, texts [5]*string, limit int) (rest []byte, ok bool) {
	for _, text := range texts {
		if len(b) == 0 || int(b[0]) > limit || int(b[0]) >= len(b) {
			return nil, false
		}
		if read := b[1 : 1+b[0]]; *text != string(read) {
			*text = string(read)
		}
		b = b[1+b[0]:]
	}
	return b, true
}
