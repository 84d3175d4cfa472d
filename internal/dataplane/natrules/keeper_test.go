package natrules

import (
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const patience = 20 * time.Second

var timeouts = ipvs.Timeouts{TCP: 900, TCPFin: 120, UDP: 300}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func shell(t *testing.T, script string) string {
	t.Helper()
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

func tableOf(services ...string) ipvs.Table {
	return must(must(configs.ParseTable([]byte("services: ["+strings.Join(services, ", ")+"]"), "table")).Table())
}

// examples have elements for every set of both families.
var examples = []string{
	`{service: "tcp://10.9.0.100:80", snat: auto, destinations: [{address: "10.9.0.21:8080", forward: masq}, {address: 10.9.0.22, forward: masq}]}`,
	`{service: "udp://10.9.0.100:80", snat: [10.9.0.101], destinations: [{address: "10.9.0.21:8080", forward: masq}]}`,
	`{service: "tcp+udp://10.9.0.100:82,7167-7424", snat: auto, destinations: [{address: 10.9.0.21, forward: masq}]}`,
	`{service: "tcp://10.9.0.102:21,30208-30463", destinations: [{address: 10.9.0.21}]}`,
	`{service: "sctp://10.9.0.102:5", destinations: [{address: 10.9.0.21}]}`,
	`{service: "tcp://10.9.0.103:80", destinations: [{address: 10.9.0.21, forward: masq}]}`,
	`{service: "tcp://[fd09::100]:80", snat: auto, destinations: [{address: "fd09::21", forward: masq}]}`,
	`{service: "udp://[fd09::100]:82,7168-7423", snat: auto, destinations: [{address: "fd09::21", forward: masq}]}`,
	`{service: "tcp://[fd09::102]:21,30208-30463", destinations: [{address: "fd09::21"}]}`,
	`{service: "tcp://[fd09::100]:81", snat: auto, destinations: [{address: "[fd09::21]:80", forward: masq}]}`,
	`{service: "tcp://10.9.0.105:82,7168-7423", snat: [10.9.0.101, 10.9.0.102, 10.9.0.103], destinations: [{address: 10.9.0.21}]}`,
	`{service: "fwmark://7", destinations: [{address: 10.9.0.21}]}`,
}

type fakeSysctls struct {
	values   map[string]string
	readOnly bool
}

func (f *fakeSysctls) Sysctl(name string) (string, error) {
	return f.values[strings.TrimPrefix(name, "net.netfilter.nf_conntrack_")], nil
}

func (f *fakeSysctls) SetSysctl(name, value string) error {
	if f.readOnly {
		return syscall.EROFS
	}
	f.values[strings.TrimPrefix(name, "net.netfilter.nf_conntrack_")] = value
	return nil
}

func defaultSysctls() *fakeSysctls {
	return &fakeSysctls{values: map[string]string{
		"tcp_be_liberal": "0", "events": "2", "udp_timeout": "30", "udp_timeout_stream": "120", "tcp_timeout_established": "432000",
		"tcp_timeout_unacknowledged": "900", "tcp_timeout_max_retrans": "900", "tcp_timeout_time_wait": "120", "max": "1000", "buckets": "1000",
		"tcp_timeout_close_wait": "120", "tcp_timeout_fin_wait": "120",
		"net.ipv4.vs.conntrack": "0",
	}}
}

func newKeeper(t *testing.T, dir string, sysctls *fakeSysctls) *Keeper {
	k := New(Config{DataDir: dir, Sysctls: true, Logger: slog.New(slog.DiscardHandler)})
	if sysctls != nil {
		k.notes.Sysctls = sysctls
	}
	t.Cleanup(k.Close)
	return k
}

func (k *Keeper) apply(t *testing.T, table ipvs.Table) {
	t.Helper()
	k.Extend(table, timeouts)
	k.Trim()
	// Only the first network namespace can size the conntrack table.
	global := func(f fault.Fault) bool { return f.Code == fault.NATTuning && k.lacking.optional.global }
	if list := slices.DeleteFunc(k.allFaults(), global); len(list) > 0 {
		t.Fatal(list[0].Message)
	}
}

func isolate(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	testenv.Isolate(t)
}

// ruleset returns the words of each set and chain. nft lists them, and the elements, in no fixed order.
func ruleset(t *testing.T) string {
	var objects []string
	for _, f := range []string{"ip", "ip6"} {
		for _, object := range regexp.MustCompile(`(?ms)^\t(set|map|chain) .*?^\t}`).FindAllString(shell(t, "nft list ruleset "+f), -1) {
			head, elements, _ := strings.Cut(strings.Join(strings.Fields(object), " "), "elements = { ")
			list := strings.Split(strings.TrimSuffix(elements, " } }"), ", ")
			objects = append(objects, f+" "+head+strings.Join(slices.Sorted(slices.Values(list)), ", "))
		}
	}
	return strings.Join(slices.Sorted(slices.Values(objects)), "\n")
}

// Each port of a list, and no other, is in one of the two sets.
func TestPortSet(t *testing.T) {
	for _, ports := range []string{"80,443", "1-65535", "1-254,256", "2-511", "255-512", "10000-20000", "65279-65535"} {
		key, found := must(ipvs.ParseServiceKey("udp://10.9.0.100:"+ports)), map[place]bool{}
		ranges := key.PortRanges()
		family4.marks.elements(key.Addr, key, ranges, "", func(e element) { found[e.place] = true })
		for p := 1; p < 1<<16; p++ {
			at := func(p int) string { return port(uint16(p)) + protocol(ipvs.UDP) + address(key.Addr) }
			want := slices.ContainsFunc(ranges, func(r ipvs.PortRange) bool { return int(r.First) <= p && p <= int(r.Last) })
			if have := found[place{family4.marks.single, at(p)}] || found[place{family4.marks.blocks, at(p &^ 0xff)}]; have != want {
				t.Fatalf("%s: port %d is covered: %t", ports, p, have)
			}
		}
		if len(found) > 3*blockSize {
			t.Errorf("%s needs %d elements", ports, len(found))
		}
	}
}

// After any sequence of tables, the kernel has what a new process would give it.
func TestKernelFollowsTheTable(t *testing.T) {
	isolate(t)
	k, random := newKeeper(t, t.TempDir(), defaultSysctls()), rand.New(rand.NewPCG(1, 2))
	var table ipvs.Table
	for step := range 24 {
		chosen := slices.DeleteFunc(slices.Clone(examples), func(string) bool { return random.IntN(2) == 0 })
		if step%2 == 0 { // a source, a server and the ports of a list change
			chosen = strings.Split(strings.NewReplacer("0.101", "0.104", "0.21:", "0.23:", "7424", "7167").Replace(strings.Join(chosen, "\n")), "\n")
		}
		table = table.Replace(tableOf(chosen...))
		if k.Extend(table, timeouts); step%3 == 0 {
			continue
		}
		shapes := k.rules.shapes
		k.apply(t, table)
		k.rules.nft.Forget()
		if err := k.rules.verify(); err != nil {
			t.Fatalf("step %d, from %v: %v", step, shapes, err)
		}
		if step%6 == 5 {
			if err := k.keepRoom(); err != nil { // the allowance depends on the number of families
				t.Fatal(err)
			}
			have := ruleset(t)
			k.Close()
			k = newKeeper(t, t.TempDir(), defaultSysctls())
			if k.apply(t, table); ruleset(t) != have {
				t.Fatalf("step %d: the edits gave\n%s\nbut a new process\n%s", step, have, ruleset(t))
			}
		}
	}
	k.apply(t, tableOf(examples[5]))
	if left := shell(t, "nft list ruleset"); left != "" || k.used {
		t.Errorf("a table without the keys has checks (%t) or rules: %s", k.used, left)
	}
}

func TestKernelKeepsRulesUntilTrim(t *testing.T) {
	isolate(t)
	k := newKeeper(t, t.TempDir(), defaultSysctls())
	k.apply(t, tableOf(examples[0]))
	k.Extend(tableOf(examples[6]), timeouts)
	if have := ruleset(t); !strings.Contains(have, "10.9.0.100") || !strings.Contains(have, "fd09::100") {
		t.Errorf("Extend leaves %s", have)
	}
	if k.Trim(); strings.Contains(shell(t, "nft list tables"), "table ip ") {
		t.Errorf("Trim leaves %s", ruleset(t))
	}
}

func TestKernelRepairs(t *testing.T) {
	isolate(t)
	k, saved := newKeeper(t, t.TempDir(), defaultSysctls()), filepath.Join(t.TempDir(), "saved")
	k.apply(t, tableOf(examples...))
	k.count = func() (int, int, error) { return 1, 1000, nil }
	k.Check()
	want := ruleset(t)
	if !strings.Contains(want, ": 0x6971000") || !strings.Contains(want, "@flooded") {
		t.Errorf("nft does not show the marks and the allowance: %s", want)
	}
	shell(t, "nft list ruleset >"+saved)
	for _, damage := range []string{
		"nft flush ruleset", "nft flush chain ip6 ipvs-ha-nat translate", "nft flush ruleset; nft -f " + saved,
		"nft flush set ip ipvs-ha-nat servers",
	} {
		if repaired, _ := k.Check(); repaired != 0 {
			t.Errorf("before %s: %d repairs", damage, repaired)
		}
		k.timer.Stop()
		select {
		case <-k.Due():
		default:
		}
		shell(t, damage)
		if !strings.Contains(damage, "flush set") { // only the timer finds that
			select {
			case <-k.Due():
			case <-time.After(patience):
				t.Fatalf("%s causes no check", damage)
			}
		}
		if repaired, _ := k.Check(); repaired != 1 || ruleset(t) != want {
			t.Errorf("after %s: %d repairs, and\n%s", damage, repaired, ruleset(t))
		}
	}
	listRules := "nft list table ip ipvs-ha-nat; nft list table ip6 ipvs-ha-nat"
	running := shell(t, listRules)
	if k.Close(); shell(t, listRules) != running {
		t.Error("a stop changes the rules")
	}
	if err := Remove(t.TempDir()); err != nil || ruleset(t) != "" {
		t.Errorf("Remove: %v, and %s", err, ruleset(t))
	}
}

func TestKernelSysctls(t *testing.T) {
	isolate(t)
	dir, host := t.TempDir(), defaultSysctls()
	k, snat, list := newKeeper(t, dir, host), tableOf(examples[0], examples[6]), tableOf(examples[3])
	want := maps.Clone(host.values)
	expect := func(when string, changed map[string]string, codes ...fault.Code) {
		t.Helper()
		all := maps.Clone(want)
		maps.Copy(all, changed)
		var have []fault.Code
		for _, f := range slices.Concat(k.Faults()) {
			have = append(have, f.Code)
		}
		if !maps.Equal(host.values, all) || !slices.Equal(have, codes) {
			t.Errorf("%s: %v, want %v; faults %v", when, host.values, all, slices.Concat(k.Faults()))
		}
	}
	tuned := func(udp, stream string) map[string]string {
		return map[string]string{"tcp_be_liberal": "1", "events": "1", "net.ipv4.vs.conntrack": "1", "udp_timeout": udp, "udp_timeout_stream": stream}
	}
	k.apply(t, list)
	expect("a list", nil)
	k.Extend(snat, timeouts)
	expect("snat", tuned("300", "300"))
	k.Extend(snat, ipvs.Timeouts{TCP: 900, UDP: 60})
	expect("a shorter timeout", tuned("60", "120"))
	host.values["net.ipv4.vs.conntrack"], host.values["udp_timeout"], want["udp_timeout"] = "0", "90", "90"
	if repaired, _ := k.Check(); repaired != 1 {
		t.Errorf("%d repairs", repaired)
	}
	expect("the operator's changes", tuned("90", "120"))

	k.Close() // as in a crash
	k, host.readOnly = newKeeper(t, dir, host), true
	k.Extend(tableOf(examples[5]), timeouts)
	k.Trim()
	expect("read-only", tuned("90", "120"), fault.NATUpkeep)
	host.readOnly = false
	k.Check()
	expect("no snat after a restart", nil)
	if notes := must(os.ReadDir(dir)); len(notes) > 0 || ruleset(t) != "" || k.used {
		t.Errorf("left: %v, %s, checks: %t", notes, ruleset(t), k.used)
	}

	k.cfg.Sysctls = false
	k.Extend(tableOf(examples[0]), timeouts)
	expect("reconcile.sysctls: false", nil, fault.NATRules)
	refused, _, _ := k.Faults()
	_, command, _ := strings.Cut(refused[0].Remedy, "sysctl -w ")
	for assignment := range strings.FieldsSeq(command) {
		name, value, _ := strings.Cut(assignment, "=")
		_ = host.SetSysctl(name, value)
	}
	k.Check()
	expect("after the remedy", tuned("300", "300"))
}

func TestKernelRefusesHugeRules(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	testenv.Isolate(t)
	k := newKeeper(t, t.TempDir(), defaultSysctls())
	small := []string{examples[0], examples[2]}
	huge := tableOf(append(small, `{service: "tcp://10.9.1.1:2-200", snat: auto, destinations: [{address: 10.9.0.21}]}`)...)
	k.apply(t, huge.Replace(tableOf(small...)))
	before := ruleset(t)
	for _, when := range []string{"after a change", "after a reboot"} {
		if when == "after a reboot" {
			k.Close()
			shell(t, "nft flush ruleset")
			k = newKeeper(t, t.TempDir(), defaultSysctls())
		}
		k.rules.tally.Limit = 100
		k.Extend(huge, timeouts)
		k.Trim()
		if refused, _, _ := k.Faults(); len(refused) != 1 || refused[0].Object != "tcp://10.9.1.1:2-200" || ruleset(t) != before {
			t.Errorf("%s: faults %v, rules %s", when, refused, ruleset(t))
		}
	}
	if k.apply(t, tableOf(examples[6])); strings.Contains(ruleset(t), "10.9.") {
		t.Errorf("afterwards: %s", ruleset(t))
	}
}

// Conntrack is empty when the first rules arrive, and a flood may begin before the first check.
func TestKernelLimitsFromTheStart(t *testing.T) {
	isolate(t)
	k := newKeeper(t, t.TempDir(), defaultSysctls())
	expect := func(when string) {
		t.Helper()
		const want = "limit rate over 416/second burst 416 packets" // each is 7/8 of half of 950 entries
		if have := shell(t, "nft list chain ip ipvs-ha-nat admit"); !strings.Contains(have, want) {
			t.Errorf("%s: want %q in %s", when, want, have)
		}
	}
	k.Extend(tableOf(examples[0]), timeouts)
	expect("before IPVS has the service")
	k.Check()
	expect("after a count of no entries")
}
