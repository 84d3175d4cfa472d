package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/health/judge"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/reconcile"
	"github.com/ipvs-ha/ipvs-ha/vip"
)

// listTime bounds the time that the kernel spends listing its connections.
const listTime = 3 * time.Second

// Why implements api.Agent. It asks the active director.
func (i inspector) Why(ctx context.Context, query api.WhyQuery) (why api.Why, err error) {
	err = i.askActive(ctx, methodWhy, query, &why)
	return why, err
}

// answerWhy serves methodWhy.
func (i inspector) answerWhy(ctx context.Context, body []byte) ([]byte, error) {
	var query api.WhyQuery
	if err := json.Unmarshal(body, &query); err != nil {
		return nil, fmt.Errorf("request %s: %w", methodWhy, err)
	}
	if !i.active() {
		return nil, errors.New("this node is not active")
	}
	why, err := i.explain(ctx, query)
	if err != nil {
		return nil, err
	}
	return json.Marshal(why)
}

// explain collects what this director, the active one, knows about a client, and judges it.
func (i inspector) explain(ctx context.Context, query api.WhyQuery) (api.Why, error) {
	why := api.Why{Node: i.name, Client: query.Client}
	state := i.machine.State()
	known, err := i.director.flowsOf(ctx, state.Table(), query.Client)
	if err != nil {
		why.Missing = err.Error()
	}
	keys := slices.SortedFunc(maps.Keys(known), ipvs.ServiceKey.Compare)
	others := keys
	if query.Service != nil {
		keys = []ipvs.ServiceKey{*query.Service}
	}
	why.Services = make([]api.WhyService, min(len(keys), api.MaxWhyServices))
	group, ctx := errgroup.WithContext(ctx)
	for n := range why.Services {
		d := diagnosis{
			now: time.Now(), node: i.name, client: query.Client, key: keys[n],
			table: state.Table(), drains: state.Effective().Drains(), history: state.History(),
			flows: known[keys[n]], partial: err != nil, others: others, sysctls: readSysctls(query.Client),
		}
		group.Go(func() error {
			err := i.director.examine(ctx, &d)
			why.Services[n] = d.judge()
			return err
		})
	}
	err = group.Wait()
	return why, err
}

// examine adds to d the state of a service on this host.
func (d *director) examine(ctx context.Context, to *diagnosis) error {
	if to.table.Service(to.key) == nil {
		return nil
	}
	var status api.NodeStatus
	d.report(&status, d.replica.node.State())
	if i := slices.IndexFunc(status.Faults, func(f api.Fault) bool { return f.Blocks }); i >= 0 {
		to.blocked = status.Faults[i].Message
	}
	d.examineAddress(ctx, to)
	to.missing = errors.New("it lists no destinations")
	if d.counter != nil {
		to.servers, to.missing = d.counter.Destinations(ctx, to.key)
	}
	var h api.HealthReport
	err := d.checker.ask(ctx, func(j *judge.Judge) { d.checker.inspect(j, api.HealthQuery{Service: &to.key}, &h) })
	to.health = h.Servers
	return err
}

// examineAddress adds to d the state of the service's address on this host, and another host that
// answers for the address.
func (d *director) examineAddress(ctx context.Context, to *diagnosis) {
	role, a := d.role.get(), to.key.Addr
	if d.keeper == nil || role.vips == nil || !a.IsValid() {
		return
	}
	for _, f := range role.vips.refused {
		if strings.HasPrefix(f.Object, "vip "+a.String()+"/") {
			to.address = address{managed: true, fault: f.Message}
			return
		}
	}
	i := slices.IndexFunc(role.vips.addresses, func(v vip.Address) bool { return v.Prefix.Addr() == a })
	if i < 0 {
		return
	}
	status := d.keeper.Status()
	to.address = address{managed: true, serves: status.MayServe(), fence: status.Fence}
	for _, f := range status.Errors {
		if strings.HasPrefix(f.Object, a.String()+"/") {
			to.address.fault = f.Message
		}
	}
	if !a.Is4() || !to.address.serves {
		return
	}
	var err error
	if to.rival, err = vip.FindRival(ctx, role.vips.addresses[i].Interface, a); err != nil {
		d.replica.log.Debug("cannot look for another host with a virtual address", "error", err)
	}
}

// flowsOf returns the connections of a client in this host's kernel, by service. On error, some may be missing.
func (d *director) flowsOf(ctx context.Context, t ipvs.Table, client netip.Addr) (map[ipvs.ServiceKey][]flow, error) {
	if d.listing == nil {
		return nil, errors.New("the kernel lists no connections")
	}
	select { // a listing keeps a CPU busy, so the next one waits
	case d.listing <- struct{}{}:
		defer func() { <-d.listing }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, listTime)
	defer cancel()
	f := flows{table: t, client: client, found: map[flowKey]flow{}}
	err := kernel.ClientConnections(ctx, client, f.add)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		err = fmt.Errorf("the kernel has too many connections to list them within %s", listTime)
	case err == nil && len(f.found) == maxFlows:
		err = fmt.Errorf("the client has connections to more than %d real servers", maxFlows)
	}
	return f.byService(), err
}

// readSysctls reads the settings of this host that affect a client's connections.
func readSysctls(client netip.Addr) sysctls {
	forwarding := "/proc/sys/net/ipv4/ip_forward"
	if client.Is6() {
		forwarding = "/proc/sys/net/ipv6/conf/all/forwarding"
	}
	forwards, err := os.ReadFile(forwarding)
	host := reconcile.HostSysctls{}
	ends, _ := host.Sysctl("expire_nodest_conn") // a sysctl that this host lacks is off
	leaves, _ := host.Sysctl("expire_quiescent_template")
	return sysctls{
		endsDeleted: ends == "1", leavesZero: leaves == "1",
		forwards: err != nil || strings.TrimSpace(string(forwards)) != "0",
	}
}
