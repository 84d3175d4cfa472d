// Package keepalived converts a keepalived configuration, as keepalived 2.4 reads it, to a table
// and to agent configurations.
//
// Real configurations have mistakes that keepalived ignores. The converted table does what
// keepalived does, even if the author meant something else. Notes name these mistakes.
//
// differences.go writes the keys that keep keepalived's treatment of clients, and notes what they still notice. A new note
// begins with a test in e2e/oracleclientnotes_test.go.
package keepalived

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived/internal/syntax"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Options say how to read a configuration. The zero value reads no included files.
type Options struct {
	ID    string // of keepalived --config-id: selects the lines that begin with @ID; empty: none of them
	Files Files  // included files
	Host  *Host  // the machine that runs the import; nil: only the file says which addresses the directors have
	Pair  *Pair  // needs Host, whose name is then the default of ID; nil: the file says who the directors are
}

// Import is a converted configuration.
type Import struct {
	Document ipvs.Document // valid: its Table method returns no error
	Nodes    []Node        // the agents of the cluster; this host's is the first
	Director *Director     // with Options.Pair, in place of Nodes
	Notes    []*Note       // what changed and what is not in the other fields; the most important first

	// Incomplete is not nil if services, servers, addresses or files had to be left out, or if nothing
	// was understood. The other fields are valid, but cannot replace keepalived as they are.
	Incomplete error
}

// Read converts the configuration in data, whose file has that name. It returns an error if data has
// nothing to convert, is a template, or is too large.
func Read(data []byte, name string, o Options) (*Import, error) {
	im, err := read(data, name, o)
	if err != nil {
		return nil, fmt.Errorf("%s: %s", source.Escape(name), source.Escape(shorten.Middle(err.Error(), source.MaxReason)))
	}
	return im, nil
}

func read(data []byte, name string, o Options) (*Import, error) {
	if o.Pair != nil {
		if o.Host == nil {
			return nil, errors.New("the option Pair needs the option Host")
		}
		o.ID = cmp.Or(o.ID, o.Host.hostID())
	}

	c := &converter{
		start:        line{File: name, Number: 1},
		notes:        &notes{},
		id:           o.ID,
		files:        o.Files,
		hosts:        newHosts(o, data),
		scripts:      scripts{known: map[string]*script{}},
		trackedWords: map[string]bool{},
		groups:       map[string]*statement{},
		groupEntries: map[*statement][]ipvs.ServiceKey{},
		index:        map[ipvs.ServiceKey]int{},
		places:       map[ipvs.ServiceKey]line{},
		merged:       map[ipvs.ServiceKey]map[netip.AddrPort]bool{},
		networks:     map[string]string{},
		sorryIsReal:  map[ipvs.ServiceKey]bool{},
	}
	config, err := syntax.Read(data, name, o.ID, o.Files, c.notes)
	if err != nil {
		return nil, err
	}
	if c.ids = config.IDs; len(c.ids) > 0 && o.ID == "" {
		c.notes.add(Todo, c.start, "@"+c.ids[0], "some lines are only for the hosts %s; import the file once for each host, with --config-id", joinWords(c.ids))
	}
	routers := config.Routers()
	c.dropDuplicates(routers, "vrrp_instance", "vrrp_sync_group")
	services := config.Services()
	if len(services.All("virtual_server")) == 0 && len(routers.All("vrrp_instance")) == 0 {
		return nil, c.nothingToConvert(data, config.Includes)
	}
	c.serviceCommands = commandsOf(services)
	c.node = cmp.Or(o.Pair, &Pair{}).Node
	c.instances(routers)
	if o.Pair != nil {
		if err := c.becomePair(*o.Pair); err != nil {
			return nil, err
		}
	}
	c.global(routers)
	c.limitARP(routers)
	c.virtualServers(services)
	c.owners(routers)
	c.convertHooks(routers)
	c.weighTracked()
	c.finish()
	c.treatClientsAlike()
	unwanted := map[ipvs.ServiceKey]bool{} // the first note says to delete them
	for _, s := range c.noteSelfServices() {
		unwanted[s.Key] = s.sure
	}
	c.noteDirectors(unwanted)
	c.noteDifferences(unwanted)
	c.mail(routers, services)
	c.leftovers(routers)
	c.leftovers(services)
	c.noteDropped()

	im := &Import{Document: c.doc}
	if o.Pair == nil {
		im.Nodes = c.nodes()
	} else if im.Director, err = c.half(*o.Pair); err != nil {
		return nil, err
	}
	im.Notes, im.Incomplete = c.notes.sorted(), c.incomplete()
	return im, im.validate()
}

// dropDuplicates removes statements without a name or with that of an earlier one, as keepalived does.
func (c *converter) dropDuplicates(root *statement, keywords ...string) {
	seen := map[string]bool{}
	root.Body = slices.DeleteFunc(root.Body, func(s *statement) bool {
		if !slices.Contains(keywords, s.Keyword()) {
			return false
		}
		if s.Keyword() == "vrrp_instance" && s.Count() != 1 {
			c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived ignores this block, because it needs one word as its name, not %q", s.Peek())
			return true
		}
		key := s.Keyword() + " " + s.Arg(1)
		if seen[key] {
			c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived ignores this block, because %s is already defined", s.Arg(1))
		}
		twice := seen[key]
		seen[key] = true
		return twice
	})
}

