package keepalived

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const seeClients = `; see "What clients notice" in docs/reference/keepalived.md`

// treatClientsAlike gives the table the keys with which its clients fare as with keepalived.
func (c *converter) treatClientsAlike() {
	var persistent, inhibited bool
	for i := range c.doc.Services {
		s := importedService{&c.doc.Services[i], c}
		if s.Checked() && !s.sorryIsReal() { // otherwise fail_open stands in for the sorry server
			s.Health.FailOpen = ipvs.FailOpenNever
		}
		if (s.Checked() || s.hasBackup()) && !s.inhibits() {
			s.Health.WhenDown = ipvs.WhenDownRemove
		}

		if s.Persistence.Timeout != 0 {
			persistent = true
			inhibited = inhibited || s.inhibits()
		}
	}

	// The key holds for all services, and removes failed servers, which inhibit_on_failure forbids.
	if persistent && !inhibited {
		c.doc.PersistentClients = ipvs.ClientsStay
	}
}

// noteDifferences notes for each wanted service where its clients fare differently than with keepalived, in spite of those
// keys. TestOracleClients in e2e looks for further cases.
func (c *converter) noteDifferences(unwanted map[ipvs.ServiceKey]bool) {
	for i := range c.doc.Services {
		s := importedService{&c.doc.Services[i], c}
		if unwanted[s.Key] {
			continue
		}

		s.noteRemovals()
		s.noteFailures()
		s.noteBackup()
		s.notePersistence()
		s.noteHashes()
	}
}

// noteRemovals notes what happens to the clients of a server that leaves.
func (s importedService) noteRemovals() {
	s.note("real_server", "the connections and UDP flows of a removed server normally hang with keepalived, and go on if it returns soon. Here they end at once (expire_nodest_conn). "+
		"Changing that takes reconcile: {sysctls: false} and further steps"+seeClients)

	onlyUDP := s.Key.FWMark == 0 && s.Key.Protocol == ipvs.UDP
	if !onlyUDP && s.Health.WhenDown != ipvs.WhenDownRemove {
		s.note("real_server", "a server that you delete keeps its TCP connections for five minutes here, if an older one remains. To cut them at once, add delete_delay: 0"+seeClients)
	}
}

// An importedService is a service of the finished table.
type importedService struct {
	*ipvs.Service
	c *converter
}

func (s importedService) note(keyword, text string) {
	s.c.notes.add(Differs, s.c.places[s.Key], keyword, "%s", text)
}

func (s importedService) hasBackup() bool {
	return slices.ContainsFunc(s.Destinations, func(d ipvs.Destination) bool { return d.Backup })
}

func (s importedService) inhibits() bool { return s.Health.WhenDown == ipvs.WhenDownDrain }

func (s importedService) sorryIsReal() bool { return s.c.sorryIsReal[s.Key] }

// noteFailures notes what happens when servers fail or are added.
func (s importedService) noteFailures() {
	if !s.Checked() {
		return
	}

	text := "unlike with keepalived, an added server waits for its first pass"
	if !s.Health.Strict() {
		text += ", one that fails twice within ten minutes may return later, and an edited check counts only once a server has passed it"
	}
	if !s.inhibits() && !s.c.doc.PersistentClients.StayIn(s.Service) {
		text += ". A server of weight 0 keeps its connections when it fails, for 30 s or more"
	}
	s.note("real_server", text+seeClients)
}

// noteBackup notes when a sorry server begins and ends its work.
func (s importedService) noteBackup() {
	switch {
	case !s.hasBackup():
		return
	case s.inhibits():
		s.note("sorry_server", "when_down: drain holds for the sorry server too, so it keeps its connections and its place in a hash when it is no longer needed. "+
			"keepalived removes it, unless the file has sorry_server_inhibit")
	default:
		s.note("sorry_server", "when it takes over, keepalived removes the real servers of weight 0. Here they keep their connections, and the clients that stay; "+
			"to end those, use ipvs-ha destination drain SERVER --deadline 0")
	}
	switch {
	case s.Health.Quorum > 1 && !s.Checked():
		s.note("quorum", "it has no effect without checks, so the sorry server serves only if all weights are 0; add a check")
	case s.Health.Hysteresis > 0:
		s.note("hysteresis", "after a start or a reload, keepalived uses the sorry server unless the weights reach quorum plus hysteresis. "+
			"Here a new service is up from quorum minus hysteresis on, and an edit keeps its state")
	}
}

// notePersistence notes that the agent sets expire_quiescent_template, which keepalived leaves alone, unless clients stay.
func (s importedService) notePersistence() {
	if s.Persistence.Timeout == 0 || s.c.doc.PersistentClients == ipvs.ClientsStay {
		return
	}

	if s.inhibits() {
		s.note("inhibit_on_failure", "keepalived normally keeps sending persistent clients to a failed server that has weight 0. Here they get another server, if one is healthy")
	}
	s.note("persistence_timeout", "with keepalived, persistent clients normally stay with a server of weight 0. Here they get another server at their next connection, because a persistent service has inhibit_on_failure; "+
		"to keep them, add persistent_clients: stay to the table, and remove when_down: drain from each persistent service. A server that fails then loses its connections")
}

// noteHashes notes where a scheduler that hashes chooses another server than with keepalived.
func (s importedService) noteHashes() {
	if !slices.Contains([]string{"sh", "mh", "dh"}, s.Scheduler) || len(s.Destinations) < 2 {
		return
	}
	history, clients := "", "most"
	switch s.Scheduler {
	case "mh":
		history, clients = ", and on the former weight of one that has weight 0", "a few"
	case "dh":
		clients = "all"
	}
	s.note("lb_algo", "the choices of "+s.Scheduler+" depend on the order in which the kernel got the servers"+history+". keepalived adds them in the order of the file and of their returns, "+
		"and ipvs-ha in that of their addresses, so "+clients+" clients may get another server at the takeover. No key prevents that, but open connections and persistent clients keep theirs")
	if s.Scheduler != "dh" && s.Flags&(ipvs.SHFallback|ipvs.MHFallback) == 0 {
		s.note("lb_algo", "if a client's hash leads to a server of weight 0, keepalived's kernel refuses it. Here it gets another server")
	}
}
