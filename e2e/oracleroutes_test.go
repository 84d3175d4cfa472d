package e2e_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// routingNoise is an entry's owner, and what a director always sets: onlink with a next hop, else scope link.
var routingNoise = regexp.MustCompile(` proto \w+| onlink| scope link`)

// routing returns the host's IPv4 addresses with their labels, and its routes and rules, sorted. It leaves out the
// routes to the VIPs' subnets, which a director adds itself, with the metric 1048576.
func (h *oracleHost) routing() string {
	out := h.sh(`ip -o -4 address show dev eth0 | sed 's|.* inet \([0-9.]*\)/.* \([^ ]*\)\\.*|\1 \2|'
for f in -4 -6; do ip $f route show table all | grep -v 'table local\|proto kernel\|metric 1048576'; ip $f rule; done`)
	var lines []string
	for line := range strings.Lines(routingNoise.ReplaceAllString(out, "")) {
		lines = append(lines, strings.Join(strings.Fields(line), " "))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// TestOracleRoutes compares the kernels of both programs before and after a failover.
func TestOracleRoutes(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	o := newOracle(t, oracleInstance(`
	virtual_ipaddress_excluded {
		10.9.0.101/24 label eth0:web
		2001:db8::100/64
	}
	virtual_routes {
		0.0.0.0/0 via 10.9.0.1 table 100
		10.9.0.0/24 dev eth0 table 100
		src 10.9.0.100 to 10.20.0.0/16 via 10.9.0.1 metric 20
		10.21.0.7 gw 10.9.0.2 table 0x200
		10.22.0.0/24 dev eth0 scope link
		2001:db8:1::1/48 via 2001:db8::1
		default via fe80::1 dev eth0 table 100

		# keepalived refuses these.
		10.23.0.1/16 via 10.9.0.1
		via 10.9.0.1 default table 101
		inet6 default via 2001:db8::1 table 102
	}
	virtual_rules {
		from 10.9.0.100 table 100
		from 10.9.0.101 to 10.30.0.0/16 lookup main
		fwmark 0x10 table 100 priority 900
		from 2001:db8::100 table 100

		# keepalived refuses this.
		from 10.9.0.100 table 103 pref 7
	}`))
	o.start()
	agree := func(owner int) {
		t.Helper()
		for i := range 2 {
			o.agents.await("the same routes, rules and labels", func() error {
				want, got := o.keepalived.hosts[i].routing(), o.agents.hosts[i].routing()
				for _, entry := range []string{"10.9.0.101 eth0:web", "10.20.0.0/16", "16383:"} {
					if strings.Contains(want, entry) != (i == owner) {
						return fmt.Errorf("%s on host %d, while host %d has the VIP:\n%s", entry, i, owner, want)
					}
				}
				return unless(got == want, "keepalived:\n%s\n\nipvs-ha:\n%s", want, got)
			})
		}
	}
	agree(0)
	t.Log(o.agents.hosts[0].routing())
	for _, h := range o.both(0) {
		h.stop()
	}
	o.awaitOwner(1)
	o.keepalived.hosts[0].sh("ip -6 route flush table all proto 18") // keepalived 2.3 leaves its IPv6 routes behind
	agree(1)
}

// TestOraclePreemption restarts the host with the higher priority, after the commands in the notes have run.
func TestOraclePreemption(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	const delay = 3 * time.Second
	for line, returns := range map[string]bool{fmt.Sprint("preempt_delay ", delay.Seconds()): true, "nopreempt": false} {
		t.Run(strings.Fields(line)[0], func(t *testing.T) {
			alongside(t)
			o := newOracle(t, oracleInstance(line))
			o.start()
			for _, h := range o.agents.hosts {
				command := regexp.MustCompile(`prefer\s+\S+\s+\d+`).FindString(h.notes)
				if command == "" {
					t.Fatalf("the notes name no preference:\n%s", h.notes)
				}
				h.sh(`"$IPVS_HA_BIN" ` + strings.Join(strings.Fields(command), " "))
			}
			for _, h := range o.both(0) {
				h.stop()
			}
			o.awaitOwner(1)
			began := time.Now()
			o.agents.hosts[0].startAgent()
			o.keepalived.hosts[0].startKeepalived()
			if !returns {
				o.stays(1, 3*delay)
				return
			}
			for _, s := range o.sides() {
				for s.owns(1) == nil && time.Since(began) < delay {
					time.Sleep(100 * time.Millisecond)
				}
				if took := time.Since(began); took < delay {
					t.Errorf("with %s, the VIP moved after %v", s.program, took)
				}
			}
			o.awaitOwner(0)
		})
	}
}
