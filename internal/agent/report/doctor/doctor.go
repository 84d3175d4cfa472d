// Package doctor examines a host, its configuration, the ways to the other members and the real servers, whether or
// not an agent runs. It changes nothing, and contacts only members and the table's servers. What it cannot check, it
// reports with the code fault.Unchecked.
package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	agentTime = 10 * time.Second // for the agent's answers
	recheck   = 2 * time.Second  // status must still show a fault after this time: a failover takes less
)

// Options say what to examine.
type Options struct {
	Config  string         // path of the configuration
	Socket  string         // of the agent, if the configuration cannot be read
	Table   *ipvs.Document // nil: the cluster's
	Wait    time.Duration  // for doctor or an agent to answer on the other hosts
	Version string         // of this program
}

// An Area is a group of checks with their findings, most serious first.
type Area struct {
	Name     string
	Findings []api.Fault
	Facts    []string // what doctor shows without judging it
}

// An exam is one run. Its fields do not change while the areas are checked.
type exam struct {
	Options
	cfg       *configs.Config // nil: unknown
	status    *api.Status     // nil: no agent answers
	members   []api.Member
	peers     []member // the other members
	drains    []api.DrainedServer
	table     *ipvs.Table // nil: unknown
	unstarted bool        // no agent has ever run on this host
}

// findings collects those of one area.
type findings []api.Fault

// add adds a finding with the severity and the remedy of its code, and returns it for changes.
func (l *findings) add(code fault.Code, object, format string, args ...any) *api.Fault {
	f := reply.Fault(code, fmt.Sprintf(format, args...))
	f.Object = object
	*l = append(*l, f)
	return &(*l)[len(*l)-1]
}

// unchecked adds a check that the operator can make possible.
func (l *findings) unchecked(object, why, remedy string) {
	l.add(fault.Unchecked, object, "%s", why).Remedy = remedy
}

// beyond adds a check that doctor cannot make here or yet, through nobody's fault.
func (l *findings) beyond(object, why, remedy string) {
	f := l.add(fault.Unchecked, object, "%s", why)
	f.Severity, f.Remedy = api.Note, remedy
}

const asRoot = "run doctor as root"

// Run returns the areas that concern this node. checkFiles reads the files that a configuration names.
func Run(ctx context.Context, o Options, checkFiles func(configs.Config) error) ([]Area, error) {
	e := &exam{Options: o}
	if o.Table != nil {
		table, err := o.Table.Table()
		if err != nil {
			return nil, err
		}
		e.table = &table
	}
	areas := []Area{{Name: "configuration", Findings: e.readConfig(checkFiles)}}
	client := apiclient.NewClient("unix://" + e.Socket)
	defer client.Close()
	cluster, asked := e.askAgent(ctx, client), time.Now()
	areas[0].Findings = append(areas[0].Findings, e.findPeers(ctx)...)

	checks := []struct {
		name     string
		director bool // a witness needs none of it
		check    func(context.Context) findings
	}{
		{"interfaces", false, e.interfaces},
		{"capabilities", true, e.capabilities},
		{"modules", true, e.modules},
		{"sysctls", true, e.sysctls},
		{"fence", true, e.fence},
		{"firewall", false, nil},
		{"hooks", false, e.hooks},
		{"ports", false, nil},
		{"differences", false, nil},
		{"real servers", true, e.servers},
	}
	found := make([]findings, len(checks))
	var ports, differences findings
	var wg sync.WaitGroup
	wg.Go(func() { ports, differences = e.visitMembers(ctx) })
	for i, c := range checks {
		if c.check != nil && !(c.director && e.witness()) {
			wg.Go(func() { found[i] = c.check(ctx) })
		}
	}
	lacks := e.lacks()
	wg.Wait()
	open := !slices.ContainsFunc(ports, func(f api.Fault) bool { return f.Severity != api.Note })
	visited := map[string]findings{"firewall": e.firewall(open), "ports": ports, "differences": differences}
	for i, c := range checks {
		if !(c.director && e.witness()) {
			areas = append(areas, Area{Name: c.name, Findings: slices.Concat(found[i], lacks[c.name], visited[c.name])})
		}
	}
	if !e.witness() {
		areas = append(areas, ipvsadmArea(os.DirFS("/"))...)
	}
	if e.status != nil {
		cluster = append(cluster, e.lastingFaults(ctx, client, asked, areas)...)
		if !e.witness() {
			areas = append(areas, Area{Name: "connections", Findings: e.connections()})
		}
		areas = append(areas, Area{Name: "memory", Findings: memoryOf(os.DirFS("/"), e.agentProcess(ctx))})
		if facts := owners(*e.status); len(facts) > 0 {
			areas = append(areas, Area{Name: "groups", Facts: facts})
		}
	}
	areas = append(areas, Area{Name: "cluster", Findings: cluster})
	for _, a := range areas {
		slices.SortStableFunc(a.Findings, func(a, b api.Fault) int { return cmp.Compare(rank(a), rank(b)) })
	}
	return areas, ctx.Err()
}

func rank(f api.Fault) int {
	if f.Code == string(fault.Unchecked) {
		return 3
	}
	return slices.Index([]api.Severity{api.Outage, api.Attention, api.Note}, f.Severity)
}

func (e *exam) witness() bool { return e.cfg != nil && e.cfg.Role == configs.Witness }

// withoutConfig is the result of a check that needs the configuration.
func withoutConfig() (l findings) {
	l.unchecked("", "that needs the configuration", "")
	return l
}

