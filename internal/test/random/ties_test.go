package random

import (
	"fmt"
	"os"
	"slices"
)

// A tie is a primary or optional check with a group of its own. The model ties it to addresses, whatever the group is called.
type tie struct {
	file     string // that the check looks for on each director
	vip      string
	optional bool
	group    string
	alias    string         // a second name in the check's groups, during a rename
	loose    bool           // the operator has forced the address out of the group
	deposed  *host          // it passes, but is a stale primary
	passes   map[*host]bool // it has the file
	lacks    map[*host]bool // its configuration lacks the check
	backups  []string       // in which the address is outside the group
}

func (t *tie) String() string { return t.file }

// allows reports whether a director may serve the addresses of t.
func (t *tie) allows(h *host) bool {
	return t.optional || t.loose || t.passes[h] && !t.lacks[h] && t.deposed != h
}

const (
	ordersVIP = "10.77.0.104"
	stockVIP  = "10.77.0.105"
	readerVIP = "10.77.0.106"
	drifter   = "10.77.0.107" // it moves between the default group and those of the ties
)

var tiedVIPs = []string{ordersVIP, stockVIP, readerVIP, drifter}

// drift is where the drifter is.
type drift struct {
	home   *tie // nil: the default group
	unsure bool // a command may or may not have moved it
}

// tieOf returns the tie that an address certainly follows, or nil.
func (r *run) tieOf(vip string) *tie {
	if vip == drifter && !r.drift.unsure {
		return r.drift.home
	}
	if i := slices.IndexFunc(r.ties, func(t *tie) bool { return t.vip == vip }); i >= 0 {
		return r.ties[i]
	}
	return nil
}

// databases returns the ties of primary checks.
func (r *run) databases() []*tie {
	return slices.DeleteFunc(slices.Clone(r.ties), func(t *tie) bool { return t.optional })
}

func (r *run) isPrimary(h *host) bool {
	return h == r.primary || slices.ContainsFunc(r.databases(), func(t *tie) bool { return t.passes[h] })
}

func (r *run) hasPrimaries() bool { return r.some(r.isPrimary) }

func hasTies(r *run) bool { return len(r.ties) > 0 }

func (r *run) addTie(file, vip string, optional bool) {
	r.ties = append(r.ties, &tie{file: file, vip: vip, optional: optional, group: file, passes: map[*host]bool{}, lacks: map[*host]bool{}})
}

func chooseDatabases(r *run) {
	if r.addTie("orders", ordersVIP, false); r.rand.IntN(4) > 0 {
		r.addTie("stock", stockVIP, false)
	}
}

func chooseReader(r *run) { r.addTie("replica", readerVIP, true) }

// addTies draws who passes each check, and whom its group prefers. The two may disagree.
func addTies(r *run) {
	if r.table["groups"] == nil {
		r.table["groups"] = object{}
	}
	directors := r.where((*host).director)
	for _, t := range r.ties {
		r.probe(t.vip)
		first := r.pick(directors)
		r.pass(t, first, true)
		group := object{"vips": []string{t.vip}, "prefer": []string{oneOf(r, first, r.pick(directors)).name}}
		if r.rand.IntN(4) > 0 {
			group["failback"] = "3s"
		}
		r.table["groups"].(object)[t.group] = group
		r.note("group %s: %v", t.group, group)
	}
	r.probe(drifter)
	r.table["vips"] = append(r.table["vips"].([]object), object{"address": drifter})
}

// trackTies writes the checks of all ties into a configuration, in place of those that it has.
func trackTies(r *run, h *host) {
	entries, _ := h.config["track"].([]object)
	h.config["track"] = slices.DeleteFunc(append([]object{}, entries...), func(entry object) bool {
		return slices.ContainsFunc(r.ties, func(t *tie) bool { return entry["file"] == h.file(t.file) })
	})
	for _, t := range r.ties {
		key, groups := "primary", []string{t.group}
		if t.optional {
			key = "optional"
		}
		if t.alias != "" {
			groups = append(groups, t.alias)
		}
		if !t.lacks[h] {
			h.track(object{"file": h.file(t.file), key: true, "groups": groups})
		}
	}
}

// pass makes the check of t pass or fail on a director.
func (r *run) pass(t *tie, h *host, passes bool) {
	if t.passes[h] == passes {
		return
	}
	r.note("the check %s passes on %s: %t", t, h, passes)
	r.rebind(func() { t.passes[h] = passes })
	if passes {
		r.write(h.file(t.file), "")
	} else {
		r.must(os.Remove(h.file(t.file)))
		h.demoted = h.demoted || !t.optional
	}
}

// switchOver makes h the only primary of a database.
func (r *run) switchOver(t *tie, h *host) {
	for _, other := range r.where(func(o *host) bool { return o != h }) {
		r.pass(t, other, false)
	}
	r.pass(t, h, true)
}

func (r *run) tiedAddresses() []string {
	return slices.DeleteFunc(slices.Clone(tiedVIPs), func(vip string) bool { return r.probes[vip] == nil })
}

func visitTies(r *run, v *view) {
	for _, vip := range r.tiedAddresses() {
		v.ownersOf[vip], v.answers[vip] = r.owners(vip), r.visit(vip)
		switch {
		case v.answers[vip] != "":
		case vip == drifter: // it may wait for a director that has failed
			v.partial = true
		case r.rivals && !r.tieOf(vip).optional:
			v.partial = true
		default:
			v.dark = append(v.dark, vip)
		}
	}
}

// servable reports whether clients must get an address that follows t, which may be nil.
func (r *run) servable(t *tie) bool {
	if t == nil || t.optional || t.loose {
		return r.mustServe()
	}
	return r.mustServe() && (len(r.cuts) == 0 || r.heartbeatsPass()) && !r.rivals && r.some(func(h *host) bool { return t.allows(h) && r.able(h) && r.quorate(h) })
}

func tiesHold(r *run, v *view) error {
	for _, vip := range r.tiedAddresses() {
		t, owners := r.tieOf(vip), v.ownersOf[vip]
		holders := r.where(func(h *host) bool { return h.answers() && !h.unplugged && !h.frontLost && h.has("eth0", vip) })
		switch {
		case v.answers[vip] == "" && r.servable(t) && (vip != drifter || !r.drift.unsure || r.intact()):
			return fmt.Errorf("the client gets nothing from %s, which follows %v; owners: %v", vip, t, owners)
		case slices.ContainsFunc(holders, func(h *host) bool { return !slices.Contains(owners, h) }):
			return fmt.Errorf("%v have %s; owners: %v", holders, vip, owners)
		case t == nil || !t.optional || !r.connected() || r.trouble != "":
			continue
		}
		fit := r.where(func(h *host) bool { return t.passes[h] && r.able(h) && !r.faulty(h) && r.quorate(h) && h.drained == no })
		if len(fit) > 0 && slices.ContainsFunc(owners, func(h *host) bool { return !t.passes[h] }) {
			return fmt.Errorf("%s stays on %v, although its optional check passes on %v", vip, owners, fit)
		}
	}
	return nil
}

// lacksCheck reports whether a director's configuration lacks a check that others have.
func (r *run) lacksCheck(h *host) bool {
	return slices.ContainsFunc(r.ties, func(t *tie) bool { return t.lacks[h] })
}

// primariesReady reports whether each database has a primary that is able, and not drained.
func (r *run) primariesReady() bool {
	return !slices.ContainsFunc(r.databases(), func(t *tie) bool {
		return !r.some(func(h *host) bool { return t.passes[h] && r.able(h) && h.drained == no })
	})
}
