package firewall

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall/ruleset"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	interval  = 5 * time.Second // between two looks
	refresh   = time.Minute     // after which routes and interfaces are looked at again
	restShare = 200             // the pause after a look, as a multiple of its duration
	maxPause  = 5 * time.Minute
	maxWork   = 5_000_000 // rules in one look; further services are not judged
	// maxNoteWork is like maxWork for the notes about services.
	maxNoteWork = 1_000_000
)

// Config holds what a Watcher needs.
type Config struct {
	Table    func() ipvs.Table    // the operator's
	VIPs     func() []vip.Address // with their interfaces on this host
	Members  func() Members       // nil: none are known
	Restored func() reconcile.Restored
	Foreign  func() []ipvs.ServiceKey // the kernel's services that are not in the table; only Run needs it
	Who      string                   // the program that looks, for messages; empty: the agent
	Logger   *slog.Logger
}

// A Watcher looks at the other software on this director.
type Watcher struct {
	cfg    Config
	faults atomic.Pointer[faults]
	// undecided is true while Run has not judged a service yet, or has found a fault only once.
	undecided atomic.Bool
	kubeTable atomic.Bool // the last reading found that of kube-proxy

	vipMarks atomic.Pointer[map[ipvs.ServiceKey]bool] // see lookAtMarks

	mu     sync.Mutex
	reader ruleset.Reader
	rules  *ruleset.Ruleset
	err    error
	rested time.Time // when the rules may be read again
}

// faults holds the first fault of each Kind and then the notes, or the zero value.
type faults [dnatNote + 1]fault.Fault

// The places of the notes in faults.
const (
	closedNote = Replies + 1 + iota // the rules keep clients out, although they admit some hosts
	dnatNote
)

// New returns a Watcher.
func New(c Config) *Watcher {
	c.Who = cmp.Or(c.Who, "the agent")
	w := &Watcher{cfg: c}
	w.faults.Store(&faults{})
	return w
}

// Notices returns functions that each return a fault for status, or nil. They never wait for the firewall.
func (w *Watcher) Notices() []func() *fault.Fault {
	list := []func() *fault.Fault{w.deleted}
	for kind := range len(faults{}) {
		list = append(list, func() *fault.Fault {
			f := w.faults.Load()[kind]
			return either(f.Code == "", nil, &f)
		})
	}
	return list
}

// read returns the state of the host, without its routes.
func (w *Watcher) read() (*filter, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if start := time.Now(); !start.Before(w.rested) {
		w.rules, w.err = w.reader.Read()
		w.rested = time.Now().Add(min(5*time.Since(start), interval))
		if lacksNftables(w.err) {
			w.rested = time.Now().Add(maxPause) // each attempt may run modprobe
		}
	}
	if w.err != nil {
		return nil, w.err
	}
	w.kubeTable.Store(w.rules.HasTable(kubeTable))
	h := &filter{who: w.cfg.Who, rules: w.rules}
	if !h.rules.Empty() {
		h.snat = w.cfg.Table != nil && w.cfg.Table().UsesSNAT()
		tracked, _ := host.Sysctl("net/ipv4/vs/conntrack") // without its module, a sysctl has no effect
		loose, _ := host.Sysctl("net/netfilter/nf_conntrack_tcp_loose")
		h.tracked, h.strict = tracked == "1" || h.snat, loose == "0"
	}
	return h, nil
}

// complete adds to h what is asked for only when packets are judged.
func (h *filter) complete() *network {
	n := newNetwork()
	h.legacy, h.route = [2][]string{legacyTables("ip"), legacyTables("ip6")}, n.route
	return n
}

// A survey is the result of one look at all services.
type survey struct {
	filter *filter
	table  ipvs.Table
	at     time.Time
	faults faults
}

// Close releases the Watcher's socket. Run calls it.
func (w *Watcher) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reader.Close()
}

// Look returns the faults of all services as they are now.
func (w *Watcher) Look() ([]fault.Fault, error) {
	s, err := w.look(survey{})
	return slices.DeleteFunc(s.faults[:], func(f fault.Fault) bool { return f.Code == "" }), err
}

// Run keeps the faults up to date until ctx ends.
func (w *Watcher) Run(ctx context.Context) error {
	defer w.Close()
	var last survey
	failed := false
	w.undecided.Store(true)
	for pause := interval; ; {
		if !notify.Sleep(ctx, pause) {
			return nil
		}
		start := time.Now()
		next, err := w.look(last)
		w.publish(last.faults, next.faults)
		w.lookAtMarks()
		w.undecided.Store(next.table.Len() == 0 || next.faults.unconfirmed(last.faults))
		last, pause = next, min(max(interval, restShare*time.Since(start)), maxPause)
		if err != nil {
			pause = maxPause
			if !failed {
				w.cfg.Logger.Info("status cannot say whether the firewall breaks a service", "error", err)
			}
		}
		failed = err != nil
	}
}

// Undecided reports whether the firewall may have a fault that Notices does not return yet.
func (w *Watcher) Undecided() bool { return w.undecided.Load() && w.cfg.Table().Len() > 0 }

// unconfirmed reports whether now has a fault of a kind that the look before did not find. No failback waits for a note.
func (now faults) unconfirmed(before faults) bool {
	for kind, f := range now {
		if f.Code == fault.Firewall && before[kind].Code == "" {
			return true
		}
	}
	return false
}

// publish keeps the faults that two looks in a row have found. One look may fall into a reload of the firewall.
func (w *Watcher) publish(before, now faults) {
	shown := w.faults.Load()
	for kind, f := range now {
		if before[kind].Code == "" {
			now[kind] = fault.Fault{}
		} else if f.Code != "" && shown[kind].Code == "" {
			w.cfg.Logger.Warn(f.Message, "remedy", f.Remedy)
		}
	}
	w.faults.Store(&now)
}

