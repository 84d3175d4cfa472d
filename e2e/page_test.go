package e2e_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const pageService = "tcp://10.9.0.100:80"

// A pageScene is what an agent tells the web page at one moment, and what ipvsadm says then. The guest has no browser,
// so the tests of internal/api/web replay these scenes. To record them again:
//
//	make e2e RUN=TestPageOnIPVS | sed -n 's/.* scene: //p' >internal/api/web/testdata/ipvs.jsonl
type pageScene struct {
	Name    string                     `json:"name"`
	Owner   string                     `json:"owner"`
	Standby string                     `json:"standby"`
	Kernel  map[string]kernelServer    `json:"kernel"`  // by address
	Stream  map[string]json.RawMessage `json:"stream"`  // by the kind of message
	Answers map[string]json.RawMessage `json:"answers"` // by path
}

// A kernelServer has the counters of a real server, as ipvsadm prints them.
type kernelServer struct {
	Active        uint64 `json:"active"`
	Connections   uint64 `json:"connections"`
	IncomingBytes uint64 `json:"incoming_bytes"`
}

// TestPageOnIPVS compares the counters and the connection sync that the page gets with the kernels. It logs each scene.
func TestPageOnIPVS(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Full)
	l := newLab(t, aPair, owning(checkedTable), withProfile("wan"), checkedServers(pairVIP)).begin()
	l.awaitChecked(l.nodes[0])
	first := l.owner()
	second := l.others(first)[0]

	const held = 24
	for range held {
		conn, err := connect(l.client, netip.AddrPortFrom(l.vip, 80))
		must(t, err)
		defer conn.Close()
		must(t, conn.Ping(comeLimit))
	}
	l.awaitTraffic(second, held)
	l.awaitScene("traffic", first, second, func(s api.Status, service api.ServiceState) bool {
		return inSync(s) && service.ConnectionsPerSecond > 0
	})

	// Only counters that stand still can equal those that ipvsadm prints a moment later.
	l.come.close()
	l.awaitCounters("rest", first, second, held)

	first.mustHA("transfer", second.name)
	l.awaitOther(first)
	l.awaitCounters("moved", second, first, held)

	first.kill(syscall.SIGKILL)
	l.awaitScene("lost", second, first, func(s api.Status, _ api.ServiceState) bool {
		return slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return n.State == api.StateUnreachable })
	})
}

// inSync reports whether each half of a pair runs one daemon, and the standby has the connections and gets new ones.
func inSync(s api.Status) bool {
	return !slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool {
		sends := n.State == api.StateActive && len(n.SyncPaths) == 1 && n.SyncPaths[0].DelayMS > 0
		knows := n.State == api.StateStandby && n.Connections != nil && n.Connections.Known
		return len(n.SyncDaemons) != 1 || !sends && !knows
	})
}

// awaitCounters waits until the page gets the owner's counters, and hears that the standby has the held connections.
func (l *lab) awaitCounters(name string, owner, standby *node, held int) {
	l.t.Helper()
	l.awaitScene(name, owner, standby, func(s api.Status, service api.ServiceState) bool {
		kernel := owner.kernelServers()
		differs := func(d api.DestinationState) bool {
			return kernel[d.Address.String()] != kernelServer{uint64(d.Active), d.Totals.Connections, d.Totals.IncomingBytes}
		}
		atRest := service.Open == uint64(held) && service.ConnectionsPerSecond == 0 && service.States.Up == len(l.servers)
		return inSync(s) && atRest && !slices.ContainsFunc(service.Destinations, differs)
	})

	if copies := strings.Count(l.runIn(standby.ns, "ipvsadm", "-Lnc"), "ESTABLISHED"); copies < held {
		l.t.Errorf("%s is said to have the connections, but its kernel has %d of %d", standby.name, copies, held)
	}
}

// awaitScene logs the first scene whose status and service fit.
func (l *lab) awaitScene(name string, owner, standby *node, fits func(api.Status, api.ServiceState) bool) {
	l.t.Helper()
	l.await("scene "+name, func() error {
		scene := pageScene{Name: name, Owner: owner.name, Standby: standby.name, Answers: map[string]json.RawMessage{}}
		scene.Stream = owner.pageStream()
		key := url.QueryEscape(pageService)
		for _, path := range []string{"whoami", "history", "timeline", "services?service=" + key, "service?key=" + key} {
			body := owner.askAsPage(path)
			text, err := io.ReadAll(body)
			body.Close()
			must(l.t, err)
			scene.Answers[strings.Split(path, "?")[0]] = text
		}
		scene.Kernel = owner.kernelServers()

		var status api.Status
		var report api.ServicesReport
		must(l.t, json.Unmarshal(scene.Stream["status"], &status))
		if err := json.Unmarshal(scene.Answers["services"], &report); err != nil || len(report.Services) != 1 {
			return fmt.Errorf("the services are %s", scene.Answers["services"])
		}
		text, err := json.Marshal(scene)
		must(l.t, err)
		if !fits(status, report.Services[0]) {
			return fmt.Errorf("%s", text)
		}
		l.t.Logf("scene: %s", text)
		return nil
	})
}

// pageStream returns the first status and the first services of the page's stream.
func (n *node) pageStream() map[string]json.RawMessage {
	body := n.askAsPage("stream?sort=trouble&limit=200")
	defer body.Close()

	messages := map[string]json.RawMessage{}
	kind := ""
	for lines := bufio.NewReader(body); len(messages) < 2; {
		line, err := lines.ReadString('\n')
		must(n.lab.t, err)
		switch field, value, _ := strings.Cut(strings.TrimSpace(line), ": "); {
		case field == "event":
			kind = value
		case field == "data" && (kind == "status" || kind == "services"):
			messages[kind] = json.RawMessage(value)
		}
	}
	return messages
}

func (n *node) askAsPage(path string) io.ReadCloser {
	request, err := http.NewRequestWithContext(n.lab.t.Context(), http.MethodGet, "/v1/"+path, nil)
	must(n.lab.t, err)
	answer, err := n.client().RoundTrip(request)
	must(n.lab.t, err)
	return answer.Body
}

// kernelServers returns the counters of the real servers of pageService.
func (n *node) kernelServers() map[string]kernelServer {
	column := func(index int, options ...string) map[string]uint64 {
		values := map[string]uint64{}
		for line := range strings.Lines(n.lab.runIn(n.ns, "ipvsadm", append([]string{"-Ln", "-t", pairVIP + ":80"}, options...)...)) {
			if fields := strings.Fields(line); len(fields) > index && fields[0] == "->" {
				if value, err := strconv.ParseUint(fields[index], 10, 64); err == nil { // otherwise the heading
					values[fields[1]] = value
				}
			}
		}
		return values
	}

	connections := column(2, "--stats", "--exact")
	incoming := column(5, "--stats", "--exact")
	servers := map[string]kernelServer{}
	for address, active := range column(4) {
		servers[address] = kernelServer{active, connections[address], incoming[address]}
	}
	return servers
}
