package livesync

import (
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestPathWithoutTheNudgeService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "lo", ipvs.Sync{})
		l.faults = []fault.Fault{{Code: fault.NoPromptSync, Message: "no scheduler", Remedy: "load it"}}
		l.start()
		time.Sleep(5 * time.Second)
		if p := l.path("d2"); p.Broken || p.Problem != "no scheduler" || p.Remedy != "load it" || !l.Works("d2") || l.CanFlush("d2") {
			t.Errorf("%+v; works: %t; can flush: %t", p, l.Works("d2"), l.CanFlush("d2"))
		}
	})
}

func TestRemedyFitsTheRefusal(t *testing.T) {
	now := time.Now()
	p := path{linked: true, beaten: now}
	for _, c := range []struct {
		op    string
		errno syscall.Errno
		want  string
	}{
		{"dial", syscall.EPERM, "CAP_NET_RAW"},
		{"write", syscall.EPERM, "firewall"},
		{"listen", syscall.EAFNOSUPPORT, "af_packet"},
		{"write", syscall.ENETUNREACH, "are up"},
	} {
		err := fmt.Errorf("socket: %w", &net.OpError{Op: c.op, Err: os.NewSyscallError("call", c.errno)})
		for _, o := range []origin{{nudged: true, nudging: err}, {transport: ipvs.SyncCluster, capturing: err}} {
			if s := p.status(o, now); !strings.Contains(s.Remedy, c.want) {
				t.Errorf("%v: %+v", err, s)
			}
		}
	}
}
