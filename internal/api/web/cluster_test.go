package web_test

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiserver"
	"github.com/ipvs-ha/ipvs-ha/internal/api/web"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// cluster pretends to be an agent in a cluster of three directors.
type cluster struct {
	api.Agent // nil: the page does not use the other methods

	mu       sync.Mutex
	status   api.Status
	events   []api.Event
	services []api.ServiceState
	history  []api.Revision
	drains   []ipvs.Drain
	writes   []api.Write
	asked    []string
	timeline string // the response from /v1/timeline; empty: derived from the events
	caller   string // the response from /v1/whoami; empty: an admin

	// intercept gets each request of the page first. If it returns neither an answer nor an error, the agent answers.
	intercept func(*http.Request) (*http.Response, error)

	// unserved says what the clients of some groups get, and why. Those of the others are served.
	unserved map[string]verdict

	// tableServers are the only real servers that the table lists.
	tableServers map[ipvs.ServiceKey][]ipvs.Destination
}

// A verdict has the fields Clients and Why of an api.GroupSummary.
type verdict struct{ clients, why string }

func newCluster(services int) *cluster {
	c := &cluster{status: api.Status{Cluster: "lb", Leader: "d1", Revision: 128, Services: services, VIPCount: 4}}
	c.status.Judgement = &api.Judgement{State: api.JudgedOK, Service: api.ServiceFull}
	for i, name := range []string{"d1", "d2", "d3"} {
		c.status.Nodes = append(c.status.Nodes, api.NodeStatus{
			Name: name, Address: fmt.Sprintf("10.9.0.%d:7400", 11+i),
			Role: api.RoleDirector, State: api.StateStandby, Eligible: true, Voter: true, AppliedRevision: 128,
			SyncDaemons: []ipvs.Daemon{{State: ipvs.Backup}}, Preference: 50, Fence: "shut",
		})
	}
	c.serve("d1", 3*24*time.Hour, "elected when the cluster started")
	names := []string{"web", "web-plain", "dns", "mail", "shop", "", "voice"}
	ports := []uint16{443, 80, 53, 25, 443, 8443, 5060}
	for i := range services {
		k := i % len(names)
		address := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 9, byte(i / 250), byte(1 + i%250)}), ports[k])
		s := api.ServiceState{Service: ipvs.ServiceAt(ipvs.TCP, address), Name: names[k], Scheduler: "wlc", Servers: 2 + k%3, Up: 2 + k%3}
		if names[k] == "dns" {
			s.Service.Protocol = ipvs.UDP
		}
		for j := range s.Servers {
			s.Destinations = append(s.Destinations, api.DestinationState{
				Address: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 1, byte(k), byte(21 + j)}), address.Port()), State: api.ServerUp, Since: time.Now().Add(-50 * time.Hour),
				Weight: 1, Serving: 1, Active: uint32(140 * (k + j + 1)), ConnectionsPerSecond: uint64(9 * (k + j + 1)),
			})
		}
		c.services = append(c.services, s)
	}
	return c
}

// serve makes node the active director.
func (c *cluster) serve(node string, since time.Duration, cause string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status.Serving = &api.Serving{Node: node, Seconds: int64(since / time.Second), Cause: cause}
	c.status.Nodes = slices.Clone(c.status.Nodes)
	for i := range c.status.Nodes {
		n := &c.status.Nodes[i]
		if n.Serving, n.VIPCount, n.SyncDaemons = nil, 0, []ipvs.Daemon{{State: ipvs.Backup}}; n.State == api.StateActive {
			n.State = api.StateStandby
		}
		if n.Name == node {
			n.State, n.Serving, n.VIPCount, n.SyncDaemons = api.StateActive, c.status.Serving, c.status.VIPCount, []ipvs.Daemon{{State: ipvs.Master}}
		}
	}
	at := time.Now().Add(-since).UTC()
	c.events = append(c.events, api.Event{
		ID: fmt.Sprintf("%s-%d", node, at.UnixMicro()), Time: at, Node: node, Kind: "active", Cause: cause, From: "lease ended",
		Steps: []api.Step{{Name: "elected", MS: 12}, {Name: "VIPs up", MS: 9}}, TotalMS: 21,
	})
}

// lose makes a node unreachable.
func (c *cluster) lose(node string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status.Nodes = slices.Clone(c.status.Nodes)
	for i, n := range c.status.Nodes {
		if n.Name == node {
			c.status.Nodes[i] = api.NodeStatus{Name: node, Address: n.Address, Role: n.Role, State: api.StateUnreachable, Errors: []api.ObjectError{{Message: "connection refused"}}}
		}
	}
	c.status.Faults = append(slices.Clone(c.status.Faults), api.Fault{
		Code: "unreachable", Severity: api.Attention, Nodes: []string{node},
		Message: "cannot be reached; with 2 of 3 voting nodes left, losing one more stops traffic and blocks changes", Remedy: "start the agent there, or repair the network",
	})
	c.status.Judgement = &api.Judgement{State: api.JudgedAttention, Service: api.ServiceFull, Title: "1 fault needs attention"}
}

