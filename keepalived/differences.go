package keepalived

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// noteDifferences notes for each service where its clients fare differently than with keepalived. TestOracleClients in e2e
// looks for further cases, and tries the keys that the notes give.
func (c *converter) noteDifferences() {
	checked := slices.ContainsFunc(c.doc.Services, func(s ipvs.Service) bool { return s.Checked() })
	for i := range c.doc.Services {
		s := notedService{&c.doc.Services[i], c}
		s.noteSafeguards()
		s.noteUnusedServers()
		if checked { // the sysctl holds for all services
			s.note("real_server", "when a server leaves the kernel, keepalived normally lets its connections and UDP flows hang, and they go on if it returns soon. "+
				"Here TCP connections are reset and UDP flows move, because the agent sets expire_nodest_conn. To prevent that, add reconcile: {sysctls: false} "+
				"to each configuration, and set the other sysctls yourself; see docs/reference/connections.md")
		}
		s.notePersistence()
		s.noteHashes()
	}
}

// A notedService is a service of the finished table.
type notedService struct {
	*ipvs.Service
	c *converter
}

func (s notedService) note(keyword, text string) {
	s.c.notes.add(Differs, s.c.places[s.Key], keyword, "%s", text)
}

func (s notedService) hasBackup() bool {
	return slices.ContainsFunc(s.Destinations, func(d ipvs.Destination) bool { return d.Backup })
}

func (s notedService) inhibits() bool { return s.Health.WhenDown == ipvs.WhenDownDrain }

// keepsUnused reports whether a failed server or an idle backup stays in the kernel, although keepalived would remove it.
func (s notedService) keepsUnused() bool {
	removes := s.Key.FWMark != 0 || s.Key.Protocol == ipvs.UDP || s.Scheduler == "dh"
	return (s.Checked() || s.hasBackup()) && !s.inhibits() && !removes
}

// noteSafeguards notes where the agent doubts the result of a check.
func (s notedService) noteSafeguards() {
	const doubts = "a server that fails twice within ten minutes returns later than with keepalived, and the failures of an edited check count only once a server has passed it"
	if !s.Checked() {
		return
	}
	if !s.hasBackup() {
		s.note("real_server", "when all servers of a service fail their checks, keepalived refuses clients. Here all servers get connections, because the checks are probably wrong; "+
			"to refuse clients, set health: {fail_open: never}")
	}
	if s.inhibits() {
		s.note("inhibit_on_failure", doubts+". A service with when_down: drain cannot turn that off")
		return
	}
	s.note("real_server", doubts+". To turn both off, set health: {fail_open: never, when_down: remove}")
}

// noteUnusedServers notes which servers keep connections that keepalived would stop.
func (s notedService) noteUnusedServers() {
	if s.keepsUnused() {
		s.note("real_server", "keepalived removes a failed server, or an unused sorry server, from the kernel, which stops its connections. Here the server keeps its connections and gets no new ones; "+
			"to remove it, set health: {when_down: remove}")
	}
	switch {
	case s.inhibits() && s.hasBackup():
		s.note("sorry_server", "when_down: drain holds for the sorry server too, so it keeps its connections and its place in a hash when it is no longer needed. "+
			"keepalived removes it, unless the file has sorry_server_inhibit")
	case !s.inhibits() && (s.Checked() || s.hasBackup()):
		s.note("real_server", "a server of weight 0 normally keeps its connections, and the clients that stay, when it fails its checks or a sorry server takes over, so that it can shut down gracefully. "+
			"keepalived removes it then; to end them, use ipvs-ha destination drain --deadline")
	}
}

// notePersistence notes that the agent sets expire_quiescent_template, which keepalived leaves alone.
func (s notedService) notePersistence() {
	if s.Persistence.Timeout == 0 {
		return
	}
	remedy := "add persistent_clients: stay to the table"
	if s.inhibits() {
		remedy += ", and remove when_down: drain from this service"
		s.note("inhibit_on_failure", "keepalived normally keeps sending persistent clients to a failed server that has weight 0. Here they always get another server")
	}
	s.note("persistence_timeout", "with keepalived, persistent clients normally stay with a server of weight 0. Here they get another server at their next connection, also in a drain; "+
		"to keep them, "+remedy+". A server that fails then loses its connections")
}

// noteHashes notes where a scheduler that hashes chooses another server than with keepalived.
func (s notedService) noteHashes() {
	if !slices.Contains([]string{"sh", "mh", "dh"}, s.Scheduler) || len(s.Destinations) < 2 {
		return
	}
	history, clients := "", "most"
	if s.Scheduler == "mh" {
		history, clients = ", and on the former weight of one that has weight 0", "a few"
	}
	s.note("lb_algo", "the choices of "+s.Scheduler+" depend on the order in which the kernel got the servers"+history+". keepalived adds them in the order of the file and of their returns, "+
		"and ipvs-ha in that of their addresses, so "+clients+" clients may get another server at the takeover. No key prevents that, but open connections and persistent clients keep theirs")
	if s.keepsUnused() {
		s.note("lb_algo", "a failed server or an unused sorry server keeps its place in the hash, so many clients get another server than with keepalived; to remove it, set health: {when_down: remove}")
	}
	if s.Scheduler != "dh" && s.Flags&(ipvs.SHFallback|ipvs.MHFallback) == 0 {
		s.note("lb_algo", "if a client's hash leads to a server of weight 0, the kernel refuses it. While a server fails or is drained, the agent prevents that, which keepalived does not. "+
			"To prevent it always, add flags: ["+s.Scheduler+"-fallback]")
	}
}
