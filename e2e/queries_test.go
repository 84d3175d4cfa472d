package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// queryServices continue a list of services. Port 53 is translated to its own address, and the list to a pool.
const queryServices = `
  - {service: "udp://10.9.0.100:53", scheduler: rr, snat: auto, ` + natServers + `}
  - {service: "udp://[2001:db8::100]:53", scheduler: rr, snat: auto, ` + natServers6 + `}
  - {service: "udp://10.9.0.100:54,56", scheduler: rr, snat: [10.9.0.100, 10.9.0.101], ` + natServers + `}
  - {service: "udp://[2001:db8::100]:54,56", scheduler: rr, snat: ["2001:db8::100", "2001:db8::101"], ` + natServers6 + `}
`

// masqQueryTable has the same ports without source NAT. The servers' gateway is .99.
const masqQueryTable = `
vips: [10.9.0.99, 10.9.0.100, "2001:db8::99", "2001:db8::100"]
services:
  - {service: "udp://10.9.0.100:53", scheduler: rr, ` + natServers + `}
  - {service: "udp://[2001:db8::100]:53", scheduler: rr, ` + natServers6 + `}
  - {service: "udp://10.9.0.100:54,56", scheduler: rr, ` + natServers + `}
  - {service: "udp://[2001:db8::100]:54,56", scheduler: rr, ` + natServers6 + `}
`

const (
	queryEvery  = time.Second / 300
	answerDelay = 10 * time.Millisecond
)

// TestPlannedMovesAnswerEveryQuery makes transfers, drains and stops, while clients open 300 UDP flows a second.
func TestPlannedMovesAnswerEveryQuery(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	const snat = "services:" + queryServices
	for _, c := range []struct {
		name, table, group string
		moves              int
		options            allOf
	}{
		{"bpf", snat, api.DefaultGroup, 20, allOf{aPair, withFence("bpf"), withoutSyncKey}},
		{"nft", snat, api.DefaultGroup, 10, allOf{threeNodes, withFence("nft")}},
		{"group", snat, "a", 10, allOf{aPair, ownedGroups, withoutSyncKey}},
		{"masq", masqQueryTable, api.DefaultGroup, 5, allOf{aPair, withoutSyncKey}},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLab(t, sourceNAT, slowly, c.options)
			l.ports = nil
			l.startWith(c.table)
			if c.table == masqQueryTable {
				l.routeAnswersThroughGateway()
			}
			q := l.newQueries()

			for i := range c.moves {
				l.awaitWhole()
				owner := l.awaitOwners(l.groups...)[c.group]
				switch heir := l.others(owner)[0]; i % 10 {
				case 4:
					q.during("the drain of "+owner.name, func() { heir.mustHA("drain", owner.name) })
					heir.mustHA("undrain", owner.name)
				case 9:
					q.during("the stop of "+owner.name, func() { owner.kill(syscall.SIGTERM) })
					owner.start()
				default:
					q.duringTransfer(c.group, heir)
				}
			}
		})
	}
}

// routeAnswersThroughGateway makes the servers reach the client of the queries through the gateway of masqQueryTable.
func (l *lab) routeAnswersThroughGateway() {
	for _, ns := range l.natServers {
		l.net().Sysctl(ns, "net.ipv4.conf.all.accept_redirects=0", "net.ipv4.conf.eth0.accept_redirects=0", "net.ipv6.conf.eth0.accept_redirects=0")
		for family := range 2 {
			l.runIn(ns, "ip", "route", "add", natAddress(family, 61).String(), "via", natAddress(family, 99).String())
		}
	}
}

// queries are short UDP flows to queryServices, whose clients repeat nothing.
type queries struct {
	lab   *lab
	flows int // so far
}

// newQueries starts the servers, and returns when each has answered.
func (l *lab) newQueries() *queries {
	l.t.Helper()
	netlab.HurryPackets(l.t)
	for _, ns := range l.natServers {
		for _, port := range []int{53, 54} {
			conn := netlab.Open(l.net(), ns, func() (*net.UDPConn, error) { return net.ListenUDP("udp", &net.UDPAddr{Port: port}) })
			go answerLate(conn, ns)
		}
	}

	q := &queries{lab: l}
	l.await("answers to queries", func() error {
		stop := q.start()
		time.Sleep(16 * queryEvery)
		_, err := stop()
		return err
	})
	return q
}

// answerLate answers each query after answerDelay, and adds what the server knows about its flow.
func answerLate(conn *net.UDPConn, server string) {
	for buffer := make([]byte, 4096); ; {
		n, from, err := conn.ReadFromUDPAddrPort(buffer)
		if err != nil {
			return
		}
		answer := fmt.Appendf(nil, "%s|%s sees %s", buffer[:n], server, from)
		time.AfterFunc(answerDelay, func() { _, _ = conn.WriteToUDPAddrPort(answer, from) }) // the client notices a failure
	}
}

