package e2e_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestOracleClients plays the same failures, returns and edits to keepalived and to the import of its file, and compares
// where new connections, open sessions and persistent clients go. They may differ only in a way that a note for that service
// names, and not at all once the table or the configuration has the key that the note gives.
func TestOracleClients(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	site := &drawnSite{}
	for n := range 5 {
		site.services = append(site.services, &drawnService{
			port: 1001 + n, address: "address", protocol: "TCP", scheduler: "rr", forward: "DR", weights: [realServers]int{1, 1, 1}, checked: true, sorry: noServer, quorum: 1,
		})
	}
	site.services[0].persistent = true
	site.services[1].forward = "NAT"
	site.services[2].protocol = "UDP"
	site.services[3].scheduler, site.services[3].sorry = "sh", sorryServer
	site.services[4].inhibit = "all"
	o := newClientsOracle(t, site)
	o.start()
	for _, step := range []siteStep{{stepWeight, 0}, {stepSicken, 1}, {action: stepOutage}, {stepSicken, 2}, {stepDelete, 0}, {action: stepMistype}} {
		o.play(step)
	}
}

// TestOracleClientsMany does so for IPVS_HA_FILES generated files, whose seeds begin at IPVS_HA_SEED: as imported, and with keys.
func TestOracleClientsMany(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	for _, seed := range oracleSeeds(t, 8) {
		t.Run(fmt.Sprint(seed, " as imported"), func(t *testing.T) { compareClients(t, seed, false) })
		t.Run(fmt.Sprint(seed, " with keys"), func(t *testing.T) { compareClients(t, seed, true) })
	}
}

// oracleSeeds returns IPVS_HA_FILES seeds, from IPVS_HA_SEED on.
func oracleSeeds(t *testing.T, files int) (seeds []uint64) {
	first, err := strconv.ParseUint(cmp.Or(os.Getenv("IPVS_HA_SEED"), "1"), 10, 64)
	must(t, err)
	count, err := strconv.ParseUint(cmp.Or(os.Getenv("IPVS_HA_FILES"), fmt.Sprint(files)), 10, 64)
	must(t, err)
	for n := range count {
		seeds = append(seeds, first+n)
	}
	return seeds
}

func compareClients(t *testing.T, seed uint64, withKeys bool) {
	r := rand.New(rand.NewPCG(seed, 0))
	o := newClientsOracle(t, drawSite(r, 12))
	if withKeys {
		o.drawKeys(rand.New(rand.NewPCG(seed, 1)))
	}
	o.start()
	for range 12 {
		o.play(o.drawStep(r))
	}
	o.play(siteStep{action: stepMistype}) // last, because keepalived 2.2.7 would keep its sorry servers after the repair
}

// A clientsOracle has one director on each side. Arrays of two have keepalived's side first.
type clientsOracle struct {
	*oracle
	*drawnSite
	networks [2]*siteNetwork
	compared []*comparedService
	step     siteStep

	mu   sync.Mutex
	seen map[string]bool // the kinds of differences so far
}

// A comparedService has the clients that have the same server on both sides.
type comparedService struct {
	*drawnService
	notes    string          // those of the first import that name its lines
	keys     map[string]bool // written by the import, or taken from its notes
	spoiled  bool            // see keepalivedErrs
	clients  int             // so far
	sessions map[answer][2]*netlab.Conn
	regulars map[answer][2]int // the numbers of persistent clients
}