// look judges all services for all clients, unless nothing has changed since the last time.
func (w *Watcher) look(last survey) (survey, error) {
	s := survey{table: w.cfg.Table(), at: time.Now()}
	if s.table.Len() == 0 {
		return s, nil
	}
	h, err := w.read()
	if err != nil || h.rules.Empty() {
		return s, err
	}
	if o := last.filter; o != nil && o.rules == h.rules && o.tracked == h.tracked && o.strict == h.strict && s.table.Same(last.table) && s.at.Sub(last.at) < refresh {
		return last, nil
	}
	d := w.door(h)
	narrow := *h // it has work of its own, so that notes never crowd out a fault
	listening := sync.OnceValues(host.Listening)
	var found [len(faults{})]tally
	for service := range s.table.Services() {
		if h.work > maxWork {
			break
		}
		key := service.Key
		add := func(at Kind, code fault.Code, f Finding) {
			subject := fault.Subject{Service: key, Ports: f.port}
			found[at].add(s.table, fault.Fault{Code: code, Subject: subject, Message: f.Message, Remedy: f.Remedy})
		}
		links := entrances(d.own(key.Addr), d.outer)
		all := h.examine(key, key, service, netip.Addr{}, links)
		for _, f := range all {
			if f.Cause == Drops {
				add(f.Kind, fault.Firewall, f)
			}
		}
		if narrow.work > maxNoteWork {
			continue
		}
		narrow.clients = d.audience().of(key.Addr, d.own(key.Addr), service.Destinations)
		if taken := narrow.taken(service, links); len(taken) > 0 {
			add(dnatNote, fault.ServiceDNAT, taken[0])
		} else if closed := narrow.closed(service, all, links, listening); len(closed) > 0 {
			add(closedNote, fault.VIPPortsClosed, closed[0])
		}
	}
	for at := range found {
		s.faults[at] = found[at].fault()
	}
	s.faults[Closing].Subject = fault.Subject{} // a subject says that its clients are kept out, and these are served
	s.filter = h
	return s, nil
}

// closed returns what keeps h.clients from a service, given the findings for all hosts. It repeats none of those.
func (h *filter) closed(s *ipvs.Service, forAll []Finding, links []ruleset.Link, listening func() ([]host.Socket, error)) []Finding {
	if slices.ContainsFunc(forAll, Finding.keepsClientsOut) {
		return nil
	}
	if slices.ContainsFunc(forAll, Finding.inDoubt) {
		for _, f := range h.examine(s.Key, s.Key, s, netip.Addr{}, links) {
			if f.keepsClientsOut() {
				f.Message += noClients
				return []Finding{f}
			}
		}
	}
	return h.missed(s, links, listening)
}

// entrances returns the interfaces through which a VIP's clients may come. Its own is first, and so gets the remedy.
func entrances(own ruleset.Link, outer []ruleset.Link) []ruleset.Link {
	if outer == nil || own.Name == "" {
		return outer
	}
	return ahead(own, outer)
}

// ahead returns links with first at the start.
func ahead(first ruleset.Link, links []ruleset.Link) []ruleset.Link {
	return slices.Insert(slices.DeleteFunc(slices.Clone(links), func(l ruleset.Link) bool { return l == first }), 0, first)
}

// vipLinks returns a function that gives the interface of a VIP, or the zero Link.
func (w *Watcher) vipLinks() func(netip.Addr) ruleset.Link {
	names, links := map[netip.Addr]string{}, map[string]ruleset.Link{"": {}}
	for _, v := range w.cfg.VIPs() {
		names[v.Addr()] = v.Interface
	}
	return func(a netip.Addr) ruleset.Link {
		name := names[a]
		if _, known := links[name]; !known {
			links[name] = named(name)
		}
		return links[name]
	}
}

// Examine says what the firewall does now with the packets between a client and a service, or a port of a VIP. The
// findings include doubts. asked is key, or one port of that list.
func (w *Watcher) Examine(client netip.Addr, key, asked ipvs.ServiceKey) []Finding {
	service, own := w.cfg.Table().Service(key), w.vipLinks()(key.Addr)
	if service == nil && own.Name == "" || client.Is6() != (key.Family == ipvs.IPv6) {
		return nil
	}
	return w.follow(client, key, asked, service, own)
}

// ExamineProgram is like Examine for the port of a program on this host.
func (w *Watcher) ExamineProgram(client netip.Addr, port ipvs.ServiceKey) []Finding {
	return w.follow(client, port, port, nil, ruleset.Link{})
}

// follow judges the packets of a client. own is the interface of the VIP, or the zero Link.
func (w *Watcher) follow(client netip.Addr, key, asked ipvs.ServiceKey, service *ipvs.Service, own ruleset.Link) []Finding {
	h, err := w.read()
	if err != nil {
		return w.cannot(Unreadable, err.Error())
	}
	back, local := h.complete().route(client)
	if local { // its packets take another way
		return nil
	}
	links := []ruleset.Link{back}
	if own.Name != "" {
		links = ahead(own, links)
	}
	found := h.examine(key, asked, service, client, links)
	if len(h.legacyOf(client.Is6())) > 0 {
		found = append(found, w.cannot(Legacy, fmt.Sprintf("read the rules of %s-legacy, which this host may have", either(client.Is6(), "ip6tables", "iptables")))...)
	}
	return found
}

// cannot returns the findings about rules that cannot be read.
func (w *Watcher) cannot(cause Cause, what string) []Finding {
	message := w.cfg.Who + " cannot " + what
	return []Finding{{Kind: Opening, Cause: cause, Message: message}, {Kind: Replies, Cause: cause, Message: message}}
}
