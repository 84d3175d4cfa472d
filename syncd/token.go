package syncd

import (
	"encoding/binary"
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// The layout of a sync message of version 1; package conns describes the records.
const (
	messageHeader = 8
	record4       = 36 // an IPv4 record without options

	atClientPort = 10
	atMark       = 16
	atClient     = 24
	atVirtual    = 28
)

// The client port in the record of a nudge tells how the record has travelled.
const (
	nudgePort    = 1
	streamedPort = 2
)

// TokenNumbers is the number of different tokens of one sender. Each takes an entry in the connection tables.
const TokenNumbers = 16

// A Token identifies the records of a nudge. It is their client address.
type Token struct {
	Sender uint16
	Number uint8 // less than TokenNumbers
}

func (t Token) client() [4]byte {
	return [4]byte{127, byte(t.Sender >> 8), byte(t.Sender), t.Number + 1}
}

// virtualOf returns the virtual address of a record of at least record4 bytes.
func virtualOf(record []byte) netip.Addr {
	if record[0] != 0 && len(record) >= atClient+2*16 {
		return netip.AddrFrom16([16]byte(record[atClient+16:]))
	}
	return netip.AddrFrom4([4]byte(record[atVirtual:]))
}

// tokenOf returns the token of a record, if it is that of a nudge.
func tokenOf(record []byte) (Token, bool) {
	if len(record) != record4 || record[0] != 0 || [4]byte(record[atVirtual:]) != ipvs.NudgeAddress.Addr().As4() {
		return Token{}, false
	}
	return Token{binary.BigEndian.Uint16(record[atClient+1:]), (record[atClient+3] - 1) % TokenNumbers}, true
}

// Message returns a sync message that carries t on a stream. A Listener tells it from one that was multicast.
func (t Token) Message(syncID uint32) []byte {
	const closed = 6 // IP_VS_TCP_S_CLOSE
	m := make([]byte, messageHeader+record4)
	m[1], m[3], m[4], m[5] = byte(syncID), byte(len(m)), 1, 1
	r, client := m[messageHeader:], t.client()
	r[1], r[3], r[9], r[23] = 6, record4, closed, 1 // TCP, the size, the state, a timeout of 1 s
	binary.BigEndian.PutUint32(r[4:], uint32(conns.Route|conns.NoOutput|conns.Inactive))
	binary.BigEndian.PutUint16(r[atClientPort:], streamedPort)
	binary.BigEndian.PutUint16(r[atClientPort+2:], ipvs.NudgeAddress.Port())
	copy(r[atClient:], client[:])
	copy(r[atVirtual:], ipvs.NudgeAddress.Addr().AsSlice())
	return m
}

// WithoutNudges removes the records of nudges from a master daemon's message, in place. It returns what is left, nil
// for no record, and the token of the last nudge. A message of version 0 stays as it is.
func WithoutNudges(message []byte) (rest []byte, last Token, nudged bool) {
	return WithoutEchoes(message, func(netip.Addr) bool { return false })
}

// WithoutEchoes is like WithoutNudges. It also removes the entries that this host has made as a real server, if elsewhere
// reports that another director balances their virtual address. They would replace that director's originals.
func WithoutEchoes(message []byte, elsewhere func(netip.Addr) bool) (rest []byte, last Token, nudged bool) {
	rest = without(message, func(record []byte) bool {
		if t, ok := tokenOf(record); ok {
			last, nudged = t, true
			return true
		}
		return binary.BigEndian.Uint32(record[atMark:]) == ipvs.ForwardedMark && elsewhere(virtualOf(record))
	})
	return rest, last, nudged
}

// WithoutAbandoned removes the records of the templates that are [conns.Abandoned] from a master daemon's message, in
// place. It returns what is left, or nil for no record.
func WithoutAbandoned(message []byte, t ipvs.Table) []byte {
	return without(message, func(record []byte) bool { return conns.AbandonedRecord(t, record) })
}

// without removes the unwanted records from a message of version 1, in place. It returns nil if none is left.
func without(message []byte, unwanted func(record []byte) bool) []byte {
	if len(message) < messageHeader || message[0] != 0 || message[5] != 1 {
		return message
	}
	end, count := messageHeader, byte(0)
	for at := messageHeader; at+4 <= len(message); {
		size := int(binary.BigEndian.Uint16(message[at+2:]) & 0xfff)
		if size < record4 || at+size > len(message) {
			break
		}
		record := message[at : at+size]
		at += (size + 3) &^ 3
		if unwanted(record) {
			continue
		}
		for ; end%4 != 0; end++ {
			message[end] = 0
		}
		end += copy(message[end:], record)
		count++
	}
	if count == 0 {
		return nil
	}
	message[4] = count
	binary.BigEndian.PutUint16(message[2:], uint16(end))
	return message[:end]
}
