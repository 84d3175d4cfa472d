package e2e_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// apartVIPs are the addresses of the instances WEB and DB.
var apartVIPs = []struct{ instance, address string }{{"WEB", "10.9.0.101"}, {"DB", "10.9.0.102"}}

// A groupsOracle compares where both sides have the VIPs of two instances, and what their notify scripts were last told.
type groupsOracle struct {
	*oracle
}

// newGroupsOracle gives each instance its lines, and a script that fails while the host has /run/NAME.off.
func newGroupsOracle(t *testing.T, lines ...string) *groupsOracle {
	testenv.Need(t, testenv.Netns)
	var conf string
	for i, v := range apartVIPs {
		conf += fmt.Sprintf("vrrp_script %s {\nscript \"/run/check %[1]s\"\ntimeout 10\n}\n", v.instance)
		conf += strings.NewReplacer(
			"VI_1", v.instance, oracleVIP, v.address, "id 51", fmt.Sprint("id ", 51+i), "priority {{priority}}", lines[i], "advert_int 0.4", "advert_int 1",
		).Replace(oracleInstance("notify /run/say\ntrack_script {\n" + v.instance + "\n}"))
	}
	o := &groupsOracle{oracle: newOracle(t, conf)}
	for _, h := range o.all() {
		h.write("/run/check", "#!/bin/sh\n! test -e /run/$1.off\n")
		h.write("/run/say", "#!/bin/sh\necho $3 >/run/$2.state\n")
	}
	return o
}

var preferCommand = regexp.MustCompile(`ipvs-ha\s+prefer\s+\$\(hostname\)\s+(\d+)`)

// startAgents starts the agents of s, and runs the command that their notes ask for. Both imports must have the same table.
func (s *oracleSide) startAgents() {
	s.t.Helper()
	for _, h := range s.hosts {
		h.startAgent()
	}
	if first, second := s.hosts[0].read("/run/table.yaml"), s.hosts[1].read("/run/table.yaml"); first != second {
		s.t.Fatalf("the table of lb1:\n%s\nthat of lb2:\n%s", first, second)
	}
	for _, h := range s.hosts {
		if m := preferCommand.FindStringSubmatch(h.notes); m != nil {
			s.command("prefer " + h.name + " " + m[1])
		}
	}
	for _, h := range s.hosts { // status --check would fail, because the table lacks the groups of the hooks
		s.await("two eligible directors on "+h.name, func() error {
			out, _ := h.try(`"$IPVS_HA_BIN" status -o json 2>/dev/null`)
			var status api.Status
			err := json.Unmarshal([]byte(out), &status)
			return unless(err == nil && len(status.Nodes) == 2 && status.Nodes[0].Eligible && status.Nodes[1].Eligible, "%v: %s", err, out)
		})
	}
}

// command runs ipvs-ha on lb1 until it succeeds.
func (s *oracleSide) command(args string) {
	s.t.Helper()
	s.await(args, func() error {
		_, err := s.hosts[0].try(`"$IPVS_HA_BIN" ` + args)
		return err
	})
}

// startKeepalived starts lb2 when lb1 has the VIPs, so that without preemption they begin there.
func (o *groupsOracle) startKeepalived() {
	o.t.Helper()
	k := o.keepalived
	k.hosts[0].startKeepalived()
	k.await("VIPs on lb1", func() error { return k.placed(0, 0) })
	k.hosts[1].startKeepalived()
}

func (o *groupsOracle) start() {
	o.t.Helper()
	o.startKeepalived()
	o.agents.startAgents()
	o.agents.command("apply --yes -f /run/table.yaml")
	o.agents.command("status --check")
}

// placed returns an error unless each of apartVIPs is only on the host with its index in owners.
func (s *oracleSide) placed(owners ...int) error {
	for n, v := range apartVIPs {
		for i, h := range s.hosts {
			if has := h.has(v.address); has != (i == owners[n]) {
				return fmt.Errorf("with %s, %s has the VIP of %s: %t", s.program, h.name, v.instance, has)
			}
		}
	}
	return nil
}

// agree waits until both sides have the VIPs on the hosts with these indexes, and have told the scripts the same. That must
// last for longer than a failback or a preemption takes.
func (o *groupsOracle) agree(step string, owners ...int) {
	o.t.Helper()
	placed := func() error {
		if err := o.keepalived.placed(owners...); err != nil {
			return err
		}
		return o.agents.placed(owners...)
	}
	o.agents.await("agreement after "+step, func() error {
		for i, lost := range o.lost {
			for _, v := range apartVIPs {
				file := "/run/" + v.instance + ".state"
				if want, got := o.keepalived.hosts[i].read(file), o.agents.hosts[i].read(file); !lost && (want == "" || got != want) {
					return fmt.Errorf("the script of %s on lb%d got %q from keepalived, and %q from ipvs-ha", v.instance, i+1, want, got)
				}
			}
		}
		return placed()
	})
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if err := placed(); err != nil {
			o.agents.logs()
			o.t.Fatalf("after %s: %v", step, err)
		}
	}
}

