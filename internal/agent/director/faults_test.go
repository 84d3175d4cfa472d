package director

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func scrambled(text string) string { return strings.Map(func(r rune) rune { return r + 0x400 }, text) }

// reworded returns c with other texts in all faults of other packages.
func reworded(c condition) condition {
	for _, list := range []*[]fault.Fault{&c.tracked, &c.kernel.Errors, &c.kernel.Warnings, &c.vips.Errors, &c.unmapped, &c.attach, &c.servers} {
		*list = slices.Clone(*list)
		for i, f := range *list {
			(*list)[i].Object, (*list)[i].Message, (*list)[i].Remedy = scrambled(f.Object), scrambled(f.Message), scrambled(f.Remedy)
		}
	}
	return c
}

// decisions returns all that follows from c, except texts.
func decisions(c condition) (list []string) {
	for _, f := range c.faults() {
		f.Object, f.Message, f.Remedy = "", "", ""
		list = append(list, fmt.Sprintf("%#v", f))
	}
	f := c.fitness()
	return append(list, fmt.Sprint(f.Class, f.Weights, f.Barred, f.Settle, len(f.Reasons), len(c.groupObstacles())))
}

func TestFaults(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	long := now.Add(-time.Hour)
	refuse := func(f ...fault.Fault) func(*condition) {
		return func(c *condition) {
			for i := range f {
				f[i].Since = long
			}
			c.kernel.Errors = f
		}
	}
	mh := fault.Fault{Code: fault.NoScheduler, Object: "tcp://10.9.0.1:80", Message: "no scheduler mh", Remedy: "run modprobe ip_vs_mh"}
	dh := fault.Fault{Code: fault.NoScheduler, Object: "tcp://10.9.0.3:80", Message: "no scheduler dh", Remedy: "run modprobe ip_vs_dh"}
	absent := mh
	absent.Code = fault.Refused
	mh2 := mh
	mh2.Object = "tcp://10.9.0.2:80"
	disallow := func(c *condition) {
		for _, a := range []string{"10.9.0.1/32@eth0", "10.9.0.2/32@eth0"} {
			c.vips.Errors = append(c.vips.Errors, fault.Fault{Code: fault.VIP, Object: a, Message: "not allowed", Since: long})
		}
	}
	foreign := func(c *condition) {
		c.kernel.Foreign = []ipvs.ServiceKey{ipvs.ServiceMarked(ipvs.IPv4, 7), ipvs.ServiceMarked(ipvs.IPv6, 8)}
		c.onVIP = func(k ipvs.ServiceKey) bool { return k.FWMark == 8 }
	}
	const onVIP = "foreign-on-vip attention: fwmark6://8: on a VIP in this kernel, but not in the table, so clients get it whenever this director has the VIP; " +
		"add it to the table, or run there: ipvsadm -D -f 8 -6 && ipvs-ha reconcile"
	for _, tt := range []struct {
		name  string
		spoil []func(*condition)
		want  string // with ! before each fault that keeps the director from serving
	}{
		{"well", nil, ""},
		{"no kernel", []func(*condition){refuse(fault.Fault{Code: fault.NoIPVS, Object: "table", Remedy: "run modprobe ip_vs"}, fault.Fault{Code: fault.Sync, Object: "sync daemons"})}, "!no-ipvs attention: the kernel has no IPVS, and balances no traffic; run modprobe ip_vs"},
		{"no kernel beside a program", []func(*condition){refuse(fault.Fault{Code: fault.NoIPVS, Object: "table", Remedy: "run modprobe ip_vs"}), func(c *condition) { c.otherClients = func(string) bool { return true } }}, "no-ipvs attention: the kernel has no IPVS, and balances no traffic; run modprobe ip_vs"},
		{"a kernel in memory", []func(*condition){func(c *condition) { c.inMemory = true }}, "!no-ipvs attention: this is a practice agent, which keeps its table in memory and serves no traffic"},
		{"an unreadable kernel", []func(*condition){refuse(fault.Fault{Code: fault.Kernel, Object: "table", Message: "not permitted"}), func(c *condition) { c.kernel.LastFull = time.Time{} }}, "!kernel attention: the kernel cannot be programmed: not permitted; see the agent's log; the agent tries again"},
		{"missing schedulers", []func(*condition){func(c *condition) { c.kernel.StandIns = []fault.Fault{mh, mh2, dh} }}, `no-scheduler attention: tcp://10.9.0.1:80 (and 1 more): no scheduler mh; run modprobe ip_vs_mh
no-scheduler attention: tcp://10.9.0.3:80: no scheduler dh; run modprobe ip_vs_dh`},
		{"no service is in the kernel", []func(*condition){refuse(absent), func(c *condition) { c.kernel.Absent = c.services }}, "!refused attention: tcp://10.9.0.1:80: refused by the kernel: no scheduler mh; run modprobe ip_vs_mh"},
		{"a moment's refusal", []func(*condition){func(c *condition) {
			c.kernel.Errors = []fault.Fault{{Code: fault.Refused, Object: "timeouts", Message: "busy", Since: now}}
		}}, "refused note: timeouts: refused by the kernel: busy; change it, or update the kernel; the agent tries again"},
		{"sync daemons", []func(*condition){refuse(fault.Fault{Code: fault.Sync, Object: "sync daemons", Message: "no eth0"})}, "sync attention: connections are not synchronised: no eth0; correct sync.interface, or repair the interface"},
		{"no vip.interface", []func(*condition){func(c *condition) { c.keeps = false }}, "!no-vip-interface attention: takes no virtual addresses: the configuration has no vip.interface; set it; if another program moves the addresses, set vips: [] in the table"},
		{"something else has given it the address", []func(*condition){func(c *condition) { c.keeps, c.elsewhere = false, true }}, ""},
		{"no VIPs, no interface needed", []func(*condition){func(c *condition) { c.keeps, c.wanted = false, 0 }}, ""},
		{"VIPs that are not allowed", []func(*condition){disallow}, "!vips attention: vip 10.9.0.1/32@eth0 (and 1 more): not allowed"},
		{"some of the VIPs", []func(*condition){disallow, func(c *condition) { c.wanted = 3 }}, "vips attention: vip 10.9.0.1/32@eth0 (and 1 more): not allowed"},
		{"link down", []func(*condition){disallow, func(c *condition) {
			c.vips.Down = []string{"eth0"}
			for i := range c.vips.Errors {
				c.vips.Errors[i].Code = fault.VIPWithoutLink
			}
		}}, "!vip-link attention: the VIP interface is down: eth0; ip link set eth0 up, or repair its link"},
		{"a VIP interface is missing, and tracked", []func(*condition){disallow, func(c *condition) {
			c.vips.Down, c.vips.Missing = []string{"eth0"}, []string{"eth0"}
			for i := range c.vips.Errors {
				c.vips.Errors[i].Code = fault.VIPWithoutLink
			}
			c.tracked = []fault.Fault{{Code: fault.TrackedInterface, Subject: fault.Subject{Interface: "eth0"}, Object: "eth0", Message: "there is no interface eth0", Since: long}}
		}}, "!vip-link attention: there is no interface eth0; repair it, or correct the interface's name in the configuration"},
		{"one of two links down", []func(*condition){disallow, func(c *condition) {
			c.vips.Down, c.vips.Errors[0].Code = []string{"eth1"}, fault.VIPWithoutLink
		}}, `vip-link attention: the VIP interface is down: eth1; ip link set eth1 up, or repair its link
!vips attention: vip 10.9.0.2/32@eth0: not allowed`},
		{"active, and cannot announce its one VIP", []func(*condition){func(c *condition) {
			c.leads, c.active, c.wanted = true, true, 1
			c.vips.Errors = []fault.Fault{{Code: fault.VIPAnnouncements, Object: "announcements", Message: "not permitted", Since: long}}
		}}, "vips attention: vip announcements: not permitted"},
		{"active", []func(*condition){func(c *condition) { c.leads, c.active, c.synced = true, true, false }}, ""},
		{"VIPs are on their way", []func(*condition){func(c *condition) { c.leads, c.active, c.vips.Owner = true, true, false }}, "!takeover note: this director is taking over the virtual addresses; check again in a moment"},
		{"no fence", []func(*condition){func(c *condition) {
			c.leads, c.active, c.vips.Owner = true, true, false
			c.vips.Errors = []fault.Fault{{Code: fault.VIPFence, Object: "fence", Message: "no nftables", Since: long}}
		}}, "!vips attention: vip fence: no nftables"},
		{"no lease", []func(*condition){func(c *condition) { c.leads = true }}, "!no-lease attention: this director leads, but a majority of the nodes does not grant the lease; check again in a moment, then at: ipvs-ha events"},
		{"just started", []func(*condition){func(c *condition) { c.caughtUp, c.synced, c.kernel.LastFull = false, false, time.Time{} }}, "!catching-up note: not yet caught up with the leader; the kernel is not programmed until then; after a minute, look for errors in the agent's log"},
		{"started long ago", []func(*condition){func(c *condition) { c.caughtUp, c.running = false, time.Hour }}, "!catching-up attention: not yet caught up with the leader; the kernel is not programmed until then; after a minute, look for errors in the agent's log"},
		{"not programmed yet", []func(*condition){func(c *condition) { c.kernel.LastFull = time.Time{} }}, "!kernel note: the kernel is being programmed; check again in a moment"},
		{"cold", []func(*condition){func(c *condition) { c.synced = false }}, "cold note: connection table not yet synchronised; check again in a moment"},
		{"drained", []func(*condition){func(c *condition) { c.set.Drained = true }}, "drained note: drained by the operator; when the work is done: ipvs-ha undrain NODE"},
		{"tracked", []func(*condition){func(c *condition) {
			c.tracked = []fault.Fault{{Code: fault.TrackedInterface, Message: "eth1 is down", Since: long}}
		}}, "tracked attention: eth1 is down; repair it, or correct the interface's name in the configuration"},
		{"a full disk", []func(*condition){refuse(fault.Fault{Code: fault.Disk, Object: "ownership record", Message: "no space left"})}, "disk attention: cannot record the services of this cluster: no space left; make room on the disk of the data directory, or repair the disk"},
		{"another cluster's master", []func(*condition){func(c *condition) {
			c.master = &fault.Fault{Code: fault.SyncID, Message: "same id", Remedy: "change it"}
		}}, "sync-id attention: same id; change it"},
		{"an active director without VIPs that cannot announce", []func(*condition){func(c *condition) {
			c.leads, c.active, c.vips.HeldCount = true, true, 0
			c.vips.Errors = []fault.Fault{{Code: fault.VIPAnnouncements, Object: "announcements", Message: "not permitted", Since: long}}
		}}, "vips attention: vip announcements: not permitted"},
		{"a dead server", []func(*condition){func(c *condition) { c.servers = []fault.Fault{{Code: fault.ServersDown, Message: "a is down"}} }}, "servers-down note: a is down; see: ipvs-ha health"},
		{"sysctl", []func(*condition){func(c *condition) {
			c.kernel.Warnings = []fault.Fault{{Code: fault.Sysctl, Object: "sysctl x", Message: "read-only", Remedy: "make it writable", Since: long}}
		}}, "sysctl attention: sysctl x: read-only; make it writable"},
		{"foreign services", []func(*condition){func(c *condition) {
			c.kernel.Foreign = []ipvs.ServiceKey{ipvs.ServiceMarked(ipvs.IPv4, 7), ipvs.ServiceMarked(ipvs.IPv4, 8)}
		}}, "foreign-services note: fwmark://7 (and 1 more): in the kernel, but not in the table"},
		{"a foreign service on a VIP", []func(*condition){foreign}, onVIP + "\nforeign-services note: fwmark://7: in the kernel, but not in the table"},
		{"a foreign service on a VIP without services", []func(*condition){foreign, func(c *condition) { c.services = 0 }}, onVIP},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := condition{
				eligibility: eligibility{
					now: now, running: time.Second, caughtUp: true, synced: true, set: fsm.Director{Node: "d1", Preference: 50},
					kernel: reconcile.Status{LastFull: long, Converged: true},
					vips:   vip.Status{Owner: true, HeldCount: 2, Held: []netip.Addr{}},
				},
				follows: true, services: 3, wanted: 2, keeps: true,
			}
			for _, spoil := range tt.spoil {
				spoil(&c)
			}
			if diff := cmp.Diff(decisions(c), decisions(reworded(c))); diff != "" {
				t.Errorf("other texts change the decisions (-want +got)\n%s", diff)
			}
			var lines []string
			for _, f := range c.faults() {
				line := f.Code + " " + string(f.Severity) + ": " + f.String()
				if f.Blocks {
					line = "!" + line
				}
				lines = append(lines, line)
			}
			if diff := cmp.Diff(tt.want, strings.Join(lines, "\n")); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
			// Status has a fault for each director that is not eligible.
			if f := c.fitness(); f.Class != 0 && len(lines) == 0 {
				t.Errorf("no fault, and not eligible: %v", f.Reasons)
			}
		})
	}
}
