package track

import (
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

func TestProgramOutsideItsUnit(t *testing.T) {
	listener, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	sockets, err := host.Listening()
	sockets = slices.DeleteFunc(sockets, func(s host.Socket) bool { return s.Local.String() != listener.Addr().String() })
	if err != nil || len(sockets) == 0 {
		t.Fatal(sockets, err)
	}

	var ports host.Ports
	defer ports.Close()
	unit, check := &entry{Object: Object{Unit: "app.service"}, past: &past{}}, &entry{kind: "tcp"}
	tracker := &Tracker{entries: []*entry{unit, check}}
	expect := func(when, doubt string) {
		t.Helper()
		s := tracker.excuseOutsider(unit, sight{problem: "died", idle: restDead}, &ports)
		if (s.problem == "") != (doubt != "") || !strings.Contains(s.doubt.message, doubt) {
			t.Errorf("%s: %+v", when, s)
		}
	}

	expect("without any sign of it", "")
	check.until = time.Now()
	expect("a new agent whose tcp check passes", "passes")

	unit.past.sockets = sockets
	expect("while its port is taken", "another process listens on its port")
	listener.Close()
	expect("without its port", "")
}