// Every part of the converter handles these.
type (
	statement = syntax.Statement
	line      = syntax.Line
)

// converter converts statements, and collects the results.
type converter struct {
	start        line // the place of notes about the whole file
	notes        *notes
	doc          ipvs.Document
	groups       map[string]*statement // virtual_server_group by name
	groupEntries map[*statement][]ipvs.ServiceKey
	expanded     int  // addresses of groups
	added        int  // destinations, with duplicates
	marksGroups  bool // nftables_ipvs

	index       map[ipvs.ServiceKey]int                     // in doc.Services
	places      map[ipvs.ServiceKey]line                    // of the services
	merged      map[ipvs.ServiceKey]map[netip.AddrPort]bool // destinations of services with several definitions
	sorryIsReal map[ipvs.ServiceKey]bool                    // the sorry server is one of the real servers, and so no backup
	defined     definedChecks
	local       localChecks
	networks    map[string]string // interfaces by network

	serviceCommands string // of quorum_up, notify_down and the like, as text
	files           Files
	scripts         scripts
	trackedWords    map[string]bool

	hosts           hosts
	directorServers []directorServer

	router  router // this host
	hooks   hooks
	ids     []string // hosts that lines with @ID name
	id      string   // the one of them that is this host
	node    string   // its name in the cluster; empty: the host name
	dropped dropped

	arpLimit int    // vip.arp_limit; 0: none
	mailYAML string // the key mail of the directors; empty: none
}

// virtualServers converts all virtual servers.
func (c *converter) virtualServers(root *statement) {
	for _, group := range root.All("virtual_server_group") {
		group.Done = false // until a virtual server refers to it
		if _, twice := c.groups[group.Arg(1)]; !twice {
			c.groups[group.Arg(1)] = group
		}
	}
	for _, block := range root.All("SSL") {
		if old := c.local.ssl; old != nil {
			c.ignore(old, "the last SSL block counts")
		}
		c.local.ssl = block
	}
	for _, s := range root.All("virtual_server") {
		if c.added > ipvs.MaxDestinations { // a note has said so
			s.MarkAll()
			continue
		}
		c.virtualServer(s)
	}
	c.finishLocalChecks()
}

// finish removes what a table cannot contain, so that the document is valid.
func (c *converter) finish() {
	services, destinations := []ipvs.Service{}, 0
	for _, s := range c.doc.Services {
		at := c.places[s.Key]
		if len(services) == ipvs.MaxServices || destinations+len(s.Destinations) > ipvs.MaxDestinations || len(s.Destinations) > ipvs.MaxServiceDestinations {
			c.notes.Omit(at, "virtual_server", "%s is left out, because it exceeds the limits of a table", s.Key)
			continue
		}
		if !c.removeInvalid(&s, at) {
			continue
		}
		if _, mixed := s.MixedFamilies(); mixed && (c.doc.Sync == nil || !c.doc.Sync.Disabled) {
			c.notes.add(Differs, at, "virtual_server", "the service and its real servers have different address families, so the kernel cannot synchronise connections, and the table turns connection sync off")
			c.doc.Sync = &ipvs.Sync{Disabled: true}
		}
		destinations += len(s.Destinations)
		services = append(services, s)
	}
	c.doc.Services = services
	c.finishVIPs()
	c.finishSync()
}

// finishSync turns connection sync off if there are no connections, and notes that it is new otherwise.
func (c *converter) finishSync() {
	if c.router.restartSync != nil && len(c.doc.Services) > 0 && !c.doc.Sync.Disabled {
		c.router.restartSync()
	}
	switch {
	case len(c.doc.Services) == 0:
		if c.router.sync != "" {
			c.notes.add(Differs, c.start, "", "the table has no services, so it turns connection sync off, and %s is not used for it", c.router.sync)
		}
		c.doc.Sync = &ipvs.Sync{Disabled: true}
	case c.router.sync == "" && c.doc.Sync == nil && len(c.router.instances) > 0:
		c.notes.add(Differs, c.places[c.doc.Services[0].Key], "lvs_sync_daemon", "the file has none, so keepalived does not synchronise connections. The directors do; to turn connection sync off, add sync: {enabled: false} to the table")
	}
}

// removeInvalid removes invalid destinations of s. It returns false if s itself is invalid.
func (c *converter) removeInvalid(s *ipvs.Service, at line) bool {
	whole := s.Normalize()
	if whole.Validate() == nil {
		return true
	}
	bare := whole
	bare.Destinations = nil
	if err := bare.Validate(); err != nil {
		c.notes.Omit(at, "virtual_server", "%s is left out, because it is not valid here: %v", s.Key, err)
		return false
	}
	var valid []ipvs.Destination
	for _, d := range s.Destinations {
		bare.Destinations = []ipvs.Destination{d}
		if err := bare.Validate(); err != nil {
			c.notes.Omit(at, "real_server", "%s of %s is left out, because it is not valid here: %v", cmp.Or(d.Name, d.Addr.String()), s.Key, err)
			continue
		}
		valid = append(valid, d)
	}
	s.Destinations = valid
	return true
}
