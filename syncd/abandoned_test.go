package syncd

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

func TestWithoutAbandoned(t *testing.T) {
	record := func(flags conns.Flag, serverPort uint16) []byte {
		r := make([]byte, record4)
		r[1], r[3] = 6, record4
		binary.BigEndian.PutUint32(r[4:], uint32(flags))
		binary.BigEndian.PutUint16(r[atClientPort+4:], serverPort)
		return r
	}
	connection, template, abandoned := record(0, 65535), record(conns.Template, 80), record(conns.Template, 65535)

	if got, want := WithoutAbandoned(message(connection, abandoned, template), ipvs.Table{}), message(connection, template); !bytes.Equal(got, want) {
		t.Errorf("got  %x\nwant %x", got, want)
	}
	if got := WithoutAbandoned(message(abandoned), ipvs.Table{}); got != nil {
		t.Errorf("got %x, want no message", got)
	}
}
