// Package attach makes a cloud send the traffic for the VIPs to the director that owns them. It uses the operator's two
// commands in vip.attach: run asks the provider to move an address here, and verify asks whether it is here.
// No command detaches an address from its former owner, because a host that has crashed could not run it.
//
// The lease and the fence work as on any network, and never wait for the provider. This package only follows them,
// and reports faults: one keeps the director from counting as serving, another makes it hand over, and a third
// keeps a failback away until an attempt has succeeded.
// The decisions are in rules.go and faults.go. An Attacher gives them the time, and has the checker run the commands.
package attach

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/command"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

const (
	tick = 200 * time.Millisecond
	// maxVerify limits verify. run may block until the address has moved, and so gets the whole timeout.
	maxVerify = 20 * time.Second
)

// Host is the part of ingress.Path that an Attacher uses.
type Host interface {
	Status() vip.Status
	Changed() <-chan struct{}
}

// checker is the part of *command.Client that an Attacher uses.
type checker interface {
	Ask(ctx context.Context, name string, env []string) (status int, err error)
}

// An Attacher keeps the VIPs attached to this host while it owns them. Without vip.attach it does nothing.
type Attacher struct {
	cfg     configs.Config
	host    Host
	role    role.Reader
	state   func() cluster.State
	log     *slog.Logger
	checker checker
	report  atomic.Pointer[report]
}

// A report is what Run has concluded from a status of the host.
type report struct {
	owned  []netip.Addr // sorted
	faults []fault.Fault
}

// New returns the Attacher that cfg describes.
func New(cfg configs.Config, host Host, r role.Reader, state func() cluster.State, log *slog.Logger) *Attacher {
	a := &Attacher{cfg: cfg, host: host, role: r, state: state, log: log, checker: command.NewClient(cfg.Checks.Socket, health.ErrNoResult)}
	a.report.Store(&report{})
	return a
}

// Faults returns what is not attached, or not known to be. The caller must not change the result.
func (a *Attacher) Faults() []fault.Fault {
	if !a.cfg.VIP.Attach.On() {
		return nil
	}
	s, r, slots := a.host.Status(), a.report.Load(), a.role.Get().Slots
	var serves, attaching slot.Set
	for id := range slots.InUse().All() {
		serves = serves.With(id, s.Slot(id).MayServe())
	}
	for _, f := range r.faults {
		if f.Code == fault.Attaching {
			attaching |= slot.Of(slots.Of(f.Address))
		}
	}
	list, f := slices.Clip(r.faults), fault.Fault{Code: fault.Attaching, Since: time.Now(), Message: "attaching: " + waiting}
	if serves&^attaching != 0 && s.HeldCount > len(s.Held) {
		f.Message, f.Remedy = fmt.Sprintf("attaches only the first %d VIPs", len(s.Held)), "remove the others from the table"
		return append(list, f)
	}
	for _, v := range s.Held {
		if id := slots.Of(v); (serves &^ attaching).Has(id) && !has(r.owned, v) { // Run has not seen it yet
			if slots != nil {
				f.Address = v
			}
			list, attaching = append(list, f), attaching.With(id, true)
		}
	}
	return list
}

func has(sorted []netip.Addr, v netip.Addr) bool {
	_, found := slices.BinarySearchFunc(sorted, v, netip.Addr.Compare)
	return found
}