func newClientsOracle(t *testing.T, site *drawnSite) *clientsOracle {
	text, lines := site.text()
	o := &clientsOracle{oracle: newOracleOf(t, []string{text}), drawnSite: site, seen: map[string]bool{}}
	for i, side := range o.sides() {
		o.networks[i] = newSiteNetwork(side, site)
	}
	mayStay := !slices.ContainsFunc(site.services, func(s *drawnService) bool { return s.persistent && s.inhibit != "" })
	for _, s := range site.services {
		o.compared = append(o.compared, &comparedService{drawnService: s, keys: map[string]bool{keyStay: mayStay}, sessions: map[answer][2]*netlab.Conn{}, regulars: map[answer][2]int{}})
	}
	t.Cleanup(func() {
		for _, s := range o.compared {
			for _, conns := range s.sessions {
				conns[0].Close()
				conns[1].Close()
			}
		}
	})
	var notes []struct {
		Line int
		More []struct{ Line int }
		Note string
	}
	h := o.agents.hosts[0]
	h.socket = h.path("/run/ipvs-ha/api.sock")
	must(t, json.Unmarshal([]byte(h.sh(`"$IPVS_HA_BIN" import keepalived -o json /run/keepalived.conf >/dev/null`)), &notes))
	for _, n := range notes {
		for _, place := range append(n.More, struct{ Line int }{n.Line}) {
			if after, _ := slices.BinarySearch(lines, place.Line+1); after > 0 {
				o.compared[after-1].notes += n.Note + "\n"
			}
		}
	}
	return o
}

// drawKeys takes most of the keys that the notes offer.
func (o *clientsOracle) drawKeys(r *rand.Rand) {
	for _, key := range []string{keyStay, keySysctls} { // they are for all services
		taken := r.IntN(3) > 0 && slices.ContainsFunc(o.compared, func(s *comparedService) bool { return strings.Contains(s.notes, key) })
		for _, s := range o.compared {
			s.keys[key] = s.keys[key] || taken
		}
	}
}

func (o *clientsOracle) start() {
	h, keys := o.agents.hosts[0], o.compared[0].keys
	if keys[keySysctls] { // the manual's other values then have to be set by hand
		h.config = keySysctls + "\n"
		o.agents.net().Sysctl(h.ns, fmt.Sprint("net.ipv4.vs.expire_quiescent_template=", map[bool]int{false: 1, true: 0}[keys[keyStay]]))
	}
	o.startOn(0)
	o.applyImport()
	for _, side := range o.sides() {
		side.await("VIP", func() error { return unless(side.hosts[0].hasVIP(), "%s lacks it", side.program) })
	}
	o.rest()
	o.compare()
}

// applyImport applies the import of the present file, with the keys.
func (o *clientsOracle) applyImport() {
	h := o.agents.hosts[0]
	var table map[string]any
	must(o.t, json.Unmarshal([]byte(h.sh(`"$IPVS_HA_BIN" import keepalived -o json /run/keepalived.conf 2>/dev/null`)), &table))
	for i, entry := range table["services"].([]any) {
		s, service := o.compared[i], entry.(map[string]any)
		if health, _ := service["health"].(map[string]any); s.keys[keyStay] && strings.Contains(s.notes, keyStay) {
			table["persistent_clients"] = "stay"
			if health["when_down"] == "drain" {
				delete(health, "when_down") // as the note says
			}
		}
	}
	text, err := json.Marshal(table)
	must(o.t, err)
	h.write("/run/table.json", string(text))
	o.agents.command("apply --yes --allow-deletes 100 -f /run/table.json")
}

func (o *clientsOracle) play(step siteStep) {
	o.step = step
	before, _ := o.text()
	was := o.servers
	switch w := &o.servers[step.server]; step.action {
	case stepSicken:
		w.sick = !w.sick
	case stepSilence:
		w.silent = !w.silent
	case stepBlip:
		w.sick = true
		o.changeServers(was)
		o.rest()
		was = o.servers
		w.sick = false
	case stepOutage:
		for n := range realServers {
			o.servers[n].sick = true
		}
	case stepWeight:
		w.weightless = !w.weightless
	case stepDelete:
		w.deleted = !w.deleted
	case stepMistype:
		o.mistyped = true
	case stepScheduler:
		for _, s := range o.services {
			s.scheduler = cmp.Or(map[string]string{"rr": "wrr", "wrr": "rr", "lc": "wlc", "wlc": "lc"}[s.scheduler], s.scheduler)
		}
	}
	o.t.Logf("%s r%d: %v", step.action, step.server+1, o.servers[:realServers])
	o.changeServers(was)
	if text, _ := o.text(); text != before {
		for _, h := range o.all() {
			h.write("/run/keepalived.conf", text)
		}
		o.keepalived.hosts[0].sh(`kill -HUP $(cat /run/main.pid)`)
		o.applyImport()
	}
	o.rest()
	o.compare()
}

