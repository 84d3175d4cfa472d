package why

import (
	"net"
	"slices"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestProgramThatAcceptsNothing(t *testing.T) {
	program, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	at := program.Addr().(*net.TCPAddr).AddrPort()
	judge := func() (f findings) {
		l := readListeners(ipvs.TCP)
		diagnosis{key: ipvs.ServiceKey{Addr: at.Addr(), Port: at.Port()}, listeners: &l}.judgeListener(&f)
		return f
	}
	if f := judge(); len(f.Unexamined)+len(f.Causes) > 0 {
		t.Errorf("without a client: %+v", f)
	}
	client, err := net.Dial("tcp4", at.String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	f := judge()
	for end := time.Now().Add(10 * time.Second); len(f.Unexamined) == 0 && time.Now().Before(end); { // the last ACK may be on its way
		f = judge()
	}
	if len(f.Unexamined) != 1 || !slices.Contains(f.Facts, "connections that the program has not accepted yet: 1") {
		t.Errorf("with a waiting client: %+v", f)
	}
}
