package keepalived

import (
	"cmp"
	"strconv"
	"strings"
)

// A weight says how an instance uses a tracked object. With 0, a failure ends the instance; other values
// change its priority.
type weight struct {
	value   int
	reverse bool
	at      line
}

// onlyRanks reports whether the instance goes on after a failure. A file that takes maxWeight from the priority ends it.
func (w weight) onlyRanks() bool { return w.value != 0 && max(w.value, -w.value) != maxWeight }

// A trackable is a converted vrrp_script, vrrp_track_process or vrrp_track_file, or an interface.
type trackable struct {
	weight weight // unless the entry that refers to it has another
	// entry returns the entry of "track" and adds its notes. It returns "" if there is none.
	entry func(w weight) string
}

// tracking converts the lists of tracked objects.
type tracking struct {
	*converter
	root        *statement
	scriptUser  *statement                       // of global_defs, or nil
	definitions map[string]map[string]*statement // by the keyword of the list, and by name
	converted   map[*statement]*trackable        // nil if keepalived ignores the definition
	groupOf     map[string]*statement            // by the name of the instance
	weighted    map[*statement]bool              // sync groups in which the instances' weights count
}

// tracks converts the interfaces, scripts, processes and files that instances and sync groups track.
func (c *converter) tracks(root *statement) {
	t := &tracking{
		converter: c, root: root,
		definitions: map[string]map[string]*statement{
			"track_script":  named(root, "vrrp_script"),
			"track_process": named(root, "vrrp_track_process"),
			"track_file":    named(root, "vrrp_track_file", "track_file"),
		},
		converted: map[*statement]*trackable{}, groupOf: map[string]*statement{}, weighted: map[*statement]bool{},
	}
	for _, g := range root.All("global_defs") {
		for _, s := range g.Body { // all would consume it, even if no script runs
			if s.Keyword() == "script_user" {
				t.scriptUser = s
			}
		}
	}
	groups := root.All("vrrp_sync_group")
	for _, g := range groups {
		t.weighted[g] = g.Last("sync_group_tracking_weight", "global_tracking") != nil
		for _, list := range g.All("group") {
			for _, entry := range list.Body {
				for _, name := range entry.Fields() {
					t.groupOf[name] = g
				}
			}
		}
	}
	for _, i := range c.router.instances {
		t.lists(i.statement, i.unit, i)
	}
	t.ownInterfaces()
	for _, g := range groups {
		t.lists(g, c.router.syncGroups[g], nil)
	}
	t.noteUnused()
}

// named returns the first definition of each name.
func named(root *statement, keywords ...string) map[string]*statement {
	m := map[string]*statement{}
	for _, s := range root.All(keywords...) {
		if _, twice := m[s.Arg(1)]; !twice {
			m[s.Arg(1)] = s
		}
	}
	return m
}

// lists converts the lists of a sync group, or of the instance i.
func (t *tracking) lists(owner *statement, u *unit, i *instance) {
	seen := map[string]bool{}
	for _, list := range owner.All("track_interface", "track_script", "track_process", "track_file", "track_bfd") {
		for _, s := range list.Body {
			s.Done = true
			kind, name := list.Keyword(), s.Arg(0)
			if seen[kind+" "+name] {
				t.notes.add(Ignored, s.Line, kind, "keepalived ignores this line, because %s is already in the list", name)
				s.MarkAll()
				continue
			}
			object := t.find(kind, s)
			if object == nil {
				s.MarkAll()
				continue
			}
			w, ok := t.entryWeight(kind, s, object.weight)
			if seen[kind+" "+name] = ok; ok && i != nil {
				w, ok = t.instanceWeight(kind, name, w, i)
			}
			if !ok {
				continue
			}
			if entry := object.entry(w); entry != "" {
				t.noteWeight(name, w, cmp.Or(i, u.lead))
				t.router.tracked = append(t.router.tracked, trackUse{entry: entry, by: u, at: s.Line, weighted: w.onlyRanks()})
			}
		}
	}
}

// find returns the object that an entry of a list names. If there is none, a note says why.
func (t *tracking) find(kind string, entry *statement) *trackable {
	name := entry.Arg(0)
	s := t.definitions[kind][name]
	switch {
	case kind == "track_interface" && strings.ContainsAny(name, "{}/:"):
		t.notes.add(Ignored, entry.Line, kind, "keepalived cannot track %q, because it is not the name of an interface", name)
		return nil
	case kind == "track_interface":
		return &trackable{entry: func(w weight) string { return trackEntry("interface: "+yamlText(name), w.reverse) }}
	case kind == "track_bfd":
		t.notes.add(Lost, entry.Line, kind, "there is no BFD; track: [{gateway: ADDRESS}] pings the other side")
		return nil
	case s == nil:
		t.notes.add(Ignored, entry.Line, kind, "keepalived ignores %s, because it is not defined", name)
		return nil
	}
	if _, done := t.converted[s]; !done {
		convert := map[string]func(*statement) *trackable{"track_script": t.script, "track_process": t.process, "track_file": t.file}[kind]
		if t.converted[s] = convert(s); t.converted[s] == nil {
			s.MarkAll()
		}
	}
	return t.converted[s]
}

