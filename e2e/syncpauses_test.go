package e2e_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// floodedService gets the SYNs of openHalf. Its server does not exist.
const floodedService = `
  - {service: "tcp://10.9.0.100:90", scheduler: rr, destinations: [{address: 10.9.0.29, forward: droute}]}
`

// openHalf gives the director so many half-open connections to floodedService that its list is dear. They last a minute.
func (l *lab) openHalf(director *node) {
	const count, burst = 20_000, 100
	s := l.newSender(director)
	for i := range uint16(count) {
		_, err := unix.Write(s.socket, s.frame(packetCase{opens: true, port: 90}, 1024+i))
		must(l.t, err)
		if i%burst == 0 {
			time.Sleep(20 * time.Millisecond) // the agents need the processor too
		}
	}
}

// awaitProofAge waits until the age of the standby's last proof is as wanted. It must count as valid meanwhile.
func (l *lab) awaitProofAge(standby *node, limit time.Duration, what string, wanted func(age time.Duration) bool) {
	l.t.Helper()
	l.awaitWithin(limit, what, func() error {
		time.Sleep(200 * time.Millisecond)
		s, err := standby.sees(standby)
		if err != nil {
			return err
		}

		if !s.Connections.Known {
			l.t.Fatalf("before %s: %+v", what, s.Connections)
		}
		age := time.Duration(s.Connections.KnownMS) * time.Millisecond
		return unless(wanted(age), "the last one began %v ago", age)
	})
}

// TestFloodSlowsComparisons: half-open connections on the owner make the comparisons rare, until there is a sign of a loss.
func TestFloodSlowsComparisons(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	const quick, long = 4 * time.Second, 12 * time.Second
	const table = "sync: {transport: cluster}\nservices:" + floodedService
	l := newLab(t, aPair, withVIPs, slowly)
	active := l.startWith(table)
	standby := l.others(active)[0]
	l.awaitWarm(standby)

	for _, sign := range []struct {
		name string
		give func()
	}{
		{"a new server", func() {
			l.applyOn(active, strings.Replace(table, "}]}", "}, {address: 10.9.0.28, forward: droute}]}", 1))
		}},
		{"a stopped daemon", func() {
			standby.ipvsadm("--stop-daemon", "backup")
			standby.mustHA("reconcile")
		}},
	} {
		l.openHalf(active)
		l.awaitProofAge(standby, time.Minute, "a long pause", func(age time.Duration) bool { return age > long })
		sign.give()
		l.awaitProofAge(standby, quick, "a comparison after "+sign.name, func(age time.Duration) bool { return age < quick })
	}
}

// TestFloodDelaysNoTranslations: translations keep their own pace while the owner's list of connections is dear.
func TestFloodDelaysNoTranslations(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	const shortened = 100 // seconds
	const table = `
timeouts: {udp: 20s} # translations are compared four times in that time
services:
  - {service: "tcp://10.9.0.100:80", scheduler: rr, snat: auto, ` + natServers + `}
  - {service: "tcp://[2001:db8::100]:80", scheduler: rr, snat: auto, ` + natServers6 + `}` + floodedService
	for group, keys := range map[string]string{"default": "", "a": "vips: [10.9.0.103]\ngroups: {a: {vips: [10.9.0.100, '2001:db8::100']}}"} {
		t.Run(group, func(t *testing.T) {
			l := newLab(t, aPair, sourceNAT, slowly)
			l.ports = []uint16{80}
			l.startWith(keys + table)
			owner := l.awaitOwners(group)[group]
			standby := l.others(owner)[0]
			l.mustOpen(l.draw())

			l.openHalf(owner)
			time.Sleep(10 * time.Second) // the change of the table is no sign any more
			for range 3 {
				standby.copiedFlow(func(flow *netlink.ConntrackFlow) error { // a deletion would be a sign of a loss
					shorter := &netlink.ConntrackFlow{FamilyType: unix.AF_INET, Forward: flow.Forward, Reverse: flow.Reverse, TimeOut: shortened}
					return netlink.ConntrackUpdate(netlink.ConntrackTable, unix.AF_INET, shorter)
				})

				began := time.Now()
				l.awaitWithin(7*time.Second, "the renewal on "+standby.name, func() (err error) {
					time.Sleep(200 * time.Millisecond)
					standby.copiedFlow(func(flow *netlink.ConntrackFlow) error {
						err = unless(flow.TimeOut > shortened, "%d s are left", flow.TimeOut)
						return nil
					})
					return err
				})
				t.Logf("renewed after %v", time.Since(began))
			}
		})
	}
}

// copiedFlow calls f in the node's namespace with its translation of the first flow of draw.
func (n *node) copiedFlow(f func(*netlink.ConntrackFlow) error) {
	n.lab.t.Helper()
	n.lab.net().Do(n.ns, func() error {
		flows, err := netlink.ConntrackTableList(netlink.ConntrackTable, unix.AF_INET)
		for _, flow := range flows {
			if flow.Forward.SrcPort == 20_000 && flow.Forward.DstPort == 80 {
				return f(flow)
			}
		}
		return errors.Join(errors.New("the translation is missing"), err)
	})
}
