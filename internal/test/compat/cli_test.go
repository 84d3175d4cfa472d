package compat_test

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/test/compat"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func TestCompatFactsOfOutput(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	t.Parallel()
	n, server := servingNode(t)
	conf, err := os.ReadFile("testdata/keepalived.conf")
	must(t, err)
	n.file("keepalived.conf", string(conf))
	n.file("rules", "-A -t 192.0.2.100:80 -s rr\n")
	n.file("vips.yaml", "{sync: {group6: ff02::82}, vips: [{address: 192.0.2.1/24, network: inside}], services: []}")
	facts := compat.Facts{}
	observe := func(n *node, depth int, lines ...string) {
		for _, line := range lines {
			stdout, stderr, _ := n.run(strings.ReplaceAll(line, "SERVER", server) + " -o json")
			if len(stdout) == 0 {
				t.Fatalf("%s: %s", line, stderr)
			}
			addShape(t, facts, line, stdout, depth)
		}
	}
	n.ok(`POST /v1/tokens {"name": "ci", "role": "read", "addresses": ["127.0.0.1:7402"]}`)
	observe(n, whole, "get", "import keepalived keepalived.conf", "import keepalived keepalived.conf --config", "import ipvsadm rules")
	observe(n, 3, "plan -f vips.yaml")
	observe(n, whole, "validate -f vips.yaml", "validate -f rules")
	observe(n, 1, "get web", "status", "members", "events", "outages", "health", "check web SERVER", "why 192.0.2.50",
		"service list", "service show web", "token list", "prefer dev 70", "undrain dev", "history",
		"destination drain 192.0.2.22", "destination drained", "destination undrain 192.0.2.22",
		"service add fwmark://7", "service set fwmark://7 --scheduler sh",
		"destination add fwmark://7 192.0.2.21:0", "destination set fwmark://7 192.0.2.21:0 --weight 2",
		"destination delete fwmark://7 192.0.2.21:0", "service delete fwmark://7", "rollback", "apply -f table.yaml",
		"destination list", "members list", "vip list", "vip add 192.0.2.101", "vip delete 192.0.2.101",
		"backup dev.backup", "restore dev.backup --dry-run", "restore dev.backup")
	_, notes, _ := n.run("import keepalived keepalived.conf -o json")
	addShape(t, facts, "import keepalived, standard error", notes, whole)

	// One healthy director with a table in memory has neither connections nor faults.
	troubled := mockNode(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"faults": [{"code": "sync", "severity": "attention", "nodes": ["d1"]}],
			"nodes": [{"name": "d1", "role": "director", "state": "standby", "connections": {}, "sync_daemons": []}]}`)
	})
	observe(troubled, 2, "status sync", "status --check")

	follow := n.command("events --follow -o json")
	out, err := follow.StdoutPipe()
	must(t, err)
	background(t, follow)
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if strings.Contains(lines.Text(), `:"active"`) {
			addShape(t, facts, "events --follow", lines.Bytes(), 1)
			break
		}
	}
	facts.Check(t, "output.txt")
}

func TestCompatFactsOfExitStatuses(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	t.Parallel()
	facts := compat.Facts{}
	observe := func(n *node, situation string, lines ...string) {
		for _, line := range lines {
			_, stderr, status := n.run(line)
			t.Logf("%s: %d: %.100q", line, status, stderr)
			facts.Add("%s: %s: exit status %d", situation, line, status)
		}
	}
	n, _ := servingNode(t)
	n.file("empty.yaml", "services: []")
	n.file("invalid.yaml", "nonsense: 1")
	observe(n, "one director", "version", "status", "get", "reconcile", "apply -f table.yaml",
		"nonsense", "service", "get --nonsense", "get -o nonsense", "prefer dev", "agent",
		"plan -f empty.yaml", "plan -f empty.yaml --exit-code", "plan -f table.yaml --exit-code",
		"apply -f empty.yaml", "apply -f invalid.yaml", "apply -f missing.yaml", "apply -f table.yaml --if-revision 1",
		"service add tcp://192.0.2.100:80", "service delete nonsense", "transfer nonsense", "agent --check --config invalid.yaml",
		"validate -f table.yaml", "validate -f invalid.yaml", "validate",
		"ipvsadm --nonsense", "ipvsadm -D -f 9")
	observe(n, "the kernel lacks a scheduler", "service add fwmark://9 --scheduler "+missingScheduler,
		"service add fwmark://9 --force --scheduler "+missingScheduler)
	n.await("GET /v1/status", `"code":"no-scheduler","severity":"attention"`) // at first it is a note
	observe(n, "the kernel lacks a scheduler", "status --check")
	observe(mockNode(t, func(w http.ResponseWriter, _ *http.Request) { // a real agent reports a busy machine
		fmt.Fprint(w, `{"leader": "d1", "serving": {"node": "d1"}, "faults": []}`)
	}), "no faults", "status --check")
	observe(newNode(t), "no agent", "status", "status --check", "service add fwmark://7")
	observe(mockNode(t, func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		panic(http.ErrAbortHandler)
	}), "the agent hangs up", "get", "service add fwmark://7")

	// The binary can run as a witness, which leaves this host's kernel alone.
	w := newNode(t)
	w.file("witness.yaml", fmt.Sprintf("{node: w, role: witness, data_dir: %q, api: {socket: %q}, cluster: {name: dev, address: %s, join: [%s]}}",
		w.cfg.DataDir, w.cfg.API.Socket, w.cfg.Cluster.Address, n.cfg.Cluster.Address))
	const witness = "agent --config witness.yaml"
	stop := func(situation string, provoke func(pid int)) {
		cmd := w.command(witness)
		background(t, cmd)
		w.await("GET /v1/table", "services")
		provoke(cmd.Process.Pid)
		_ = cmd.Wait()
		facts.Add("%s: %s: exit status %d", situation, witness, cmd.ProcessState.ExitCode())
	}
	stop("SIGTERM", func(pid int) { must(t, unix.Kill(pid, unix.SIGTERM)) })
	stop("the disk fails", func(pid int) {
		page := uint64(os.Getpagesize()) // raft's write fails, but a test write succeeds, so a restart may help
		must(t, unix.Prlimit(pid, unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: page, Max: page}, nil))
		n.send(`POST /v1/changes?wait=none {"changes": [{"op": "delete-service", "key": "fwmark://9"}]}`)
	})
	must(t, os.Truncate(filepath.Join(w.cfg.DataDir, "node.json"), 1))
	observe(w, "damaged data directory", witness)
	facts.Check(t, "exits.txt")
}
