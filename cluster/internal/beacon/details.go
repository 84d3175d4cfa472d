package beacon

import (
	"encoding/binary"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/pair"
)

// The format of pair.Details, which older releases neither send nor read.
//
//	0  the run's id, start and moves, the echo, the clock and the index, 8 bytes each
//	48 the run's hops, and the flags, 1 byte each
//	50 Name, Peer, Partner, FormerBy and VIPs, each after its length in 1 byte
const (
	detailsSize   = 50
	maxDetailText = 64

	flagWhole   = 1
	flagNewHost = 2
)

func detailTexts(d *pair.Details) [5]*string {
	return [...]*string{&d.Name, &d.Peer, &d.Partner, &d.FormerBy, (*string)(&d.VIPs)}
}

func appendDetails(b []byte, d *pair.Details) []byte {
	if !d.Known() {
		return b
	}
	for _, v := range [...]uint64{d.Run.ID, uint64(d.Run.Began), d.Run.Moves, d.Echo, uint64(d.Clock), d.Index} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	var flags byte
	if d.Whole {
		flags |= flagWhole
	}
	if d.Run.NewHost {
		flags |= flagNewHost
	}
	return appendTexts(append(b, d.Run.Hops, flags), detailTexts(d), maxDetailText)
}

// parseDetails returns the zero values unless b begins with complete details. It reuses the strings of d.
func parseDetails(b []byte, d pair.Details) (_ pair.Details, rest []byte) {
	if len(b) < detailsSize {
		return pair.Details{}, nil
	}
	field := func(i int) uint64 { return binary.BigEndian.Uint64(b[8*i:]) }
	d.Run.ID, d.Run.Began, d.Run.Moves, d.Echo, d.Clock, d.Index = field(0), int64(field(1)), field(2), field(3), int64(field(4)), field(5)
	d.Run.Hops, d.Whole, d.Run.NewHost = b[48], b[49]&flagWhole != 0, b[49]&flagNewHost != 0
	rest, ok := parseTexts(b[detailsSize:], detailTexts(&d), maxDetailText)
	if !ok || !d.Known() {
		return pair.Details{}, nil
	}
	return d, rest
}
