package e2e_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestNewVIPWaits adds VIPs that another program has on the active director and on a standby.
func TestNewVIPWaits(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	const old, v4, v6, free = "10.9.0.100", "10.9.0.101", "2001:db8::101", "10.9.0.102"
	l := newLab(t, named("d1", "d2", "w3"), withoutServices, dualStack, slowly, withVIPs)
	witness := l.nodes[2]
	l.startAll()
	l.awaitLeader().mustApply(vipsOnly, "apply", "-f", "-")

	// holds waits until the active director has exactly these VIPs, and that many others wait.
	holds := func(waiting int, want ...string) (active *node) {
		t.Helper()
		l.await(fmt.Sprintf("the VIPs %v, and %d that wait", want, waiting), func() error {
			s, err := witness.status()
			var got []string
			for _, n := range s.Nodes {
				for _, a := range n.VIPs {
					got, active = append(got, a.String()), l.node(n.Name)
					if !slices.Contains(want, a.String()) {
						t.Fatalf("%s has taken %s", n.Name, a)
					}
				}
			}
			waits := 0
			if i := slices.IndexFunc(s.Faults, func(f api.Fault) bool { return f.Code == "vip-waits" }); i >= 0 {
				waits = s.Faults[i].More + 1
			}
			if err == nil && (s.Serving == nil || !slices.Equal(got, want) || waits != waiting) {
				err = fmt.Errorf("%v, %v", got, s.Faults)
			}
			return err
		})
		return active
	}
	answers := func(addresses ...string) {
		t.Helper()
		for _, a := range addresses {
			l.await("an answer of the other program for "+a, func() error {
				return netlab.Enter(witness.ns, func() error {
					rival, err := vip.FindRival(t.Context(), "eth0", netip.MustParseAddr(a))
					if err == nil && rival == nil {
						err = fmt.Errorf("nobody answers")
					}
					return err
				})
			})
		}
	}
	active := holds(0, old)
	standby := l.part(l.nodes[:2]...).others(active)[0]
	l.net().Address(standby.ns, "eth0", v4+"/24")
	l.net().Address(active.ns, "eth0", v6+"/128")
	out := witness.mustApply("vips: [{address: "+strings.Join([]string{old, v4, free, `"` + v6 + `"`}, "}, {address: ")+"}]\nservices: []\n", "apply", "--yes", "-f", "-")
	for _, n := range []*node{active, standby} {
		if !strings.Contains(out, "another program has put the address on "+n.name+"; the VIP waits") {
			t.Errorf("no warning about %s: %s", n.name, out)
		}
	}
	holds(2, old, free)
	answers(v4, v6)
	if out, code := witness.ha("status", "--check"); code == 0 {
		t.Errorf("the status is clean: %s", out)
	}

	// The new owner starts without a memory of the wait, and the other holder's agent is stopped.
	standby.kill(syscall.SIGTERM)
	active.kill(syscall.SIGTERM)
	standby.start()
	holds(2, old, free)
	answers(v4, v6)
	active.start()

	l.run("ip", "-n", standby.ns, "addr", "del", v4+"/24", "dev", "eth0")
	holds(1, old, v4, free)
	l.run("ip", "-n", active.ns, "addr", "del", v6+"/128", "dev", "eth0")
	owner := holds(0, old, v4, free, v6)

	// A VIP in service stays, also after a restart.
	other := l.part(l.nodes[:2]...).others(owner)[0]
	l.net().Address(other.ns, "eth0", v4+"/32")
	owner.kill(syscall.SIGTERM)
	other.kill(syscall.SIGTERM)
	owner.start()
	holds(0, old, v4, free, v6)
}