func (o *clientsOracle) changeServers(was [realServers + 1]serverWorld) {
	for server := range realServers {
		for _, n := range o.networks {
			n.change(server, was[server], o.servers[server])
		}
	}
}

// rest waits as long as the file's checks need, and then for the servers that the agent holds back for longer.
func (o *clientsOracle) rest() {
	time.Sleep(3 * time.Second)
	if o.anyServer(func(w serverWorld) bool { return w.silent }) {
		time.Sleep(2 * time.Second) // two timeouts
	}
	defer time.Sleep(200 * time.Millisecond) // for the kernel, if one has just returned
	o.agents.awaitWithin(2*patience, "return of the servers that flap", func() error {
		report, err := apiclient.NewClient("unix://"+o.agents.hosts[0].socket).Health(context.Background(), api.HealthQuery{})
		for _, health := range report.Servers {
			s := o.compared[cmp.Or(int(health.Service.FWMark), int(health.Service.Port))-o.services[0].port]
			server := int(health.Address.Addr().As4()[3])%10 - 1
			if health.Flapping && !o.fails(s.drawnService, server) {
				o.explain(sighting{comparedService: s, subject: returnTime, server: server})
				err = fmt.Errorf("%+v", health)
			}
		}
		return err
	})
}

func (o *clientsOracle) compare() {
	var all sync.WaitGroup
	for _, s := range o.compared {
		all.Go(func() {
			if o.keepalivedErrs(s) {
				return
			}
			o.compareSessions(s)
			o.compareRegulars(s)
			o.compareNewcomers(s)
		})
	}
	all.Wait()
}

// keepalivedErrs reports whether a reload may have spoiled keepalived's kernel for good. It can leave a sorry server beside the others.
// Once a group has lost a server, it can also keep that server, or ignore later weights.
func (o *clientsOracle) keepalivedErrs(s *comparedService) bool {
	if s.spoiled {
		return true
	}
	var serving []string
	if s.sorry == sorryServer {
		serving = slices.DeleteFunc(strings.Split(kernelOf(o.keepalived, s.port), "\n"), func(line string) bool {
			return !strings.HasPrefix(line, "-a") || strings.Contains(line, " -w 0")
		})
	}
	keepsSorry := len(serving) > 1 && strings.Contains(strings.Join(serving, ""), serverAddress(sorryServer, s.forward))
	s.spoiled = keepsSorry || s.address == "group" && o.step.action == stepDelete
	if s.spoiled {
		o.t.Logf("port %d is compared no further, because keepalived mishandles this reload", s.port)
	}
	return s.spoiled
}

// compareSessions keeps the sessions that still have their server on both sides.
func (o *clientsOracle) compareSessions(s *comparedService) {
	for _, server := range slices.Sorted(maps.Keys(s.sessions)) {
		conns := s.sessions[server]
		if !o.bothStay(s, openSession, server, o.networks[0].ask(conns[0]), o.networks[1].ask(conns[1])) {
			conns[0].Close()
			conns[1].Close()
			delete(s.sessions, server)
		}
	}
}

// compareRegulars lets the persistent clients connect again, from another address if their network counts as one client.
func (o *clientsOracle) compareRegulars(s *comparedService) {
	last := 1
	if s.granular {
		last = 2
	}
	for _, server := range slices.Sorted(maps.Keys(s.regulars)) {
		var answers [2]answer
		for side, n := range o.networks {
			c, a := n.connect(s.drawnService, clientAddress(s.regulars[server][side], last))
			answers[side] = a
			c.Close()
		}
		if !o.bothStay(s, persistentClient, server, answers[0], answers[1]) {
			delete(s.regulars, server)
		}
	}
}

