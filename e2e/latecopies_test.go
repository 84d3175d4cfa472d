package e2e_test

import (
	"bytes"
	"context"
	"errors"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/syncd"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// TestLateCopiesLeaveTheirServer: the standby gets the records of busy UDP flows just after the removal of their server,
// and takes over before a comparison has corrected them.
func TestLateCopiesLeaveTheirServer(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	l := newLab(t, aPair, sourceNAT, slowly)
	former := l.startWith(nameLeaver(natTable))
	heir := l.others(former)[0]
	flows := l.openMovable()
	time.Sleep(mature)

	former.mustHA("destination", "drain", "leaver", "--deadline", "0s")
	l.awaitLeaver(leaverIsOut, heir)
	l.changePort(former.ns, "eth0", netlink.LinkSetDown)
	former.kill(syscall.SIGKILL)
	must(t, netlab.Enter(heir.ns, func() error { return leaverRecords(flows).give(t.Context()) }))

	keepSending := func(length time.Duration) (reached bool) {
		for end := time.Now().Add(length); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
			netlab.Lost(flows, 100*time.Millisecond)
		}
		return slices.ContainsFunc(l.programs.takeSources(), func(s natSource) bool { return s.server == l.natServers[0] })
	}
	l.programs.takeSources()
	if !keepSending(8 * time.Second) {
		t.Fatal("the records have led no flow to the leaver")
	}
	l.mustReachLeaver("after the search", flows, 0)
}

// leaverRecords are flows as the owner has reported them while the leaver had them.
type leaverRecords []session

func (flows leaverRecords) Each(_ context.Context, each func(*conns.Connection) error) (err error) {
	for _, f := range flows {
		leaver := natAddress(map[bool]int{false: 0, true: 1}[f.To.Addr().Is6()], 21)
		err = errors.Join(err, each(&conns.Connection{
			Protocol: uint8(ipvs.UDP), Flags: conns.Inactive, Left: 300,
			Client: f.From, Virtual: f.To, Server: netip.AddrPortFrom(leaver, f.To.Port()),
		}))
	}
	return err
}

// give sends the records to the backup daemon of the calling thread's host.
func (flows leaverRecords) give(ctx context.Context) error {
	client, err := kernel.Dial()
	if err != nil {
		return err
	}
	defer client.Close()

	daemons, err := client.Daemons(ctx)
	backup := slices.IndexFunc(daemons, func(d ipvs.Daemon) bool { return d.State == ipvs.Backup })
	if backup < 0 {
		return errors.Join(err, errors.New("no backup daemon is running"))
	}

	var records bytes.Buffer
	f := conns.Follower{Open: func(d ipvs.Daemon) (conns.Daemon, error) { return syncd.OpenInjector(d) }}
	return errors.Join(conns.Write(ctx, &records, flows), f.Take(ctx, daemons[backup], records.Bytes()))
}