// fail makes all directors stop serving.
func (c *cluster) fail() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status.Serving, c.status.Nodes = nil, slices.Clone(c.status.Nodes)
	for i := range c.status.Nodes {
		c.status.Nodes[i].Serving = nil
	}
	c.status.Faults = []api.Fault{{Code: "no-ipvs", Severity: api.Outage, Nodes: []string{"d2", "d3"}, Message: "the kernel has no IPVS", Remedy: "run: modprobe ip_vs"}}
	c.status.Judgement = &api.Judgement{State: api.JudgedOutage, Service: api.ServiceNone, Title: "Nobody serves", Cause: c.status.Faults[0].Cause()}
	c.unserved = map[string]verdict{api.DefaultGroup: {api.ClientsNotServed, "the kernel has no IPVS"}}
}

// judge sets the agent's judgement of the cluster, and of the groups whose clients are not served.
func (c *cluster) judge(j api.Judgement, unserved map[string]verdict) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status.Judgement = &j
	c.unserved = unserved
}

// set sets the state of a service's destination.
func (c *cluster) set(service, server int, state, reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.services[service]
	s.Destinations = slices.Clone(s.Destinations)
	d := &s.Destinations[server]
	d.State, d.Reason, d.Since, d.Serving = state, reason, time.Now(), 0
	if state == api.ServerUp {
		d.Serving = d.Weight
	}
	down := 0
	for _, d := range s.Destinations {
		if d.State == api.ServerDown {
			down++
		}
	}
	s.Up, s.Fault = 0, ""
	for _, d := range s.Destinations {
		if d.Serving > 0 {
			s.Up++
		}
	}
	if down > 0 {
		s.Fault = fmt.Sprintf("%d of %d servers down", down, s.Servers)
	}
}

func (c *cluster) Status(context.Context) (api.Status, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	status := c.status
	groups := append([]api.GroupSummary{clients.Default(status)}, status.Groups...)
	for i, g := range groups {
		if g.VIPCount > 0 {
			groups[i].Clients = cmp.Or(c.unserved[g.Name].clients, api.ClientsServed)
			groups[i].Why = c.unserved[g.Name].why
		}
	}
	status.Default = &groups[0]
	status.Groups = groups[1:]
	return status, nil
}

func (c *cluster) ServiceRecord(context.Context) spans.Record {
	c.mu.Lock()
	defer c.mu.Unlock()

	record := spans.Record{Now: time.Now()}
	for _, n := range c.status.Nodes {
		record.Members = append(record.Members, spans.Member{Name: n.Name})
	}
	for _, e := range c.events {
		record.Events = append(record.Events, spans.Event{
			Number: api.EventNumber(e.ID), Time: e.Time, Node: e.Node, Kind: e.Kind, Cause: e.Cause, Groups: e.Groups, OneOwner: e.OneOwner,
		})
	}
	return record
}

func (c *cluster) Events(_ context.Context, q api.EventQuery) (answer api.Events, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.events {
		if api.EventNumber(e.ID) > q.Since.Of(e.Node) {
			answer.Events = append(answer.Events, e)
		}
	}
	return answer, nil
}

func (c *cluster) Services(_ context.Context, q api.ServicesQuery) (api.ServicesReport, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	report := api.ServicesReport{Node: "d1", Revision: c.status.Revision, Time: time.Now()}
	for i, s := range c.services {
		if q.Service != "" && q.Service != s.Service.String() || !q.Matches(entryOf(s)) {
			continue
		}
		for _, d := range s.Destinations {
			s.States.Add(d.State, d.Serving)
		}
		wave := 1 + .4*math.Sin(float64(time.Now().UnixMilli())/9000+float64(i))
		for _, d := range s.Destinations {
			s.Open += uint64(d.Active)
			if d.Serving > 0 {
				s.ConnectionsPerSecond += uint64(float64(d.ConnectionsPerSecond) * wave)
			}
		}
		s.IncomingBytesPerSecond, s.OutgoingBytesPerSecond = 21000*s.ConnectionsPerSecond, 190000*s.ConnectionsPerSecond
		if q.Service == "" {
			s.Destinations = nil
		}
		if report.Total++; s.Fault != "" {
			report.Trouble++
		} else if q.Trouble {
			continue
		}
		report.Services = append(report.Services, s)
	}
	if q.Sort == api.OrderTrouble {
		slices.SortStableFunc(report.Services, func(x, y api.ServiceState) int {
			return cmp.Compare(float64(x.Up)/float64(x.Servers), float64(y.Up)/float64(y.Servers))
		})
	}
	report.Services = report.Services[:min(len(report.Services), cmp.Or(q.Limit, api.DefaultServices))]
	return report, nil
}

// entryOf returns s as a table has it.
func entryOf(s api.ServiceState) *ipvs.Service {
	entry := &ipvs.Service{Key: s.Service, Name: s.Name}
	for _, d := range s.Destinations {
		entry.Destinations = append(entry.Destinations, ipvs.Destination{Addr: d.Address, Name: d.Name})
	}
	return entry
}

