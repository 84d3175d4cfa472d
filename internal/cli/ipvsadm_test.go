package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/migrate"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestIpvsadmChangesTheTable(t *testing.T) {
	c := newCLI(t)
	old := func(line string, want int, says string) {
		t.Helper()
		out, errOut, code := c.run("", append([]string{"ipvsadm"}, strings.Fields(line)...)...)
		if code != want || errOut != says || out != "" {
			t.Errorf("ipvsadm %s: exit %d, %q %q, want %d, %q", line, code, out, errOut, want, says)
		}
	}
	old("-A -t 10.9.0.100:80 -s wrr -p", 0, "")
	old("-A -t 10.9.0.100:80", 255, "Service already exists\n")
	old("-a -t 10.9.0.100:80 -r 10.9.0.21 -w 5", 0, "")
	old("-a -t 10.9.0.100:80 -r 10.9.0.22:8080 -m", 0, "")
	old("-a -t 10.9.0.101:80 -r 10.9.0.21", 255, "Service not defined\n")
	old("-e -t 10.9.0.100:80 -r 10.9.0.23", 255, "No such destination\n")
	old("-A -t 10.9.0.100", 2, "Zero port specified for non-persistent service\n")
	old("-A -t 224.0.0.1:80", 255, "tcp://224.0.0.1:80: service: address 224.0.0.1 is not a unicast address\n")
	old("--set 0 60 0", 0, "")
	old("--set 900 0 30", 0, "")
	c.want("table", `# revision 5
timeouts: {tcp: 15m, tcp_fin: 1m, udp: 30s}
services:
  - service: tcp://10.9.0.100:80
    scheduler: wrr
    persistence: {timeout: 6m}
    destinations:
      - {address: "10.9.0.21:80", forward: droute, weight: 5}
      - {address: "10.9.0.22:8080", forward: masq, weight: 1}
`, c.must("", "get"))

	// An edit keeps the settings that ipvsadm does not know, even if another writer is faster.
	c.must("", "service", "set", "tcp://10.9.0.100:80", "--name", "web", "--vip=false")
	c.must("", "destination", "set", "tcp://10.9.0.100:80", "10.9.0.21:80", "--comment", "rack 2")
	c.agent.races = 2
	old("-E -t 10.9.0.100:80 -s rr", 0, "")
	old("-e -t 10.9.0.100:80 -r 10.9.0.21", 0, "")
	old("-d -t 10.9.0.100:80 -r 10.9.0.22:8080", 0, "")
	out := c.must("", "get")
	c.want("services", `  - service: tcp://10.9.0.100:80
    name: "web"
    vip: false
    scheduler: rr
    destinations:
      - {address: "10.9.0.21:80", comment: "rack 2", forward: droute, weight: 1}
`, out[strings.Index(out, "  - service"):])
	old("-D -t 10.9.0.100:80", 0, "")
	old("-D -t 10.9.0.100:80", 255, "No such service\n")
}

func TestIpvsadmDaemons(t *testing.T) {
	c := newCLI(t)
	_, errOut, code := c.run("", "ipvsadm", "--start-daemon", "master", "--mcast-interface", "eth0")
	if code != exitOK || !strings.Contains(errOut, "the agent starts and stops") || len(c.agent.writes) > 0 {
		t.Errorf("exit %d, %q, writes %v", code, errOut, c.agent.writes)
	}
}

// TestIpvsadmClearInAScript runs what scripts do at boot: with a new cluster, and again later.
func TestIpvsadmClearInAScript(t *testing.T) {
	c := newCLI(t)
	boot := func() (codes []int) {
		for _, line := range []string{"-C", "-A -t 10.9.0.100:80 -s rr", "-a -t 10.9.0.100:80 -r 10.9.0.21"} {
			_, errOut, code := c.run("", append([]string{"ipvsadm"}, strings.Fields(line)...)...)
			codes = append(codes, code)
			if line == "-C" && code != 0 && !strings.Contains(errOut, "-C would take away 1 of 1 services on all directors, so nothing was changed") {
				t.Errorf("-C: %q", errOut)
			}
		}
		return codes
	}
	if codes := boot(); !slices.Equal(codes, []int{0, 0, 0}) {
		t.Errorf("first boot: exit %v", codes)
	}
	before := c.agent.table
	if codes := boot(); !slices.Equal(codes, []int{255, 255, 255}) || !c.agent.table.Equal(before) {
		t.Errorf("second boot: exit %v, table %v", codes, c.agent.table.Document())
	}
}

