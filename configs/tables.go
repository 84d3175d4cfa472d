package configs

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TableFile is a file with a part of a table.
type TableFile struct {
	Name string // in errors
	Data []byte
}

// ParseTables is like ParseTable for a table in several files, whose order does not matter. A service or a VIP may be in
// only one file. A check, a group, or another setting may be repeated if they are the same. No file may be empty, and at least
// one must have the key "services".
func ParseTables(files ...TableFile) (ipvs.Document, error) {
	switch len(files) {
	case 0:
		return ipvs.Document{}, fmt.Errorf("%w: no table file", ipvs.ErrInvalid)
	case 1:
		return ParseTable(files[0].Data, files[0].Name)
	}
	m := merger{origins: map[string]origin{}, objects: map[fmt.Stringer]origin{}}
	var sum tally
	for _, one := range files {
		f, err := parse(one.Name, one.Data, &sum)
		if err != nil {
			return ipvs.Document{}, err
		}
		m.read(f)
	}
	if m.err() == nil && !slices.ContainsFunc(m.files, func(f *file) bool { return f.has("services") }) {
		m.files[0].failf("services", "is missing in every file; %s", required["services"])
	}
	if m.err() == nil {
		_, err := m.doc.Table()
		m.blame(err)
	}
	if err := m.err(); err != nil {
		return ipvs.Document{}, err
	}
	return m.doc, nil
}

// A merger joins table files, and remembers where each value comes from.
type merger struct {
	doc     ipvs.Document
	files   []*file
	origins map[string]origin       // by path in doc
	objects map[fmt.Stringer]origin // by the key of a service, or the address of a VIP
}

type origin struct {
	file *file
	path string
}

func (o origin) String() string {
	if at, _ := o.file.find(o.path); at != nil {
		return fmt.Sprintf("%s:%d", o.file.name, at.Line)
	}
	return o.file.name
}

func (m *merger) read(f *file) {
	m.files = append(m.files, f)
	var doc ipvs.Document
	if f.root != nil {
		f.keys(f.root, "", tableKeys(&doc))
	}
	if len(f.errs) == 0 && (f.root == nil || len(f.root.Content) == 0) {
		f.failAt(nil, "", "the file is empty; if that is intended, write services: []")
	}
	if len(f.errs) > 0 {
		return
	}
	if doc.Sync != nil && m.setting(f, "sync", func() bool { return *doc.Sync == *m.doc.Sync }) {
		m.doc.Sync = doc.Sync
	}
	if doc.Timeouts != nil && m.setting(f, "timeouts", func() bool { return *doc.Timeouts == *m.doc.Timeouts }) {
		m.doc.Timeouts = doc.Timeouts
	}
	if doc.PersistentClients != "" && m.setting(f, "persistent_clients", func() bool { return doc.PersistentClients == m.doc.PersistentClients }) {
		m.doc.PersistentClients = doc.PersistentClients
	}
	for _, c := range doc.Checks {
		if m.setting(f, "checks."+c.Name, func() bool { return slices.ContainsFunc(m.doc.Checks, c.Equal) }) {
			m.doc.Checks = append(m.doc.Checks, c)
		}
	}
	slices.SortFunc(m.doc.Checks, func(a, b ipvs.Check) int { return strings.Compare(a.Name, b.Name) })
	if doc.Groups != nil && m.doc.Groups == nil {
		m.doc.Groups = ipvs.Groups{}
	}
	for _, g := range doc.Groups {
		if m.setting(f, "groups."+g.Name, func() bool { return slices.ContainsFunc(m.doc.Groups, g.Equal) }) {
			m.doc.Groups = append(m.doc.Groups, g)
		}
	}
	sortGroups(m.doc.Groups)
	if doc.VIPs != nil {
		if m.setting(f, "vips", func() bool { return doc.VIPs.Listed == m.doc.VIPs.Listed }) {
			m.doc.VIPs = &ipvs.VIPs{Listed: doc.VIPs.Listed}
		}
		for i, v := range doc.VIPs.List {
			m.element(f, "vips", i, len(m.doc.VIPs.List), v.Prefix.Addr())
			m.doc.VIPs.List = append(m.doc.VIPs.List, v)
		}
	}
	for i, s := range doc.Services {
		m.element(f, "services", i, len(m.doc.Services), s.Key)
		m.doc.Services = append(m.doc.Services, s)
	}
}

// setting reports whether f is the first file with path. In later files, the value must be the same.
func (m *merger) setting(f *file, path string, same func() bool) bool {
	first, repeated := m.origins[path]
	if !repeated {
		m.origins[path] = origin{f, path}
	} else if !same() {
		f.failf(path, "conflicts with %s; make them the same, or remove one", first)
	}
	return !repeated
}

// element records that element i of a list in f has the index merged in the whole table.
func (m *merger) element(f *file, list string, i, merged int, id fmt.Stringer) {
	here := origin{f, fmt.Sprintf("%s[%d]", list, i)}
	if first, twice := m.objects[id]; twice {
		f.failf(here.path, "duplicate: %s is also in %s", id, first)
	}
	m.objects[id], m.origins[fmt.Sprintf("%s[%d]", list, merged)] = here, here
}

// blame reports each rule that the whole table breaks in the file that has the value.
func (m *merger) blame(err error) {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, e := range joined.Unwrap() {
			m.blame(e)
		}
		return
	}
	var field *ipvs.FieldError
	if errors.As(err, &field) {
		for end := len(field.Path); end > 0; end = strings.LastIndexByte(field.Path[:end], '.') {
			if o, ok := m.origins[field.Path[:end]]; ok {
				o.file.failf(o.path+field.Path[end:], "%s", field.Reason)
				return
			}
		}
	}
	m.files[len(m.files)-1].addFieldErrors("", err)
}

func (m *merger) err() error {
	var errs []error
	for _, f := range m.files {
		errs = append(errs, source.Join(f.errs))
	}
	return errors.Join(errs...)
}