func (e *exam) readConfig(checkFiles func(configs.Config) error) (l findings) {
	cfg, err := configs.Load(e.Config)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		l.add(fault.ConfigInvalid, "", "there is no %s", e.Config).Remedy = "write it with ipvs-ha setup, or name another file with --config FILE"
		return l
	case err == nil:
		e.cfg, e.Socket = &cfg, cfg.API.Socket
		_, missing := os.Stat(filepath.Join(cfg.DataDir, "node.json"))
		e.unstarted = errors.Is(missing, fs.ErrNotExist)
		err = checkFiles(cfg)
	}
	for _, err := range leaves(err) {
		if errors.Is(err, fs.ErrPermission) {
			l.unchecked("", err.Error(), asRoot)
		} else {
			l.add(fault.ConfigInvalid, "", "%v", err).Remedy = "correct it, and run doctor again"
		}
	}
	return l
}

// leaves returns the errors that err joins.
func leaves(err error) (list []error) {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, one := range joined.Unwrap() {
			list = append(list, leaves(one)...)
		}
	} else if err != nil {
		list = []error{err}
	}
	return list
}

// askAgent asks this host's agent for what the checks need.
func (e *exam) askAgent(ctx context.Context, client *apiclient.Client) (l findings) {
	ctx, cancel := context.WithTimeout(ctx, agentTime)
	defer cancel()
	status, err := client.Status(ctx)
	switch {
	case errors.Is(err, fs.ErrPermission):
		l.unchecked("", "you may not use the agent's socket "+e.Socket, asRoot)
		return l
	case err != nil && e.unstarted:
		l.beyond("", "the agent has not been started yet", "run systemctl enable --now ipvs-ha on each node, and then doctor again; if it does not start, see: journalctl -u ipvs-ha")
		l = append(l, Secret(*e.cfg)...)
		c := e.cfg.Cluster
		needsBoth := c.Expect == 2 && !c.Pair && c.OnQuorumLoss != configs.Hold
		if needsBoth && e.cfg.VIP.Interface != "" {
			l.add(fault.TwoVoters, "", "not highly available: without cluster.pair, %s", fault.EitherHost)
		}
		return l
	case err != nil && e.cfg == nil:
		l.unchecked("", "no agent answers at "+e.Socket, "")
		return l
	case err != nil:
		l.add(fault.NoAgent, "", "no agent answers at %s", e.Socket)
		return l
	}
	e.status = &status
	if e.members, err = client.Members(ctx); err != nil {
		l.unchecked("members", err.Error(), "run doctor again")
	}
	if e.table == nil {
		view, err := client.Table(ctx, true)
		if err != nil && status.Leader != "" { // a node has no copy of its own until something is written
			view, err = client.Table(ctx, false)
		}
		if err != nil {
			l.unchecked("table", err.Error(), "run doctor again when the cluster has a leader")
		} else {
			e.table = &view.Table
		}
	}
	if status.Leader != "" {
		e.drains, _ = client.Drains(ctx) // otherwise a drained server counts like any other
	}
	return l
}

// lastingFaults returns the faults of status, except those that end at once, and those that an area has.
func (e *exam) lastingFaults(ctx context.Context, client *apiclient.Client, asked time.Time, areas []Area) (l findings) {
	faults := e.status.Faults
	if len(e.status.NeedsAttention()) > 0 {
		notify.Sleep(ctx, time.Until(asked.Add(recheck)))
		ctx, cancel := context.WithTimeout(ctx, agentTime)
		defer cancel()
		if again, err := client.Status(ctx); err == nil {
			faults = again.Faults
		}
	}
	return slices.DeleteFunc(slices.Clone(faults), func(f api.Fault) bool {
		onlyHere := e.cfg != nil && slices.Equal(f.Nodes, []string{e.cfg.Node})
		covers := func(o api.Fault) bool { return onlyHere && repeats(f, o) || reflect.DeepEqual(f, o) }
		return slices.ContainsFunc(areas, func(a Area) bool { return slices.ContainsFunc(a.Findings, covers) })
	})
}

// repeats reports whether a fault of this node says no more than a finding. For a VIP interface that exists, it has the
// better remedy.
func repeats(f, finding api.Fault) bool {
	if f.Interface == "" || f.Code != string(fault.Tracked) && f.Code != string(fault.VIPLink) {
		// The finding about a machine has only one of its codes.
		ofProbe := func(code string) bool { return code == string(fault.ServerSetup) || code == string(fault.ServerSilent) }
		sameProblem := finding.Code == f.Code && f.Code == string(fault.NoChecker) || ofProbe(finding.Code) && ofProbe(f.Code)
		milder := finding.Severity == api.Note && f.Severity != api.Note // and perhaps about another server
		return f.Message == finding.Message || sameProblem && !milder
	}
	_, missing := host.LinkNamed(f.Interface)
	return f.Interface == finding.Interface && (f.Code == string(fault.Tracked) || missing != nil)
}

// says reports whether status has a fault with that code.
func (e *exam) says(code fault.Code) bool {
	return e.status != nil && reply.HasFault(e.status.Faults, code)
}

// own returns what this host's agent says about itself, or nil.
func (e *exam) own() *api.NodeStatus {
	if e.status != nil && e.cfg != nil {
		self := cmp.Or(e.status.AnsweredBy, netip.AddrPortFrom(e.cfg.Cluster.Address, uint16(e.cfg.Cluster.Port)).String())
		i := slices.IndexFunc(e.status.Nodes, func(n api.NodeStatus) bool { return n.Address == self })
		if i < 0 { // no member yet
			i = slices.IndexFunc(e.status.Nodes, func(n api.NodeStatus) bool { return n.Name == e.cfg.Node })
		}
		if i >= 0 {
			return &e.status.Nodes[i]
		}
	}
	return nil
}
