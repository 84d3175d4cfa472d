package firewall

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

const (
	// Notes are kept for notesShare times the duration of their look, and at least for notesAge.
	notesAge, notesShare = time.Second, 20
	secondLook           = 150 * time.Millisecond
	// patience is short, because status takes a slow member for unreachable.
	patience = 300 * time.Millisecond

	// reloadTable drops all new connections while firewalld reloads.
	reloadTable = "firewalld_policy_drop"
)

// Ports judges the ports of the cluster and of the tracked programs. It looks only when it is asked, so that an idle
// agent pays nothing. It is safe for concurrent use.
type Ports struct {
	look func(before []fault.Fault) ([]fault.Fault, error)

	mu      sync.Mutex
	notes   []fault.Fault
	expires time.Time
	looked  chan struct{} // nil: no look runs
}

// Ports returns the judge of this director's ports. served returns those on which a program has had clients.
func (w *Watcher) Ports(settings func() *configs.Config, members func() []netip.Addr, listeners func() []track.Listener, served func() []netip.AddrPort) *Ports {
	return w.onDemand(func(h *filter) (notes []fault.Fault) {
		cfg, used := settings(), served()
		if len(cfg.Track)+len(used) > 0 {
			sockets, _ := host.Listening() // without them, no port is known
			notes = w.door(h).closedVIPs(programs{cfg, listeners(), sockets, used})
		}
		for _, f := range w.ExamineCluster(cfg.Cluster, members()) {
			if f.Cause == Drops {
				notes = append(notes, fault.Fault{Code: fault.ClusterPortsClosed, Message: f.Message, Remedy: f.Remedy})
			}
		}
		return notes
	})
}

// onDemand returns Ports whose notes are those that find gives for this host's rules.
func (w *Watcher) onDemand(find func(*filter) []fault.Fault) *Ports {
	return &Ports{look: func(before []fault.Fault) ([]fault.Fault, error) {
		h, err := w.read()
		switch {
		case err != nil || h.rules.Empty():
			return nil, err
		case h.rules.HasTable(reloadTable):
			return before, nil
		}
		return find(h), nil
	}}
}

// Notes returns the notes about closed ports: those of the last look, if a new one takes too long.
func (p *Ports) Notes() []fault.Fault {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.looked == nil && time.Now().After(p.expires) {
		p.looked = make(chan struct{})
		go p.renew(p.notes)
	}
	if looked := p.looked; looked != nil {
		p.mu.Unlock()
		select {
		case <-looked:
		case <-time.After(patience):
		}
		p.mu.Lock()
	}
	return p.notes
}

// renew looks twice before it adds a note, because one look may fall into a reload of the firewall.
func (p *Ports) renew(before []fault.Fault) {
	start := time.Now()
	notes, err := p.look(before)
	age := min(max(notesAge, notesShare*time.Since(start)), refresh)
	known := before
	isNew := func(f fault.Fault) bool {
		return !slices.ContainsFunc(known, func(o fault.Fault) bool { return o.Code == f.Code && o.Subject == f.Subject && o.Compare(f) == 0 })
	}
	if slices.ContainsFunc(notes, isNew) {
		known = slices.Concat(before, notes)
		time.Sleep(secondLook)
		notes, err = p.look(before)
		notes = slices.DeleteFunc(slices.Clone(notes), isNew)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.looked)
	p.notes, p.looked = notes, nil
	p.expires = time.Now().Add(either(err == nil, age, maxPause)) // each failed attempt may run modprobe
}
