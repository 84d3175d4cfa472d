package cli

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/table"
)

func TestDrainServer(t *testing.T) {
	c := newCLI(t)
	t.Setenv("TZ", "UTC")
	c.must(smallTable, "apply", "-f", "-")
	c.want("drain", "10.9.0.21 is drained: tcp://10.9.0.100:80\n", c.must("", "destination", "drain", "10.9.0.21", "-m", "new disk"))
	c.want("drain of a port", "10.9.0.22:80 in tcp://10.9.0.100:80 is drained\n",
		c.must("", "destination", "drain", "10.9.0.22:80", "--service", "tcp://10.9.0.100:80"))
	yaml := c.must("", "get")
	c.want("get", "# revision 1\n# drained: 10.9.0.21, 10.9.0.22:80 in tcp://10.9.0.100:80; see: ipvs-ha destination drained\n"+smallTable, yaml)
	c.want("apply of that", "no change: revision 1\n", c.must(yaml, "apply", "-f", "-"))
	since := time.Unix(1e9, 0).Local().Format(time.DateTime + " MST")
	zone := strings.Repeat(" ", len(since)-len(time.DateTime))
	c.want("drained", `SERVER                               SINCE`+zone+`                BY   REASON    SERVICES
10.9.0.21                            `+since+`  ann  new disk  tcp://10.9.0.100:80
10.9.0.22:80 in tcp://10.9.0.100:80  `+since+`  ann  -         tcp://10.9.0.100:80
`, c.must("", "destination", "drained"))
	if out := c.must("", "destination", "drained", "-o", "json"); !strings.Contains(out, `"reason": "new disk"`) {
		t.Errorf("drained -o json: %s", out)
	}
	c.want("undrain", "10.9.0.21 is not drained any more: tcp://10.9.0.100:80\n", c.must("", "destination", "undrain", "10.9.0.21"))
	if n := len(c.agent.drains.List()); n != 1 {
		t.Errorf("%d drains after one undrain, want 1", n)
	}
	c.agent.still = "the kernel of d1 does not answer"
	if _, errOut, code := c.run("", "destination", "drain", "10.9.0.21"); code != exitPending || errOut != "ipvs-ha: 10.9.0.21 may still get new connections: the kernel of d1 does not answer\n" {
		t.Errorf("a drain that has no effect yet: exit %d, %q", code, errOut)
	}
}

func TestDrainServerWaits(t *testing.T) {
	table.CountInterval = time.Millisecond
	t.Cleanup(func() { table.CountInterval = time.Second })
	c := newCLI(t)
	c.must(smallTable, "apply", "-f", "-")
	c.agent.counts = []api.Connections{{Node: "d1", Open: 12, Receiving: 1}, {Node: "d1", Open: 12}, {Node: "d1", Open: 12}, {}, {Node: "d2", Open: 1}, {Node: "d2"}}
	c.want("drain --wait", `10.9.0.21 is drained: tcp://10.9.0.100:80
open connections: 12; d1 still sends new ones
open connections: 12
cannot count the connections: no director is active
check the nodes with: ipvs-ha status
open connections: 1
open connections: 0
`, c.must("", "destination", "drain", "10.9.0.21", "--wait"))

	// An interrupt leaves the drain in place.
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	c.agent.counts, c.agent.counted = []api.Connections{{Node: "d1", Open: 3}}, func() { time.AfterFunc(10*time.Millisecond, interrupt) }
	var out, errOut bytes.Buffer
	code := run(ctx, unlinked, []string{"destination", "drain", "10.9.0.22:80", "--service", "tcp://10.9.0.100:80", "--wait"}, strings.NewReader(""), &out, &errOut)
	c.want("interrupted", "ipvs-ha: interrupted; 10.9.0.22:80 in tcp://10.9.0.100:80 stays drained; to end the drain, run: ipvs-ha destination undrain 10.9.0.22:80 --service tcp://10.9.0.100:80\n", errOut.String())
	if n := len(c.agent.drains.List()); code != exitPending || n != 2 {
		t.Errorf("exit %d and %d drains after an interrupt, want %d and 2", code, n, exitPending)
	}
	// The timeout also applies to the drain itself, which must succeed.
	if _, errOut, code := c.run("", "destination", "drain", "10.9.0.21", "--wait", "--timeout", "3s"); code != exitPending || !strings.Contains(errOut, "timed out; 10.9.0.21 stays drained") {
		t.Errorf("timed out: exit %d, %q", code, errOut)
	}
}

