package random

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// servicePort is that of the first service on each VIP.
const servicePort = 81

// A backend is the only real server of the service that the group a or b has on real IPVS.
type backend struct {
	lab.Server
	address string
}

func fitsBackends(r *run) bool { return r.has("services") && r.has("owners") }

func addBackends(r *run) {
	r.backends = map[string]*backend{}
	for i, group := range []string{"a", "b"} {
		b := &backend{lab.Server{Host: r.newServerMachine(51+i, groupVIPs[group])}, frontAddress(51 + i)}
		r.backends[group] = b
		r.t.Cleanup(b.Close)
		r.must(b.listen())
		service := object{
			"service": fmt.Sprint("tcp://", groupVIPs[group], ":", servicePort), "checks": []string{"tcp"}, "health": object{"fail_open": "never"},
			"destinations": []object{{"address": b.address, "forward": r.forward()}},
		}
		if r.has("snat") {
			service["snat"] = "auto"
		}
		r.table["services"] = append(r.table["services"].([]object), service)
	}
}

func (b *backend) listen() error { return b.Listen("tcp4", fmt.Sprint(":", servicePort)) }

// echoes reports whether a real server answers a new connection to a VIP.
func (r *run) echoes(vip string) bool {
	conn := &lab.Conn{To: netip.AddrPortFrom(netip.MustParseAddr(vip), servicePort), Graceful: true}
	defer conn.Close()
	return conn.Open(r.client) == nil && conn.Established(connectTime) == nil && conn.Ping(answerTime) == nil
}

func visitBackends(r *run, v *view) {
	for group, vip := range groupVIPs {
		v.services[vip] = r.echoes(vip)
		v.partial = v.partial || r.serverless[group] != no
	}
}

func backendsServe(r *run, v *view) error {
	for group, vip := range groupVIPs {
		if v.answers[vip] != "" && len(v.ownersOf[vip]) == 1 && r.serverless[group] == no && !v.services[vip] {
			return fmt.Errorf("the service of %s does not answer; owners: %v", group, v.ownersOf[vip])
		}
	}
	return nil
}

// loseServers takes the real server of one group away, while the other groups work. The history must then show an
// outage of that service alone, because the program on its VIP goes on serving.
func loseServers(r *run) {
	group, other := "a", "b"
	if !r.has("farm-in-group") && r.rand.IntN(2) == 0 {
		group, other = other, group
	}
	// An address without a service may be that of a program, which would leave the group partly served.
	r.edit(roamer+" goes to "+other, func(d *draft) { d.move(roamer, other) })
	r.judge()
	b, drains := r.backends[group], r.rand.IntN(2) == 0
	r.serverless = map[string]fact{group: perhaps}
	r.note("the group %s loses its server; by a drain: %t", group, drains)
	lost := time.Now()
	if drains {
		r.insist("destination", "drain", b.address)
	} else {
		b.Close()
	}
	r.await("the service of "+group+" refuses clients", 100*time.Millisecond, func() bool { return !r.echoes(groupVIPs[group]) })
	r.serverless[group] = yes
	r.judgeFor(2*r.hold, rule{"only the group without a server is not served", grace, func(r *run, v *view) error { return r.onlyUnserved(group, v) }})
	r.serverless[group] = perhaps
	back := time.Now()
	r.note("the server of %s returns", group)
	if drains {
		r.insist("destination", "undrain", b.address)
	} else {
		r.must(b.listen())
	}
	r.await("the service of "+group+" answers", 100*time.Millisecond, func() bool { return r.echoes(groupVIPs[group]) })
	r.serverless = nil
	r.judgeFor(0, rule{"each member lists the outage of that service alone", grace, func(r *run, _ *view) error {
		return errors.Join(r.listsOutages(group, 1, lost, back), r.listsOutages(other, 0, lost, back))
	}})
}

// listsOutages returns an error unless each member has that many outages of a group's service between two times, all partial.
func (r *run) listsOutages(group string, count int, from, to time.Time) error {
	service := fmt.Sprint("tcp://", groupVIPs[group], ":", servicePort)
	for _, h := range r.where((*host).answers) {
		var all api.Outages
		if err := h.getJSON("/v1/outages?service="+service, &all); err != nil {
			return err
		}

		// The history comparison judges those of the whole group, which a stall may cause.
		own := slices.DeleteFunc(slices.Clone(all.Outages), func(o api.RecordedOutage) bool {
			return o.State != api.OutagePartial || o.Start.Before(from.Add(-maxExcess)) || o.Start.After(to) || o.End.Before(to)
		})
		if len(own) != count {
			return fmt.Errorf("%s lists %d outages of %s from %s to %s, want %d: %+v",
				h, len(own), service, stamp(from), stamp(to), count, all.Outages)
		}
	}
	return nil
}

func (r *run) onlyUnserved(group string, v *view) error {
	if v.services[groupVIPs[group]] {
		return fmt.Errorf("the service of %s answers", group)
	}
	for h, verdict := range v.verdicts {
		for _, vip := range r.visited() {
			want := api.ClientsServed
			if vip == groupVIPs[group] {
				// The client also visits the director's own program at that address, and the owner sees its replies.
				want = api.ClientsPartly
			}
			if g := verdict.groupOf(vip); g.Clients != want {
				return fmt.Errorf("%s says that %s is %q, and not %q: %s", h, g.Name, g.Clients, want, g.Why)
			}
		}
	}
	return nil
}