func (q *queries) duringTransfer(group string, heir *node) {
	q.lab.t.Helper()
	q.during("the transfer to "+heir.name, func() {
		must(q.lab.t, heir.client().TransferGroup(q.lab.lasting(30*time.Second), group, heir.name))
	})
}

// during opens flows from before a move until after it. The test fails unless all of them work.
func (q *queries) during(what string, move func()) {
	q.lab.t.Helper()
	netlab.Hurry(q.lab.t, -20) // the agents would else keep the clients from sending just when it matters
	defer netlab.Hurry(q.lab.t, 0)

	stop := q.start()
	time.Sleep(100 * time.Millisecond)
	began := time.Now()
	move()
	took := time.Since(began)
	time.Sleep(200 * time.Millisecond)

	flows, err := stop()
	if q.lab.t.Logf("%s took %v, amid %d flows", what, took.Round(time.Millisecond), flows); err != nil {
		q.lab.t.Errorf("%s:\n%v", what, err)
		q.lab.logs()
	}
}

// start opens a flow at each queryEvery, and catches up if it is late.
func (q *queries) start() (stop func() (flows int, err error)) {
	var (
		opening sync.WaitGroup
		flows   []*query
		failed  error
	)
	ctx, cancel := context.WithCancel(q.lab.t.Context())
	opening.Go(func() {
		failed = netlab.Enter(q.lab.client, func() error {
			for due := time.Now(); ctx.Err() == nil; due = due.Add(queryEvery) {
				time.Sleep(time.Until(due))
				q.flows++
				f, err := openQuery(q.flows)
				if err != nil {
					return err
				}
				if flows = append(flows, f); len(flows) > 1 {
					flows[len(flows)-2].send()
				}
				f.send()
			}
			return nil
		})
	})

	return func() (int, error) {
		cancel()
		opening.Wait()
		errs, deadline := []error{failed}, time.Now().Add(deadAfter)
		for _, f := range flows {
			errs = append(errs, f.finish(deadline))
		}
		return len(flows), errors.Join(errs...)
	}
}

// A query is a flow whose second datagram follows the first before that has its answer.
type query struct {
	conn    *net.UDPConn
	padding string
	sent    []string
	err     error
}

// openQuery returns the nth flow. The flows differ in their family and service, and a third of them need fragments.
func openQuery(n int) (*query, error) {
	from := netip.AddrPortFrom(natAddress(n%2, 61), uint16(1024+n))
	to := netip.AddrPortFrom(natAddress(n%2, 100), uint16(53+n/2%2))
	conn, err := net.DialUDP("udp", net.UDPAddrFromAddrPort(from), net.UDPAddrFromAddrPort(to))
	f := &query{conn: conn}
	if n%3 == 0 {
		f.padding = strings.Repeat(" ", 2000)
	}
	return f, err
}

func (f *query) send() {
	text := fmt.Sprintf("datagram %d from %s to %s", len(f.sent)+1, f.conn.LocalAddr(), f.conn.RemoteAddr())
	_, err := f.conn.Write([]byte(text + f.padding))
	f.sent, f.err = append(f.sent, text), errors.Join(f.err, err)
}

// finish closes the flow. It returns nil if each datagram has had one answer, and all came from one server that saw one source.
func (f *query) finish(deadline time.Time) error {
	defer f.conn.Close()
	answers, ends := map[string]int{}, map[string]bool{}
	for count, buffer := 0, make([]byte, 4096); ; count++ {
		if count == len(f.sent) || time.Now().After(deadline) {
			deadline = time.Time{} // only what has arrived
		}
		n, err := f.read(buffer, deadline)
		if err != nil {
			break
		}
		text, end, _ := strings.Cut(string(buffer[:n]), "|")
		answers[strings.TrimSpace(text)]++
		ends[end] = true
	}

	errs := []error{f.err}
	for _, text := range f.sent {
		if answers[text] != 1 {
			errs = append(errs, fmt.Errorf("%s, with %d more bytes, has %d answers", text, len(f.padding), answers[text]))
		}
		delete(answers, text)
	}
	if len(answers) > 0 || len(ends) > 1 {
		errs = append(errs, fmt.Errorf("%s has the foreign answers %v, and the ends %v", f.conn.LocalAddr(), answers, ends))
	}
	return errors.Join(errs...)
}

// read returns the next datagram. Without a deadline it does not wait.
func (f *query) read(buffer []byte, deadline time.Time) (n int, err error) {
	raw, closed := f.conn.SyscallConn()
	if err := errors.Join(closed, f.conn.SetReadDeadline(deadline)); err != nil {
		return 0, err
	}
	late := raw.Read(func(fd uintptr) bool {
		n, err = syscall.Read(int(fd), buffer)
		return deadline.IsZero() || !errors.Is(err, syscall.EAGAIN)
	})
	return n, errors.Join(late, err)
}