func (c *cluster) Table(context.Context, bool) (api.TableView, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var d ipvs.Document
	for _, s := range c.services {
		d.Services = append(d.Services, ipvs.Service{
			Key: s.Service, Name: s.Name, Scheduler: s.Scheduler, SNAT: ipvs.SNAT{Auto: s.Service.IsList()}, Destinations: c.tableServers[s.Service],
		})
	}
	table, err := d.Table()
	return api.TableView{Table: table, Revision: c.status.Revision}, err
}

func (c *cluster) History(context.Context) ([]api.Revision, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.history, nil
}

func (c *cluster) Confirm(_ context.Context, revision uint64) error {
	c.ask("confirm %d", revision)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.history = slices.Clone(c.history)
	c.history[len(c.history)-1].Confirm = 0
	return nil
}

func (c *cluster) Write(_ context.Context, w api.Write) (api.WriteResult, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.writes = append(c.writes, w); len(c.writes) == 1 {
		return api.WriteResult{}, api.NewProblem(api.NoLeader, "the cluster has no leader")
	}
	return api.WriteResult{Revision: 129, Changed: true}, nil
}

func (c *cluster) Drains(context.Context) (list []api.DrainedServer, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, d := range c.drains {
		one := api.DrainedServer{Drain: d}
		for _, s := range c.services {
			covered := func(server api.DestinationState) bool { return d.Target().Covers(s.Service, server.Address) }
			if slices.ContainsFunc(s.Destinations, covered) {
				one.Services = append(one.Services, s.Service)
			}
		}
		list = append(list, one)
	}
	return list, nil
}

func (c *cluster) Plan(_ context.Context, p api.Proposal) (api.Plan, error) {
	if p.Drain != nil {
		return api.Plan{Warnings: []api.Warning{{Message: "the last is " + p.Drain.Target().String()}}}, nil
	}
	return api.Plan{VIPs: &api.VIPChange{Removed: []netip.Addr{netip.MustParseAddr("10.9.0.1")}}}, nil
}

func (c *cluster) DrainServer(_ context.Context, d ipvs.Drain) (api.DrainResult, error) {
	c.ask("drain %s %q", d.Target(), d.Reason)
	if d.Deadline.Set {
		c.ask("deadline %s", d.Deadline.After)
	}
	c.set(0, 1, api.ServerDrained, "")
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drains = []ipvs.Drain{d}
	d.Since = time.Now()
	servers := slices.Clone(c.services[0].Destinations)
	servers[1].ServerPhase = api.ServerPhase{Phase: ipvs.PhaseLeaving, Deadline: d.End()}
	servers[1].PersistentClients = 4
	c.services[0].Destinations = servers
	return api.DrainResult{Deadline: d.End()}, nil
}

func (c *cluster) UndrainServer(_ context.Context, t ipvs.Target) (api.DrainResult, error) {
	c.ask("undrain %s", t)
	c.set(0, 1, api.ServerUp, "")
	return api.DrainResult{}, nil
}

func (c *cluster) Transfer(_ context.Context, node string) error {
	c.ask("transfer %s", node)
	c.serve(node, 0, "an operator asked for it")
	return nil
}

func (c *cluster) TransferGroup(_ context.Context, group, node string) error {
	c.ask("transfer %s to %s", group, node)
	return nil
}

func (c *cluster) LocalNames() ipvs.LocalNames { return nil }
func (c *cluster) Record(api.Event)            {}

func (c *cluster) ask(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asked = append(c.asked, fmt.Sprintf(format, args...))
}

// link serves the page of c, as the ui command does, and returns the link that opens it.
func (c *cluster) link(t *testing.T) (link string) {
	t.Helper()
	dir, err := os.MkdirTemp("", "") // t.TempDir may be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "api.sock")
	ctx, cancel := context.WithCancel(context.Background())
	server, ended := apiserver.NewServer(c, nil), make(chan error, 1)
	go func() { ended <- server.Run(ctx, path) }()
	<-server.Listening()
	local := web.NewLocal(passport{c, apiclient.NewClient("unix://" + path)}, nil)
	page := httptest.NewServer(local)
	t.Cleanup(func() {
		page.CloseClientConnections()
		page.Close()
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		os.RemoveAll(dir)
	})
	return local.URL(page.Listener.Addr())
}

// passport reports who the caller is and a fixed timeline, and passes all other requests to the agent.
type passport struct {
	*cluster
	agent http.RoundTripper
}

func (p passport) RoundTrip(r *http.Request) (*http.Response, error) {
	p.mu.Lock()
	intercept := p.intercept
	p.mu.Unlock()
	if intercept != nil {
		if answer, err := intercept(r); answer != nil || err != nil {
			return answer, err
		}
	}

	body := map[string]string{"/v1/whoami": p.caller, "/v1/timeline": p.timeline}[r.URL.Path]
	if body == "" {
		return p.agent.RoundTrip(r)
	}
	return answerWith(http.StatusOK, body), nil
}

func answerWith(status int, json string) *http.Response {
	answer := httptest.NewRecorder()
	answer.Header().Set("Content-Type", "application/json")
	answer.WriteHeader(status)
	_, _ = io.WriteString(answer, json)
	return answer.Result()
}