// lose makes the host with that index vanish without a word on both sides, and clears what a boot would.
func (o *oracle) lose(i int) {
	o.t.Helper()
	o.lost[i] = true
	o.on(i, `ip link set eth0 down
pids=$(cat /run/*.pid); pids="$pids $(pgrep -P $(cat /run/main.pid))"
kill -9 $pids 2>/dev/null
for pid in $pids; do while kill -0 $pid 2>/dev/null; do sleep 0.05; done; done
ip addr flush dev eth0 to 10.9.0.96/29; rm -f /run/*.pid /run/*.state`)
}

func (o *oracle) boot(i int) {
	o.t.Helper()
	o.lost[i] = false
	o.on(i, `id=$(mktemp /run/boot.XXXXXX); cat /proc/sys/kernel/random/uuid >$id
mount --bind $id /proc/sys/kernel/random/boot_id && ip link set eth0 up`) // within one boot, the agent does not repeat a hook
	o.startOn(i)
}

func (o *oracle) startOn(i int) {
	o.t.Helper()
	o.keepalived.hosts[i].startKeepalived()
	o.agents.hosts[i].startAgent()
}

// The lines of an active/active pair. preempt_delay only shortens the failback.
const (
	hereFirst  = "state {{state}}\npriority {{priority}}\npreempt_delay 2"
	thereFirst = "state {{other state}}\npriority {{other priority}}\npreempt_delay 2"
)

func TestOracleGroupsActiveActive(t *testing.T) {
	alongside(t)
	o := newGroupsOracle(t, hereFirst, thereFirst)
	o.start()
	o.agree("the start", 0, 1)
	for i, v := range apartVIPs {
		o.on(i, "touch /run/"+v.instance+".off")
		o.agree("a failure of "+v.instance, 1-i, 1-i)
		o.on(i, "rm /run/"+v.instance+".off")
		o.agree("the recovery of "+v.instance, 0, 1)
		o.lose(i)
		o.agree(fmt.Sprint("the loss of lb", i+1), 1-i, 1-i)
		o.boot(i)
		o.agree(fmt.Sprint("the return of lb", i+1), 0, 1)
	}
	for _, h := range o.both(0) {
		h.stop()
	}
	o.agree("the stop of lb1", 1, 1)
	o.startOn(0)
	o.agree("the start of lb1", 0, 1)
}

func TestOracleGroupsForEachService(t *testing.T) {
	alongside(t)
	const lines = "priority {{priority}}\nnopreempt"
	o := newGroupsOracle(t, lines, lines)
	o.start()
	o.agree("the start", 0, 0)
	o.on(0, "touch /run/WEB.off")
	o.agree("a failure of WEB", 1, 0)
	o.on(1, "touch /run/DB.off")
	o.agree("a failure of DB on its standby", 1, 0)
	o.on(0, "rm /run/WEB.off")
	o.on(1, "rm /run/DB.off")
	o.agree("their recovery", 1, 0)
	for i := range o.lost {
		o.lose(i)
		o.agree(fmt.Sprint("the loss of lb", i+1), 1-i, 1-i)
		o.boot(i)
		o.agree(fmt.Sprint("the return of lb", i+1), 1-i, 1-i)
	}
}

// TestOracleGroupsTakeover replaces an active/active pair on its own hosts, after lb2's keepalived has left all VIPs to
// lb1's. Neither apply may move a VIP while that runs. The test then frees the VIPs for the way back.
func TestOracleGroupsTakeover(t *testing.T) {
	alongside(t)
	o := newGroupsOracle(t, hereFirst, thereFirst)
	k := o.keepalived
	o.startKeepalived()
	k.await("a VIP on each host", func() error { return k.placed(0, 1) })
	k.hosts[1].stop()
	k.await("VIPs on lb1", func() error { return k.placed(0, 0) })
	k.hosts[0].sh("mv /run/main.pid /run/old.pid")
	k.startAgents()
	for _, args := range []string{"--no-vips", ""} {
		k.command("apply --yes -f /run/table.yaml " + args)
		if table := k.hosts[0].sh(`"$IPVS_HA_BIN" get`); strings.Contains(table, "10.9.0.101") != (args == "") {
			t.Fatalf("after apply %s:\n%s", args, table)
		}
		for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
			if err := k.placed(0, 0); err != nil {
				k.logs()
				t.Fatalf("after apply %s: %v", args, err)
			}
		}
	}
	k.hosts[0].sh("kill $(cat /run/old.pid)")
	k.await("a VIP on each director", func() error { return k.placed(0, 1) })

	k.hosts[0].write("/run/empty.yaml", "sync: {enabled: false}\nservices: []\n")
	k.command("apply --yes --allow-deletes 1000 -f /run/empty.yaml")
	k.await("hosts without VIPs", func() error { return k.placed(-1, -1) })
}
