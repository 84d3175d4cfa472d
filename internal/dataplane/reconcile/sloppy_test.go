package reconcile

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// withGroup returns a table whose group has the address, with direct routing to all destinations.
func withGroup(t testing.TB, address string, services ...ipvs.Service) ipvs.Table {
	t.Helper()
	doc := ipvs.Document{Services: services}
	if address != "" {
		doc.Groups = ipvs.Groups{{Name: "edge", VIPs: []netip.Addr{netip.MustParseAddr(address)}, Everywhere: true}}
	}
	for _, s := range services {
		for i := range s.Destinations {
			s.Destinations[i].Forward = ipvs.DRoute
		}
	}
	table, err := doc.Table()
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func TestSysctlsOfGroups(t *testing.T) {
	const (
		group            = "192.0.2.6"
		mh, wlc          = "tcp://192.0.2.6:80,mh,10.8.0.1", "tcp://192.0.2.6:80,wlc,10.8.0.1"
		second, udp, vip = "tcp://192.0.2.6:81,rr,10.8.0.1", "udp://192.0.2.6:53,rr,10.8.0.1", "tcp://10.9.0.1:80,rr,10.8.0.1"
	)
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		f := &fakeSysctls{values: map[string]string{
			"expire_nodest_conn":  "1",
			"sync_refresh_period": "10", "sync_threshold": "3 0", "expire_quiescent_template": "1", "schedule_icmp": "0", "sloppy_tcp": "0",
		}}
		config := Config{Kernel: memkernel.New(), Interfaces: interfaces{"eth0": 2}, Sysctls: f, DataDir: dir}
		l, stop := runLoop(t, config)
		restart := func() { stop(); l, stop = runLoop(t, config) }
		d := desired(t, 1)
		for _, step := range []struct {
			name, group, services string
			before                func()
			want                  string // schedule_icmp and sloppy_tcp
			warnings              int
		}{
			{name: "no groups", services: mh, want: "00"},
			{name: "no TCP service in the group", group: group, services: udp + " " + vip, want: "10"},
			{name: "mh beside UDP and an ordinary VIP", group: group, services: mh + " " + udp + " " + vip, want: "11"},
			{name: "a second scheduler", group: group, services: mh + " " + second, want: "10"},
			{name: "mh again", group: group, services: mh, want: "11"},
			{name: "edited while the agent was stopped", group: group, services: wlc, before: restart, want: "10"},
			{name: "edited back", group: group, services: mh, want: "11"},
			{name: "the group is deleted", services: mh, want: "10"},
			{name: "the group is back", group: group, services: mh, want: "11"},
			{name: "read-only", group: group, services: wlc, before: func() { f.readOnly = true }, want: "11", warnings: 1},
			{name: "the last service is deleted", group: group, before: func() { f.readOnly = false }, want: "10"},
			{name: "cannot be set", group: group, services: mh, before: func() { f.readOnly = true }, want: "10", warnings: 1},
			{name: "the operator's setting", group: group, services: mh, before: func() { f.values["sloppy_tcp"], f.readOnly = "1", false; restart() }, want: "11"},
			{name: "stays", group: group, services: wlc, want: "11"},
		} {
			if step.before != nil {
				step.before()
			}
			var services []ipvs.Service
			for text := range strings.FieldsSeq(step.services) {
				services = append(services, parseService(t, text))
			}
			d.Table = d.Table.Replace(withGroup(t, step.group, services...))
			l.Set(d)
			synctest.Wait()
			have, s := f.values["schedule_icmp"]+f.values["sloppy_tcp"], l.Status()
			if have != step.want || len(s.Warnings) != step.warnings || s.DriftRepaired != 0 {
				t.Errorf("%s: %s, want %s; %d repaired, warnings %v", step.name, have, step.want, s.DriftRepaired, s.Warnings)
			}
		}
		stop()
	})
}

// TestKernelSysctlsOfGroups sends an ACK of an unknown connection, which only mh may pass on to a server.
func TestKernelSysctlsOfGroups(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.EachKernel)
	shell(t, "ip link add any0 type dummy && ip addr add 10.8.0.250/24 dev any0 && ip link set any0 up && ip route add 198.51.100.0/24 dev any0")
	defer shell(t, "ipvsadm -C; ip link del any0; echo 0 >"+sysctlDir+"/schedule_icmp")
	k, err := kernel.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	l, stop := runLoop(t, Config{Kernel: k, Sysctls: HostSysctls{}, DataDir: t.TempDir(), Exclusive: true})
	defer stop()
	const vip = "198.51.100.6"
	conn, err := net.Dial("ip4:tcp", vip)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for i, scheduler := range []string{"wlc", "mh", "wlc"} {
		d := Desired{Table: withGroup(t, vip, parseService(t, "tcp://"+vip+":80,"+scheduler+",10.8.0.1")), Revision: uint64(i + 1)}
		l.Set(d)
		if err := l.WaitApplied(t.Context(), d.Revision); err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Write([]byte{0: 0x40, 1: byte(i), 3: 80, 12: 5 << 4, 13: 0x10, 19: 0}); err != nil {
			t.Fatal(err)
		}
		entries, err := os.ReadFile("/proc/net/ip_vs_conn")
		if err != nil {
			t.Fatal(err)
		}
		if scheduled := strings.Contains(string(entries), fmt.Sprintf(" 40%02X C6336406 ", i)); scheduled != (scheduler == "mh") {
			t.Errorf("step %d, %s: scheduled is %t", i, scheduler, scheduled)
		}
		if icmp, err := os.ReadFile(sysctlDir + "/schedule_icmp"); string(icmp) != "1\n" {
			t.Errorf("step %d: schedule_icmp is %q, %v", i, icmp, err)
		}
	}
}