func TestIpvsadmRestore(t *testing.T) {
	c := newCLI(t)
	c.must("timeouts: {udp: 5m}\n"+smallTable, "apply", "-f", "-")
	restore := func(rules string, want int, says ...string) {
		t.Helper()
		writes := len(c.agent.writes) + c.agent.races
		_, errOut, code := c.run(rules, "ipvsadm", "-R")
		if code != want || len(says) == 0 && errOut != "" {
			t.Errorf("exit %d, %q, want %d", code, errOut, want)
		}
		for _, text := range says {
			if !strings.Contains(errOut, text) {
				t.Errorf("%q does not say %q", errOut, text)
			}
		}
		if len(c.agent.writes) > writes+1 {
			t.Error("more than one write")
		}
	}
	restore("\ufeff# nothing\r\n", exitOK)
	restore("# ours\r-A -f 7\r", 2, "standard input has lines that end with CR alone", "nothing was changed")
	restore("-A -f 7\n-a -f 7 -r 10.9.0.21\n", 0)
	restore("-A -f 7\n-A -f 8\n", 0, "standard input:1: Service already exists")
	restore("-A -f 9\n-A -f 7\n", 255, "standard input:2: Service already exists")
	before := c.agent.table
	if before.Service(ipvs.ServiceMarked(ipvs.IPv4, 9)) == nil || before.Len() != 4 {
		t.Errorf("table %+v", before.Document())
	}
	restore("-A -f 10\n-A -f x\n", 2, "standard input:2: invalid fwmark value `x' specified", "nothing was changed")
	restore("--stop-daemon master\n-E -f 9 -M 255.0.0.0\n", 0, "the agent starts and stops", "standard input:2: netmask has no effect without -p")
	restore("-A -f 10\n-L\n", 2, "standard input:2: list does not change the table")
	restore("-C\n-A -f 10\n", 255, "would take away 4 of 4 services")
	if !c.agent.table.Equal(before) {
		t.Error("a refused restore changed the table")
	}
	c.agent.races = 1
	restore("-C\n-A -f 7 -s rr\n-a -f 7 -r 10.9.0.22\n-A -f 8\n-A -f 9\n", 0)
	if c.agent.table.Len() != 3 || c.agent.table.Timeouts().UDP != 300 {
		t.Errorf("table %+v", c.agent.table.Document())
	}
}

func TestIpvsadmWithoutAgent(t *testing.T) {
	c := newCLI(t)
	c.agent.err = api.NewProblem(api.NoLeader, "the cluster has no leader")
	if _, errOut, code := c.run("", "ipvsadm", "-A", "-f", "7"); code != exitFailed || !strings.Contains(errOut, "no leader") {
		t.Errorf("exit %d, %q", code, errOut)
	}
}

func TestIpvsadmHelp(t *testing.T) {
	c := newCLI(t)
	if out := c.must("", "ipvsadm", "--help"); !strings.Contains(out, "--start-daemon") {
		t.Errorf("help %q", out)
	}
	if out := c.must("", "ipvsadm", "-v"); !strings.HasPrefix(out, "ipvsadm v1.31 ") {
		t.Errorf("version %q", out)
	}
}

func TestCommandLine(t *testing.T) {
	for _, tt := range []struct{ argv, want []string }{
		{[]string{"/usr/local/bin/ipvs-ha", "get"}, []string{"get"}},
		{[]string{"/sbin/ipvsadm", "-L"}, []string{"ipvsadm", "-L"}},
		{nil, nil},
	} {
		if got := migrate.CommandLine(tt.argv); !slices.Equal(got, tt.want) {
			t.Errorf("%q: %q, want %q", tt.argv, got, tt.want)
		}
	}
}

// TestImportIpvsadm checks that apply reads what import prints.
func TestImportIpvsadm(t *testing.T) {
	c := newCLI(t)
	file := filepath.Join(t.TempDir(), "rules")
	const rules = "-A -t 10.9.0.100:80 -s rr\n-a -t 10.9.0.100:80 -r 10.9.0.21:80 -i\n-A -t 10.9.0.101:80 -s fast\n--set 0 0 60\n"
	if err := os.WriteFile(file, []byte(rules), 0o600); err != nil {
		t.Fatal(err)
	}
	out, errOut, code := c.run("", "import", "ipvsadm", file)
	if code != 1 || !strings.Contains(errOut, "the table is incomplete") || !strings.Contains(errOut, "rules:3: left out, with its real servers: Scheduler") {
		t.Errorf("exit %d, %q", code, errOut)
	}
	c.want("table", `timeouts: {udp: 1m}
services:
  - service: tcp://10.9.0.100:80
    scheduler: rr
    destinations:
      - {address: "10.9.0.21:80", forward: tunnel, weight: 1}
`, out)
	c.must(out, "apply", "-f", "-")
	c.must(c.must(strings.Replace(rules, "fast", "rr", 1), "import", "ipvsadm", "-", "-o", "json"), "apply", "-f", "-")
	for _, input := range []string{"", "# nothing\n", "ifconfig eth0 up\nipvsadm -C\n", "ipvsadm -A -t $VIP:80\n", "-A -f \x1b[2J\n"} {
		if out, errOut, code := c.run(input, "import", "ipvsadm", "-"); code != 1 || out != "" || errOut == "" || strings.Contains(errOut, "\x1b") {
			t.Errorf("%q: exit %d, %q, %q", input, code, out, errOut)
		}
	}
}

