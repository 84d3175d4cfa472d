package keepalived

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const seeClients = `; see "What clients notice" in docs/reference/keepalived.md`

// noteDifferences notes for each wanted service where its clients fare differently than with keepalived. TestOracleClients in
// e2e looks for further cases, and tries the keys that the notes give.
func (c *converter) noteDifferences(unwanted map[ipvs.ServiceKey]bool) {
	checked := slices.ContainsFunc(c.doc.Services, func(s ipvs.Service) bool { return s.Checked() })
	for i := range c.doc.Services {
		s := notedService{&c.doc.Services[i], c}
		if unwanted[s.Key] {
			continue
		}
		s.noteFailures()
		s.noteRareFailures()
		if checked { // the sysctl holds for all services
			s.note("real_server", "the connections and UDP flows of a removed server normally hang with keepalived, and go on if it returns soon. Here they end at once (expire_nodest_conn). "+
				"Changing that takes reconcile: {sysctls: false} and further steps"+seeClients)
		}
		s.noteBackup()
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

// mayRefuse reports whether fail_open: never would do what keepalived does, which uses a sorry server instead.
func (s notedService) mayRefuse() bool { return !s.c.sorryIsReal[s.Key] }

// noteFailures notes what happens in the usual failures of servers.
func (s notedService) noteFailures() {
	if s.keepsUnused() {
		s.note("real_server", "keepalived removes a failed server, or an unused sorry server, from the kernel, which stops its connections. Here the server keeps its connections and gets no new ones; "+
			"to remove it, set health: {when_down: remove}")
	}
	if s.Checked() && !s.hasBackup() && s.mayRefuse() {
		s.note("real_server", "when all servers of a service fail their checks, keepalived refuses clients. Here all servers get connections, because the checks are probably wrong; "+
			"to refuse clients, set health: {fail_open: never}")
	}
}

// noteRareFailures has one note for several cases, because every file with checks gets it.
func (s notedService) noteRareFailures() {
	if !s.Checked() {
		return
	}
	text := "unlike with keepalived, an added server waits for its first pass, one that fails twice within ten minutes may return later, and an edited check counts only once a server has passed it"
	if !s.inhibits() {
		text += ". A server of weight 0 keeps its connections when it fails"
	}
	if !s.inhibits() && s.mayRefuse() {
		text += ". health: {fail_open: never, when_down: remove} comes closest to keepalived"
	}
	s.note("real_server", text+seeClients)
}

// noteBackup notes when a sorry server begins and ends its work.
func (s notedService) noteBackup() {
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

// notePersistence notes that the agent sets expire_quiescent_template, which keepalived leaves alone.
func (s notedService) notePersistence() {
	if s.Persistence.Timeout == 0 {
		return
	}
	remedy := "add persistent_clients: stay to the table"
	if s.inhibits() {
		remedy += ", and remove when_down: drain from this service"
		s.note("inhibit_on_failure", "keepalived normally keeps sending persistent clients to a failed server that has weight 0. Here they get another server, if one is healthy")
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
	switch s.Scheduler {
	case "mh":
		history, clients = ", and on the former weight of one that has weight 0", "a few"
	case "dh":
		clients = "all"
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