// Run runs the commands until ctx ends.
func (a *Attacher) Run(ctx context.Context) error {
	if !a.cfg.VIP.Attach.On() {
		return nil
	}
	var commands sync.WaitGroup
	defer commands.Wait()
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	record := openRecord(filepath.Join(a.cfg.DataDir, recordFile), a.log)
	commands.Go(func() { record.run(ctx) })
	r, running, results := newRules(a.cfg.VIP.Attach.Timeout, *record.wanted.Get()), map[job]context.CancelFunc{}, make(chan result)
	for {
		changed, roles := a.host.Changed(), a.role.Changed()
		s, current, now := a.host.Status(), a.role.Get(), time.Now()
		r.set(now, claims(current, s), current.Term)
		if slices.ContainsFunc(r.list, func(v *address) bool { return v.taken }) { // rarely, and the state is costly
			r.setCutOff(cutOff(a.state(), current.VIPs.Addresses))
		}
		for j, kill := range running {
			if !r.wants(j) {
				kill()
			}
		}
		for _, j := range r.step(now) {
			limited, kill := context.WithCancel(ctx)
			running[j] = kill
			commands.Go(func() {
				select {
				case results <- a.execute(limited, j):
				case <-ctx.Done():
				}
			})
		}
		record.set(r.failures())
		a.report.Store(&report{owned: r.owned(), faults: r.faults(now)})
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-roles:
		case <-ticker.C:
		case res := <-results:
			running[res.job]()
			delete(running, res.job)
			a.finish(r, res)
		}
	}
}

// cutOff returns the VIPs that clients cannot reach on this half of a pair, which has lost both its peer and a gateway:
// those on an interface without a gateway that answers. One that has never had any counts too: the whole host may be cut off.
func cutOff(s cluster.State, vips []vip.Address) map[netip.Addr]bool {
	if s.Pair.Peer == "" || s.Pair.HearsPeer || !slices.ContainsFunc(s.Isolated, func(i cluster.Isolation) bool { return i.NoGateway }) {
		return nil
	}
	lost := map[netip.Addr]bool{}
	for _, v := range vips {
		lost[v.Addr()] = !slices.Contains(s.Routed, v.Interface)
	}
	return lost
}

// claims returns the VIPs of the table. One that the host refuses, as outside vip.allow, is not owned: the table
// must not make the provider take an address from another machine.
func claims(r role.Role, s vip.Status) (list []claim) {
	if r.VIPs == nil {
		return nil
	}
	for _, v := range r.VIPs.Addresses {
		owned := v.Slot != slot.Waiting && s.Slot(v.Slot).Owner && has(s.Held, v.Addr())
		list = append(list, claim{vip: v.Addr(), owned: owned, slot: r.Slots.Home(v.Addr())})
	}
	return list
}

// finish gives res to the rules, and logs what is new.
func (a *Attacher) finish(r *rules, res result) {
	if !r.wants(res.job) {
		return
	}
	state, now := r.byVIP[res.vip], time.Now()
	before := *state
	r.finish(now, res)
	switch {
	case state.attached && !before.attached:
		a.log.Info("the provider has attached the VIP", "vip", res.vip, "took", now.Sub(before.since).Round(time.Millisecond))
	case before.attached && !state.attached:
		a.log.Warn("the provider has moved the VIP away; attaching it again, unless its interface has lost its network", "vip", res.vip)
	case res.problem != "" && res.problem != before.problem && res.problem != before.refusal:
		a.log.Warn("a command for the provider failed", "vip", res.vip, "error", res.problem)
	}
}

// execute runs the command of j.
func (a *Attacher) execute(ctx context.Context, j job) result {
	settings := a.cfg.VIP.Attach
	program, limit := settings.Run, settings.Timeout
	if j.verb == verify {
		program, limit = settings.Verify, min(limit, maxVerify)
	}
	ctx, cancel := command.WithTimeout(ctx, limit)
	defer cancel()
	env := []string{"IPVS_HA_VIP=" + j.vip.String(), "IPVS_HA_NODE=" + a.cfg.Node, "IPVS_HA_CLUSTER=" + a.cfg.Cluster.Name}
	if j.slot == slot.Default { // a group changes owners within a term
		env = append(env, "IPVS_HA_TERM="+strconv.FormatUint(j.term, 10))
	}
	status, err := a.checker.Ask(ctx, configs.CommandName(program), env)
	remedy := command.Remedy(err)
	switch {
	case err == nil:
		return result{job: j, answer: here}
	case status == 1 && j.verb == verify:
		return result{job: j, answer: elsewhere}
	case errors.Is(err, context.DeadlineExceeded):
		err = errors.New(command.WithOutput("the command was killed after "+limit.String(), err))
	}
	return result{job: j, problem: fmt.Sprintf("vip.attach.%s: %v", j.verb, err), remedy: remedy}
}