// TestImportIpvsadmNotesOnHealth also follows the advice, and checks that ipvsadm's own commands give none.
func TestImportIpvsadmNotesOnHealth(t *testing.T) {
	const healthy = "-A -t 10.9.0.100:80 -s rr\n-a -t 10.9.0.100:80 -r 10.9.0.20:80 -w 1\n"
	c := newCLI(t)
	table, notes, code := c.run(healthy, "import", "ipvsadm", "-")
	advice := strings.Split(notes, `"`)
	if code != exitOK || !strings.Contains(notes, "no health checks") || strings.Count(notes, "\n") != 1 || len(advice) != 5 {
		t.Fatalf("exit %d, %q", code, notes)
	}
	c.must(advice[1]+"\n"+table+"    "+advice[3]+"\n", "validate", "-f", "-")

	rules := healthy
	for i := range 12 {
		rules += fmt.Sprintf("-a -t 10.9.0.100:80 -r 10.9.0.%d:80 -w 0\n", 21+i)
	}
	_, notes, code = c.run(rules, "import", "ipvsadm", "-")
	if code != exitOK || !strings.Contains(notes, "clients: 10.9.0.21:80 in tcp://10.9.0.100:80, ") || !strings.Contains(notes, "10.9.0.30:80 in tcp://10.9.0.100:80 and 2 more;") {
		t.Errorf("exit %d, %q", code, notes)
	}
	if _, notes, code = c.run(rules, "ipvsadm", "-R"); code != exitOK || strings.Contains(notes, "health checks") || strings.Contains(notes, "ldirectord") {
		t.Errorf("ipvsadm -R: exit %d, %q", code, notes)
	}
	if _, notes, code = c.run("virtual=10.9.0.100:80\n\treal=10.9.0.21:80 gate\n", "import", "ipvsadm", "-"); code != 1 || !strings.Contains(notes, "add the health checks") {
		t.Errorf("ldirectord.cf: exit %d, %q", code, notes)
	}
}

func TestSavedRulesOfADirector(t *testing.T) {
	const rules = "-A -t 127.255.255.255:9 -s rr\n-a -t 127.255.255.255:9 -r 192.0.0.8:9 -g -w 1\n-A -t 10.9.0.100:80 -s rr\n"
	c := newCLI(t)
	for _, args := range []string{"ipvsadm -R", "ipvsadm -A -t 127.255.255.255:9", "import ipvsadm -"} {
		out, errOut, code := c.run(rules, strings.Fields(args)...)
		if out += c.must("", "get"); code != exitOK || !strings.Contains(errOut, "left out") || strings.Contains(out, "127.") || !strings.Contains(out, "10.9.0.100:80") {
			t.Errorf("%s: exit %d, %s%s", args, code, errOut, out)
		}
	}
}

func TestIpvsadmWithMarksOfLists(t *testing.T) {
	c := newCLI(t)
	add := func(mark string, added bool) {
		t.Helper()
		_, single, _ := c.run("", "ipvsadm", "-A", "-f", mark+"0")
		_, restored, _ := c.run("-A -f "+mark+"1\n", "ipvsadm", "-R")
		if table := c.must("", "get"); strings.Count(table, mark) != map[bool]int{true: 2}[added] || strings.Count(single+restored, "left out") != map[bool]int{false: 2}[added] {
			t.Errorf("%s: want added: %t\n%s%s%s", mark, added, single, restored, table)
		}
	}
	add("176901330", true)
	c.must("", "service", "add", "tcp://10.9.0.100:80,443")
	add("176901325", false)
	c.must("", "ipvsadm", "-a", "-f", "1769013300", "-r", "10.9.0.21")
	c.must("-a -f 1769013301 -r 10.9.0.21\n", "ipvsadm", "-R")
	if table := c.must("", "get"); strings.Count(table, "10.9.0.21") != 2 {
		t.Errorf("the operator's marks lack their servers:\n%s", table)
	}
}