// bothStay compares what a client of a server gets. Which other server it gets is a matter of chance.
func (o *clientsOracle) bothStay(s *comparedService, subject string, server, theirs, ours answer) bool {
	bothMove := theirs >= 0 && ours >= 0 && theirs != server && ours != server
	if theirs != ours && !bothMove {
		o.explain(sighting{comparedService: s, subject: subject, server: int(server), theirs: theirs, ours: ours})
	}
	return theirs == server && ours == server
}

// A newcomer is a client that has not connected before.
type newcomer struct {
	number int
	conn   *netlab.Conn
	answer answer
}

// connectNewcomers connects the same new clients on both sides: many at once, unless each choice depends on the last handshake.
func (o *clientsOracle) connectNewcomers(s *comparedService) [][2]newcomer {
	clients := make([][2]newcomer, 12)
	if s.countsConnections() {
		clients = clients[:1]
	}
	var all sync.WaitGroup
	for i := range clients {
		s.clients++
		for side, n := range o.networks {
			c := &clients[i][side]
			c.number = s.clients
			all.Go(func() { c.conn, c.answer = n.connect(s.drawnService, clientAddress(c.number, 1)) })
		}
	}
	all.Wait()
	return clients
}

// compareNewcomers compares which answers new clients get at all, because most schedulers depend on their history. It adds clients
// while the sides differ. Their connections stay open meanwhile, so that lc and wlc reach every server.
func (o *clientsOracle) compareNewcomers(s *comparedService) {
	const fewest, most = 12, 84
	got := [2]map[answer][]newcomer{{}, {}}
	kinds := func(side int) []answer { return slices.Sorted(maps.Keys(got[side])) }
	var count int
	var apart [][2]answer // of the clients that have not got the same
	for count < fewest || count < most && (!slices.Equal(kinds(0), kinds(1)) || s.scheduler == "mh" && len(apart) > 0) {
		for _, twins := range o.connectNewcomers(s) {
			count++
			for side, c := range twins {
				got[side][c.answer] = append(got[side][c.answer], c)
			}
			if twins[0].answer != twins[1].answer {
				apart = append(apart, [2]answer{twins[0].answer, twins[1].answer})
			}
		}
	}
	if !slices.Equal(kinds(0), kinds(1)) {
		o.explain(sighting{comparedService: s, subject: newClients, server: noServer, answers: [2][]answer{kinds(0), kinds(1)}})
	} else if len(apart) > 0 && s.hashes() {
		o.explain(sighting{comparedService: s, subject: hashedClient, server: noServer, theirs: apart[0][0], ours: apart[0][1], percent: 100 * len(apart) / count})
	}
	s.keep(got)
	if o.step.action == "" && len(got[0][answerMissing]) > 0 {
		o.t.Errorf("at the start, keepalived gives the clients of %+v %v", *s.drawnService, kinds(0))
	}
}

// keep gives each server a session and a persistent client, and closes the other connections.
func (s *comparedService) keep(got [2]map[answer][]newcomer) {
	for server, theirs := range got[0] {
		ours := got[1][server]
		if server < 0 || len(ours) == 0 {
			continue
		}
		if _, has := s.regulars[server]; !has && s.persistent {
			s.regulars[server] = [2]int{theirs[len(theirs)-1].number, ours[len(ours)-1].number}
		}
		if _, has := s.sessions[server]; !has && !slices.Contains(s.flags, "ops") {
			s.sessions[server] = [2]*netlab.Conn{theirs[0].conn, ours[0].conn}
		}
	}
	for side := range got {
		for server, clients := range got[side] {
			for _, c := range clients {
				if c.conn != s.sessions[server][side] {
					c.conn.Close()
				}
			}
		}
	}
}
