package beacon

import (
	"encoding/binary"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/pair"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// The format of pair.Shares. They follow the details, and only if there is a share or a field of a later release.
// Older releases skip them.
//
//	0 one bit for each of the slots 1 to 32, the lowest first, 4 bytes
//	4 for each of these slots: the state, plus shareAlone, the class and the rank, 1 byte each
const (
	sharesSize = 4
	shareAlone = 0x80
)

func appendShares(b []byte, m *Message) []byte {
	if m.Shares.Slots == 0 || !m.Details.Known() {
		return b
	}
	b = binary.BigEndian.AppendUint32(b, uint32(m.Shares.Slots>>1))
	for id := range m.Shares.Slots.All() {
		state := byte(m.Shares.Of[id].State)
		if m.Alone.Has(id) {
			state |= shareAlone
		}
		b = append(b, state, m.Shares.Of[id].Class, m.Shares.Of[id].Rank)
	}
	return b
}

// parseShares reports whether b is empty, or begins with complete shares. To skip broken ones would hide an owner.
func parseShares(b []byte, m *Message) bool {
	if len(b) < sharesSize {
		return len(b) == 0
	}
	m.Shares.Slots, b = slot.Set(binary.BigEndian.Uint32(b))<<1, b[sharesSize:]
	for id := range m.Shares.Slots.All() {
		if len(b) < 3 || pair.State(b[0]&^shareAlone) > pair.Serving {
			return false
		}
		m.Shares.Of[id] = pair.Share{State: pair.State(b[0] &^ shareAlone), Class: b[1], Rank: b[2]}
		m.Alone, b = m.Alone.With(id, b[0]&shareAlone != 0), b[3:]
	}
	return true
}
