package random

import (
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// The farm is a TCP and a UDP service whose real servers leave and return. Its first server always serves, so that
// every client has somewhere to go. It fails its check only together with all others.
type farm struct {
	vip         string
	ports       []int
	delay       time.Duration // 0: no delete_delay
	removeAfter time.Duration // 0: no health.remove_after
	servers     []*server
	seats       []*seat

	// latest is the target of the last action.
	latest *server
	// undo is what a rollback would do, or nil if that is unknown.
	undo *revision
	// lagging means that a director may have missed a command.
	lagging bool

	callers

	// tally counts what was done and seen, to show what a run without findings has covered.
	tally map[string]int
}

const (
	farmSize  = 4
	farmPort  = 82
	checkPort = 90
)

func hasChecks(r *run) bool { return r.has("farm") && !r.has("unchecked") }

func addFarm(r *run) {
	f := &r.farm
	*f = farm{vip: mainVIP, ports: []int{farmPort}, tally: map[string]int{}}
	if r.has("farm-in-group") {
		f.vip = groupVIPs["b"]
	}
	if r.has("port-list") {
		f.ports = append(f.ports, farmPort+1)
	}
	if r.has("delete-delay") {
		f.delay = oneOf(r, 10*time.Second, 20*time.Second, 20*time.Second, time.Hour)
	}
	if r.has("remove-after") {
		f.removeAfter = oneOf(r, 5*time.Second, 15*time.Second, time.Hour)
	}
	if hasChecks(r) {
		r.table["checks"] = object{"ready": object{"tcp": object{}, "port": checkPort}}
	}
	for i := range farmSize {
		r.addServer(45 + i)
	}
	r.addFarmService("tcp")
	r.addFarmService("udp")
	r.note("the farm is at %s; delete_delay: %s; remove_after: %s", f.vip, f.delay, f.removeAfter)
	r.t.Cleanup(func() {
		f.hangUp(anyCall)
		r.t.Logf("the farm: %v", f.tally)
	})
}

func (r *run) addServer(number int) {
	n := r.newServerMachine(number, r.farm.vip)
	s := &server{address: frontAddress(number), program: &lab.Server{Host: n}, check: &lab.Server{Host: n}}
	r.farm.servers = append(r.farm.servers, s)
	r.t.Cleanup(s.close)
	r.listen(s)
}

// listen opens those ports of a server that are closed.
func (r *run) listen(s *server) {
	r.must(s.check.Listen("tcp", fmt.Sprint(s.address, ":", checkPort)))
	if s.listens {
		return
	}
	// A datagram must be answered from the address that it was sent to.
	address := r.farm.vip
	if r.has("snat") {
		address = s.address
	}
	for _, port := range r.farm.ports {
		r.must(s.program.Listen("tcp", fmt.Sprint(address, ":", port)))
		r.must(s.program.Listen("udp", fmt.Sprint(address, ":", port)))
	}
	s.listens = true
}

// close leaves the open sessions alone, so that only a director can break them.
func (s *server) close() {
	s.check.Close()
	s.program.Close()
	s.listens = false
}

func (f *farm) service(protocol string) string {
	key := fmt.Sprintf("%s://%s:%d", protocol, f.vip, farmPort)
	if len(f.ports) > 1 {
		key += fmt.Sprint("-", f.ports[1])
	}
	return key
}

func (r *run) addFarmService(protocol string) {
	f := &r.farm
	var destinations []object
	for _, s := range f.servers {
		at := &seat{server: s, protocol: protocol, removeAfter: f.removeAfter, mayHang: !allUpgraded(r)}
		s.seats = append(s.seats, at)
		f.seats = append(f.seats, at)
		destinations = append(destinations, r.destination(s, listed))
	}
	service := object{"service": f.service(protocol), "scheduler": "rr", "destinations": destinations}
	if hasChecks(r) {
		service["checks"] = []string{"ready"}
	}
	if r.has("snat") {
		service["snat"] = "auto"
	}
	if f.removeAfter > 0 {
		service["health"] = object{"remove_after": f.removeAfter.String()}
	}
	if f.delay > 0 {
		service["delete_delay"] = f.delay.String()
	}
	r.table["services"] = append(r.table["services"].([]object), service)
}

func (r *run) destination(s *server, as listing) object {
	return object{"address": s.address, "forward": r.forward(), "weight": as.weight()}
}
