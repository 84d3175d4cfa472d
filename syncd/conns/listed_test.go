package conns

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestListedRestoresTheLine(t *testing.T) {
	const header = "Pro FromIP   FPrt ToIP     TPrt DestIP   DPrt State       Expires PEName PEData\n"
	const v6 = "2001:0db8:0000:0000:0000:0000:0000:0"
	for _, text := range []string{
		"TCP 0A090033 9C40 0A090064 0050 0A090015 0050 ESTABLISHED     899",
		"TCP 0A090033 9C41 0A090064 0050 0A090015 1F90 SYN_RECV         58",
		"UDP 0A090033 9C40 0A090064 0035 0A090015 0035 UDP             290",
		"SCTP 0A090033 9C40 0A090064 0050 0A090015 0050 C-ECHOED         60",
		"TCP 0A090000 0000 0A090064 0050 0A090015 0050 ASSURED          45",
		"IP  0A090033 0000 00000007 0000 0A090015 0000 NONE             45",
		"UDP 0A090033 0000 0A090064 13C4 0A090015 13C4 NONE             45 sip call-1",
		"TCP " + v6 + "051 9C40 " + v6 + "100 0050 " + v6 + "021 0050 FIN_WAIT        119",
	} {
		want, err := ipvs.ParseConnection(text)
		if err != nil {
			t.Fatal(err)
		}

		var got ipvs.Connection
		err = newLister(ipvs.Table{}).each([]byte(header+text+"\n"), func(c *Connection) error {
			got = c.Listed()
			return nil
		})
		if err != nil || got != want {
			t.Errorf("%s: %+v, %v; want %+v", text, got, err, want)
		}
	}
}