// TestVIPOfAnotherHost mistypes VIPs as the addresses of a running host, and then takes the addresses that the rule spares.
func TestVIPOfAnotherHost(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	l := newLab(t, named("d1", "d2", "w3"), withoutServices, dualStack, slowly, withVIPs)
	d1, d2, stranger := l.nodes[0], l.nodes[1], l.nodes[2].ns // a witness does not speak for its host
	l.net().Address(stranger, "eth0", "10.9.0.50/32", "2001:db8::50/128")
	l.startAll()
	l.awaitLeader()

	says := func(status int, text, line string) {
		t.Helper()
		if out, code := d1.ha(strings.Fields(line + " --wait none")...); code != status || !strings.Contains(out, text) {
			t.Fatalf("%s: exit status %d, want %d and %q:\n%s", line, code, status, text, out)
		}
	}
	const taken = "already answers for the address"
	says(1, taken, "vip add 10.9.0.50")
	says(1, taken, "vip add 2001:db8::50")
	says(1, taken, "vip add 10.9.0.50 --group g --one-owner")
	says(1, taken, "service add tcp://10.9.0.50:80")
	says(0, "VIP 10.9.0.100 added", "vip add 10.9.0.100")
	says(1, "--vip=false", "service add tcp://10.9.0.50:80")
	says(0, taken, "vip add 2001:db8::50 --force")

	// keepalived with use_vmac has the address on a director.
	l.run("ip", "-n", d2.ns, "link", "add", "vrrp", "link", "eth0", "address", "00:00:5e:00:01:07", "up", "type", "macvlan")
	l.net().Address(d2.ns, "vrrp", "10.9.0.60/32", "10.9.0.61/32")
	says(0, "the VIP waits", "vip add 10.9.0.60")

	// The network answers for every address.
	l.run("ip", "-n", stranger, "route", "add", "local", "10.9.0.128/25", "dev", "lo")
	says(0, "as with proxy ARP", "vip add 10.9.0.200")

	// A service gets no VIP that would take its address from a director or another host.
	const unprovided = "no director takes the address"
	says(0, unprovided, "service add tcp://10.9.0.11:80")
	says(0, unprovided, "service add tcp://10.9.0.61:80")
	says(0, unprovided, "service add tcp://10.9.0.50:80 --add-vip=false")
	says(0, unprovided, "service add tcp://10.9.0.50:443")
	says(0, "VIP 10.9.0.201 added", "service add tcp://10.9.0.201:80")
	d1.awaitStatus("no director takes the address of tcp://10.9.0.50:80")
	says(0, taken, "vip add 10.9.0.50")
}

// TestVIPsOfSeveralGroupsWait takes over from an active/active pair. The other program still serves, so there is no outage.
func TestVIPsOfSeveralGroupsWait(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	l := newLab(t, named("d1", "d2", "w3"), withoutServices, slowly, withVIPs)
	d1, d2, witness := l.nodes[0], l.nodes[1], l.nodes[2]
	l.net().Address(d1.ns, "eth0", "10.9.0.101/32")
	l.net().Address(d2.ns, "eth0", "10.9.0.102/32")
	l.net().Address(d2.ns, "eth0", "10.9.0.103/32")
	l.startAll()
	l.awaitLeader()
	witness.mustHA("vip", "add", "10.9.0.101", "--group", "a", "--one-owner")
	witness.mustHA("vip", "add", "10.9.0.102", "--group", "b", "--one-owner")
	witness.mustHA("vip", "add", "10.9.0.103")

	shows := func(title string, waiting ...string) {
		t.Helper()
		l.await(fmt.Sprint("status in which these groups wait: ", waiting), func() error {
			s, err := witness.status()
			if err != nil {
				return err
			}
			for _, group := range []string{"a", "b", api.DefaultGroup} {
				if owner := s.Owner(group); owner == nil || owner.VIPsWait != slices.Contains(waiting, group) || s.Judgement.Title != title {
					return fmt.Errorf("%s: %v", s.Headline(), s.Faults)
				}
			}
			return nil
		})
	}
	shows("another program has 10.9.0.101 (and 2 more)", "a", "b", api.DefaultGroup)
	l.run("ip", "-n", d1.ns, "addr", "del", "10.9.0.101/32", "dev", "eth0")
	shows("another program has 10.9.0.102 (and 1 more)", "b", api.DefaultGroup)
}