func TestDrainServerWaitsForPersistentClients(t *testing.T) {
	table.CountInterval = time.Millisecond
	t.Cleanup(func() { table.CountInterval = time.Second })
	c := newCLI(t)
	const table = "persistent_clients: stay\n" + smallTable
	c.must(table, "apply", "-f", "-")
	c.want("get", "# revision 1\n"+table, c.must("", "get"))
	c.agent.counts = []api.Connections{{Node: "d1", Open: 1, PersistentClients: 2}, {Node: "d1", PersistentClients: 1}, {Node: "d1"}}
	out, errOut, code := c.run("", "destination", "drain", "10.9.0.21", "--wait")
	c.want("drain --wait", `10.9.0.21 is drained: tcp://10.9.0.100:80
open connections: 1; persistent clients: 2
open connections: 0; persistent clients: 1
open connections: 0
`, out)
	if code != 0 || strings.Count(errOut, "--deadline") != 1 {
		t.Errorf("exit %d, %q", code, errOut)
	}
}

func TestDrainServerRefuses(t *testing.T) {
	c := newCLI(t)
	for args, says := range map[string]string{
		"drain":                               "SERVER is missing",
		"drain web1":                          `"web1" is neither an IP address nor ADDRESS:PORT, and no destination has that name`,
		"drain 224.0.0.1":                     "not a unicast address",
		"drain 10.9.0.21 --service web://1":   "must be tcp, udp",
		"undrain 10.9.0.21:x":                 "neither an IP address",
		"drain 10.9.0.21 --deadline soon":     "for example 5m",
		"drain 10.9.0.21 --deadline -1s":      "from 0 (now)",
		"drain 10.9.0.21 --deadline=":         "from 0 (now)",
		"drain 10.9.0.21 --deadline 32d":      "to 744h",
		"drained -o wide":                     "table, json or yaml",
		"drain 10.9.0.21 -m " + longText(257): "the limit is 256",
	} {
		if _, errOut, code := c.run("", append([]string{"destination"}, strings.Fields(args)...)...); code != exitUsage || !strings.Contains(errOut, says) {
			t.Errorf("%s: exit %d, %q; want %q", args, code, errOut, says)
		}
	}
}

func TestANameDrainsBothFamilies(t *testing.T) {
	table.CountInterval = time.Millisecond
	t.Cleanup(func() { table.CountInterval = time.Second })
	c := newCLI(t)
	c.must(`services:
  - {service: "udp://10.9.0.100:53", destinations: [{address: 10.9.0.21, name: one}, {address: 10.9.0.22, name: two}]}
  - {service: "udp://10.9.0.101:53", destinations: [{address: 10.9.0.23, name: two}]}
  - {service: "udp://[fd00::100]:53", destinations: [{address: "fd00::21", name: one}]}
`, "apply", "-f", "-")
	c.agent.counts = []api.Connections{{Node: "d1"}, {Node: "d1", Open: 2}, {Node: "d1"}}
	out, errOut, code := c.run("", "destination", "drain", "one", "--wait")
	c.want("drain", "one (10.9.0.21, fd00::21) is drained: udp://10.9.0.100:53, udp://[fd00::100]:53\nopen connections: 2\nopen connections: 0\n", out)
	if code != 0 || !strings.Contains(errOut, "--deadline") {
		t.Errorf("the wait for UDP flows: exit %d, %q", code, errOut)
	}
	c.must("", "destination", "drain", "one", "--deadline", "5 min")
	if out := c.must("", "destination", "drained"); strings.Count(out, session.Zoned(time.Unix(1e9+300, 0))) != 2 {
		t.Errorf("the list lacks a deadline:\n%s", out)
	}
	c.must("", "destination", "undrain", "one")
	if _, errOut, _ := c.run("", "destination", "drain", "two"); !strings.Contains(errOut, "use the address") || len(c.agent.drains.List()) > 0 {
		t.Errorf("a name of two hosts: %q; left: %v", errOut, c.agent.drains.List())
	}
}

func longText(bytes int) string { return strings.Repeat("x", bytes) }
