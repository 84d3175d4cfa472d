package replica

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestLongRollbackMessage(t *testing.T) {
	message := rollbackMessage(7, strings.Repeat("é", fsm.MaxMessage/2))
	if _, err := (fsm.Command{ID: "a", Message: message, Request: fsm.Rollback{To: 7}}).Encode(); err != nil {
		t.Error(err)
	}
}

func TestInitialVIPsRemoveNothingOfABackup(t *testing.T) {
	saved, err := ipvs.Document{VIPs: &ipvs.VIPs{Listed: true, List: []ipvs.VIP{{Prefix: netip.MustParsePrefix("10.0.0.1/32")}}}}.Table()
	if err != nil {
		t.Fatal(err)
	}
	if c := new(changeHistory).of([]*fsm.Revision{{Number: 1, Table: saved}, {Number: 2, By: initialAuthor}})[1]; c.vips != nil {
		t.Errorf("%+v", c.vips)
	}
}
