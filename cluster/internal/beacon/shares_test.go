package beacon

import (
	"bytes"
	"encoding/hex"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/pair"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// withShares returns a sample whose sender serves the first of these slots alone, and claims the others.
func withShares(ids ...slot.ID) packet {
	p := sample
	p.Details, p.Shares.Slots = sampleDetails, slot.Of(ids...)
	for i, id := range ids {
		if p.Shares.Of[id] = (pair.Share{State: pair.Claiming, Class: uint8(id), Rank: 7}); i == 0 {
			p.Shares.Of[id].State, p.Alone = pair.Serving, p.Alone.With(id, true)
		}
	}
	return p
}

// Releases must understand each other. Those without groups skip all that follows the details.
func TestSharesAreStable(t *testing.T) {
	c, plain, shared := newCodec("lb", keys(1)), withShares(), withShares(1, 32)
	old, b := c.encode(nil, &plain), c.encode(nil, &shared)
	if !bytes.HasSuffix(old[:len(old)-tagSize], appendDetails(nil, &sampleDetails)) {
		t.Errorf("without groups, something follows the details: %x", old)
	}
	rest, ok := bytes.CutPrefix(b[prefixSize+2:len(b)-tagSize], old[prefixSize+2:len(old)-tagSize])
	if got := hex.EncodeToString(rest); !ok || got != "80000001820107012007" {
		t.Errorf("%x adds %s to %x", b, got, old)
	}
	if got, err := c.decode(b); err != nil || got != shared {
		t.Errorf("decoded as %+v, %v", got, err)
	}
	for n := len(old) - tagSize + 1; n < len(b)-tagSize; n++ {
		if err := new(packet).parse(b[:n]); err == nil {
			t.Errorf("accepted the first %d bytes", n)
		}
	}
}

func TestLargestBeaconFits(t *testing.T) {
	var ids []slot.ID
	for id := slot.ID(1); id < slot.Count; id++ {
		ids = append(ids, id)
	}
	c, p := newCodec("lb", keys(1)), withShares(ids...)
	for i := range p.texts() {
		*p.texts()[i], *detailTexts(&p.Details)[i] = strings.Repeat("x", maxText), strings.Repeat("x", maxDetailText)
	}
	if got, err := c.decode(c.encode(nil, &p)); err != nil || got != p {
		t.Errorf("decoded as %+v, %v", got, err)
	}
}
