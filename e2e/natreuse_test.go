package e2e_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestNATReusedPorts: clients use their ports again, and get other servers. A standby's IPVS then replaces its copies,
// and deletes the new translations with them. The connections survive a host loss before the next comparison.
func TestNATReusedPorts(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	s := newLab(t, threeNodes, sourceNAT, slowly, delayed(2*time.Millisecond))
	s.ports = s.ports[:1]
	active := s.startWith(natPortTable)
	open := func() (flows []session) {
		for i := range 15 { // an odd number, so that rr changes each server
			flows = append(flows, s.mustOpen(&netlab.Conn{
				From: netip.AddrPortFrom(natAddress(0, 61), uint16(10_000+i)), To: s.targets()[0], ServerFirst: i%2 == 0,
			}))
		}
		return flows
	}
	first := open()
	time.Sleep(safeAge)
	closeFlows(first) // with resets
	second := open()
	for i, f := range second {
		if f.Far().Server == first[i].Far().Server {
			t.Fatalf("%s has the same server again", f)
		}
	}
	s.cutPower(active, second)
}

// TestNATReusedPortsAfterMove: clients use their ports again through the next owner, which has only copies of their closed
// connections. None has to repeat its SYN.
func TestNATReusedPortsAfterMove(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	s := newLab(t, aPair, sourceNAT, slowly)
	s.ports = s.ports[:1]
	heir := s.others(s.startWith(natPortTable))[0]
	open := func() (flows []session) {
		for i := range 8 {
			flows = append(flows, s.mustOpen(&netlab.Conn{From: netip.AddrPortFrom(natAddress(i%2, 61), uint16(10_000+i)), To: s.targets()[i%2]}))
		}
		return flows
	}
	first := open()
	time.Sleep(safeAge)
	closeFlows(first) // with resets
	heir.mustHA("transfer", heir.name)
	s.awaitOwners(api.DefaultGroup)
	before := s.repeatedHandshakes(s.client)
	s.mustWork("the same ports", open())
	if repeated := s.repeatedHandshakes(s.client) - before; repeated > 0 {
		s.fail("%d of %d connections have repeated their SYN", repeated, len(first))
	}
}

// TestNATBusyMoves moves connections there and back while their data is under way. Their translations must then last
// as long as IPVS keeps them, also if conntrack has lost track of their ACKs. Its default for that case is 300 s.
func TestNATBusyMoves(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	const flows, ofIPVS, age = 4, 900, 10 // the last two in seconds
	s := newLab(t, aPair, sourceNAT, slowly)
	s.ports = s.ports[:1]
	owner := s.startWith(natPortTable)
	s.net().Impair(s.client, "eth0", netlab.Impairment{Delay: 30 * time.Millisecond})
	conns := map[netip.AddrPort]net.Conn{}
	for i := range flows {
		conn, err := netlab.Dial(s.client, net.Dialer{Timeout: deadAfter, KeepAlive: -1}, s.targets()[i%2].String())
		must(t, err)
		defer conn.Close()
		conns[netip.MustParseAddrPort(conn.LocalAddr().String())] = conn
	}
	echo := func(conn net.Conn, size int) error {
		data, late := make([]byte, size), conn.SetDeadline(time.Now().Add(time.Minute))
		_, unsent := conn.Write(data)
		_, err := io.ReadFull(conn, data)
		return errors.Join(late, unsent, err)
	}
	await := func(n *node, what string, good func(conntrack.Translation) bool) {
		table := netlab.Open(s.net(), n.ns, func() (*conntrack.Table, error) { return conntrack.Open(0) })
		check := func() error {
			found := 0
			err := table.Each(func(one conntrack.Translation) error {
				if conns[one.Client] == nil {
					return nil
				} else if found++; !good(one) {
					return fmt.Errorf("%+v", one)
				}
				return nil
			})
			if err == nil && found < flows {
				err = fmt.Errorf("%d of %d entries", found, flows)
			}
			return err
		}
		s.await(what+" on "+n.name, func() error { return netlab.Enter(n.ns, check) })
	}
	for range 2 {
		owner = s.others(owner)[0]
		await(owner, "copies without sequence numbers", func(one conntrack.Translation) bool { return !one.Used })
		var busy errgroup.Group
		var moved atomic.Bool
		for _, conn := range conns {
			busy.Go(func() (err error) {
				for err == nil && !moved.Load() {
					err = echo(conn, 20_000)
				}
				return errors.Join(err, echo(conn, 200_000)) // more than a window
			})
		}
		owner.mustHA("transfer", owner.name)
		s.awaitOwners(api.DefaultGroup)
		moved.Store(true)
		must(t, busy.Wait())
		await(owner, "whole timeouts", func(one conntrack.Translation) bool { return one.Used && one.Timeout >= ofIPVS-age })
	}
}