// trackEntry returns an entry of "track".
func trackEntry(keys string, invert bool, more ...string) string {
	if invert {
		keys += ", invert: true"
	}
	return "{" + strings.Join(append([]string{keys}, more...), ", ") + "}"
}

// ownInterfaces tracks the interfaces of the instances, as keepalived does.
func (t *tracking) ownInterfaces() {
	for _, i := range t.router.instances {
		if len(i.All("virtual_ipaddress")) > 0 || t.router.apart {
			t.router.tracked = append(t.router.tracked, trackUse{entry: linkEntry(i.interfaceName), by: i.unit, linkOf: i})
		}
	}
}

// maxWeight is the largest weight that keepalived reads.
const maxWeight = 254

// readWeight reads "N [reverse]" from the argument with index i on. What is missing stays as in w.
func (t *tracking) readWeight(s *statement, i int, w weight) weight {
	if n, err := strconv.Atoi(s.Arg(i)); err == nil && n >= -maxWeight && n <= maxWeight {
		w.value, w.at = n, s.Line
	} else {
		t.notes.add(Ignored, s.Line, "weight", "keepalived ignores %q, because it is not a number from -%d to %[2]d", s.Arg(i), maxWeight)
	}
	switch option := s.Arg(i + 1); {
	case option == "reverse":
		w.reverse = true
	case option == "noreverse" && i > 1:
		w.reverse = false
	case option != "":
		t.notes.add(Ignored, s.Line, "weight", "keepalived ignores %q after the weight; it knows reverse", option)
	}
	return w
}

// definedWeight returns the weight of a definition, or w if it has none.
func (t *tracking) definedWeight(s *statement, w weight) weight {
	if s != nil {
		return t.readWeight(s, 1, w)
	}
	return w
}

// entryWeight returns the weight of an entry "NAME [weight N [reverse]]". ok is false if keepalived ignores it.
func (t *tracking) entryWeight(kind string, s *statement, defined weight) (w weight, ok bool) {
	switch {
	case s.Count() == 0:
		return defined, true
	case s.Arg(1) != "weight" || s.Count() == 1:
		t.notes.add(Ignored, s.Line, kind, "keepalived does not track %s, because %q is not a weight like \"weight -20\"; each name needs its own line", s.Arg(0), s.Rest())
		return w, false
	}
	return t.readWeight(s, 2, defined), true
}

// ownerPriority is the priority of a host that owns the address. Weights do not change it.
const ownerPriority = 255

// instanceWeight returns what remains of a weight in an instance whose priority must not change. ok is
// false if keepalived does not track the object there.
func (t *tracking) instanceWeight(kind, name string, w weight, i *instance) (_ weight, ok bool) {
	g := t.groupOf[i.Arg(1)]
	grouped := g != nil && !t.weighted[g] && kind != "track_process"
	switch {
	case w.value == 0 || !grouped && i.priority != ownerPriority:
		return w, true
	case kind == "track_interface" && grouped, kind == "track_file" && w.value == 1:
		w.value = 0
		return w, true
	}
	where := "at priority 255"
	if grouped {
		where = "in a vrrp_sync_group without sync_group_tracking_weight"
	}
	t.notes.add(Ignored, w.at, "weight", "keepalived does not track %s, because it has a weight and the instance is %s. It is left out here too; to track it, delete the weight and import again", name, where)
	return w, false
}

func (t *tracking) noteWeight(name string, w weight, i *instance) {
	if !w.onlyRanks() {
		return
	}
	if i != nil && !i.master && i.Has("nopreempt") {
		t.notes.add(Differs, w.at, "weight", "with nopreempt, a weight of %d for %s takes the VIPs from no running host. Here they move to a director on which fewer tracked checks fail; if they should stay, delete the entry from track", w.value, name)
	}
	t.notes.add(Differs, w.at, "weight", "in keepalived, %s, with its weight of %d, moves the VIPs only if its effect outweighs the difference of the priorities. Here all tracked checks weigh the same, and the VIPs move to a director on which fewer fail; if this one should move nothing, delete the entry from track", name, w.value)
}

// noteUnused notes the definitions that nothing tracks. Health checks may use files.
func (t *tracking) noteUnused() {
	for _, s := range t.root.All("vrrp_script", "vrrp_track_process", "vrrp_track_file", "track_file") {
		if _, used := t.converted[s]; used {
			continue
		}
		s.MarkAll()
		if s.Keyword() != "track_file" {
			t.notes.add(Ignored, s.Line, s.Keyword(), "nothing tracks this definition of %s, so it has no effect", s.Arg(1))
		}
	}
}
