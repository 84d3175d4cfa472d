package ipvs

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/internal/strictjson"
)

// Document is the exchange format of a whole table: in table files, API requests, log entries
// and snapshots. Table validates it.
type Document struct {
	Sync     *Sync     `json:"sync,omitempty"`
	Timeouts *Timeouts `json:"timeouts,omitempty"`
	VIPs     *VIPs     `json:"vips,omitempty"`
	Groups   Groups    `json:"groups,omitzero"` // nil: the document lacks the key
	Checks   Checks    `json:"checks,omitempty"`
	Services []Service `json:"services"`

	PersistentClients PersistentClients `json:"persistent_clients,omitempty"`
}

// Document returns t in document form. The result shares memory with t and must not be
// modified.
func (t Table) Document() Document {
	doc := t.Settings()
	doc.Services = make([]Service, 0, t.Len())
	for s := range t.Services() {
		doc.Services = append(doc.Services, *s)
	}
	return doc
}

// Settings returns t in document form without its services.
func (t Table) Settings() Document {
	var doc Document
	if t.sync != (Sync{}) {
		doc.Sync = &t.sync
	}
	if t.timeouts != (Timeouts{}) {
		doc.Timeouts = &t.timeouts
	}
	if t.stay {
		doc.PersistentClients = ClientsStay
	}
	if t.vips.Listed {
		doc.VIPs = &t.vips
	}
	if len(t.groups) > 0 {
		doc.Groups = t.groups
	}
	doc.Checks = t.checks
	return doc
}

// Table validates d and returns it as a table. The error joins one FieldError for
// each broken rule, with the field's path in the document as written, and matches
// ErrInvalid.
func (d Document) Table() (Table, error) {
	var f fields
	var b Builder
	var sync Sync
	if d.Sync != nil {
		sync = *d.Sync
		f.addAll("sync", d.Sync.Validate())
	}
	if d.Timeouts != nil {
		f.addAll("timeouts", d.Timeouts.Validate())
	}
	if d.PersistentClients != "" {
		f.add("persistent_clients", d.PersistentClients.check())
	}
	if err := d.Groups.Validate(); err != nil {
		f.addAll("", err)
		d.Groups = nil // they may be too many to search
	}
	groups := d.Groups.normalize()
	settings := Table{sync: sync, groups: groups}
	if d.VIPs != nil {
		f.addAll("", d.VIPs.Validate())
		f.addAll("", groups.checkApart(*d.VIPs))
		if f.errs == nil {
			f.addAll("", d.Groups.checkRouting(*d.VIPs))
		}
		settings.vips = d.VIPs.normalize()
	}
	f.addAll("", d.Checks.Validate())
	checks := d.Checks.normalize()
	if len(d.Services) > MaxServices {
		f.addf("services", "%d services, the limit is %d", len(d.Services), MaxServices)
		return Table{}, f.err()
	}
	seen := make(map[ServiceKey]int, len(d.Services))
	for i, s := range d.Services {
		n := s.Normalize()
		d.checkService(&f, i, &n, sync, checks)
		if err := groups.checkForwarding(&d.Services[i]); err != nil {
			f.add(fmt.Sprintf("services[%d]", i), err)
		}
		if err := settings.checkSource(&d.Services[i]); err != nil {
			f.addAll(fmt.Sprintf("services[%d]", i), err)
		}
		if first, twice := seen[n.Key]; twice {
			f.addf(fmt.Sprintf("services[%d].service", i), "duplicate: %s is also services[%d]", n.Key, first)
			continue
		}
		seen[n.Key] = i
		b.Set(&n)
	}
	if err := f.err(); err != nil {
		return Table{}, err
	}
	t := b.Table()
	t.sync, t.vips, t.groups, t.checks = sync, settings.vips, groups, checks
	t.stay = d.PersistentClients == ClientsStay
	if d.Timeouts != nil {
		t.timeouts = *d.Timeouts
	}
	if err := errors.Join(t.checkWhole(), t.checkProbeServices()); err != nil {
		return Table{}, err
	}
	t = t.WithListMarks(ListMarks{}) // again, because the settings have marks too
	if t.UsesPortLists() {
		overlaps := t.checkOverlaps(t.lists.keys)
		for k := range t.Lists() {
			f.add(fmt.Sprintf("services[%d]", seen[k]), overlaps[k])
		}
	}
	if err := f.err(); err != nil {
		return Table{}, err
	}
	return t, nil
}

// checkService checks the service at index i, whose canonical form is s. It builds paths only
// for errors: in a large table, they would cost more than all checks.
func (d Document) checkService(f *fields, i int, s *Service, sync Sync, checks Checks) {
	path := func() string { return fmt.Sprintf("services[%d]", i) }
	settings := s.settings()
	if err := settings.Validate(); err != nil {
		f.addAll(path(), err)
	}
	if err := d.PersistentClients.checkService(s); err != nil {
		f.addAll(path(), err)
	}
	written := d.Services[i].Destinations
	if len(written) > MaxServiceDestinations {
		f.addf(path()+".destinations", "%d destinations, the limit for one service is %d", len(written), MaxServiceDestinations)
		return
	}
	// Use the order of the document, so that the paths match its lines.
	for j, dest := range written {
		at := func() string { return fmt.Sprintf("%s.destinations[%d]", path(), j) }
		if err := dest.validateIn(s); err != nil {
			f.addAll(at(), err)
		}
		if !sync.Disabled && dest.Forward == Tunnel && dest.Addr.IsValid() && FamilyOf(dest.Addr.Addr()) != s.Key.Family {
			f.addf(at()+".address", "%s in an %s service is %s", FamilyOf(dest.Addr.Addr()), s.Key.Family, mixedReason)
		}
	}
	if err := d.Services[i].checkReferences(checks); err != nil {
		f.addAll(path(), err)
	}
	for j := 1; j < len(s.Destinations); j++ {
		if s.Destinations[j].Addr == s.Destinations[j-1].Addr {
			addDuplicates(f, path(), written)
			break
		}
	}
}

// addDuplicates reports destinations that repeat an earlier address.
func addDuplicates(f *fields, path string, written []Destination) {
	seen := make(map[netip.AddrPort]int, len(written))
	for i, dest := range written {
		if first, twice := seen[dest.Addr]; twice {
			f.addf(fmt.Sprintf("%s.destinations[%d].address", path, i), "duplicate: %s is also destinations[%d]", dest.Addr, first)
		}
		seen[dest.Addr] = i
	}
}

// MarshalJSON writes the document form.
func (t Table) MarshalJSON() ([]byte, error) { return json.Marshal(t.Document()) }

// UnmarshalJSON reads and validates the document form; unknown fields are errors.
func (t *Table) UnmarshalJSON(b []byte) error {
	var doc Document
	if err := strictjson.Decode(b, &doc); err != nil {
		return err
	}
	table, err := doc.Table()
	if err != nil {
		return err
	}
	*t = table
	return nil
}
