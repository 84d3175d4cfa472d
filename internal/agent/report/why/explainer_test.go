package why

import (
	"context"
	"encoding/json"
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// faultyPath is a host that takes VIPs, and has these faults.
type faultyPath struct {
	ingress.Path
	faults []fault.Fault
}

func (faultyPath) TakesVIPs() bool      { return true }
func (p faultyPath) Status() vip.Status { return vip.Status{Errors: p.faults} }

func TestFaultOfAnAddressIsFoundByItsSubject(t *testing.T) {
	own, other := netip.MustParseAddr("10.9.0.100"), netip.MustParseAddr("10.9.0.10")
	for _, object := range []string{"", "vip 10.9.0.100/32", "10.9.0.100/32@eth0", "something"} {
		of := func(code fault.Code, a netip.Addr) []fault.Fault {
			return []fault.Fault{{Code: code, Subject: fault.Subject{Address: a}, Object: object, Message: "no"}}
		}
		for name, c := range map[string]struct {
			refused, errors []fault.Fault
			want            string
		}{
			"without an interface":         {refused: of(fault.VIP, own), want: "no"},
			"another without an interface": {refused: of(fault.VIP, other)},
			"not held":                     {errors: of(fault.VIP, own), want: "no"},
			"another is not held":          {errors: of(fault.VIP, other)},
			"only its route is missing":    {errors: of(fault.VIPRouting, own)},
			"of no address":                {errors: of(fault.VIPAnnouncements, netip.Addr{})},
		} {
			var current role.Current
			current.Set(role.Role{VIPs: &ingress.Placement{Addresses: []vip.Address{{Prefix: netip.PrefixFrom(own, 32)}}, Refused: c.refused}})
			d := diagnosis{key: ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(own, 443))}
			New(Config{Role: &current, Path: faultyPath{faults: c.errors}}).examineAddress(t.Context(), &d)
			if !d.address.managed || d.address.fault != c.want {
				t.Errorf("%s, worded %q: %+v, want the fault %q", name, object, d.address, c.want)
			}
		}
	}
}

// askedNode knows an active director, and keeps the query for it.
type askedNode struct {
	peers.Node
	query api.WhyQuery
}

func (*askedNode) State() cluster.State { return cluster.State{Active: "d1"} }

func (n *askedNode) Call(_ context.Context, _, _ string, body []byte) ([]byte, error) {
	return []byte("{}"), json.Unmarshal(body, &n.query)
}

func TestTheOwnerLearnsTheAskedPort(t *testing.T) {
	list, err := ipvs.ParseServiceKey("tcp://10.9.0.100:7000-7009")
	if err != nil {
		t.Fatal(err)
	}
	table, port := ipvs.TableOf(ipvs.Service{Key: list}), ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(list.Addr, 7005))
	var node askedNode
	if _, err := Ask(t.Context(), &node, table, api.WhyQuery{Service: &port}); err != nil || *node.query.Service != port {
		t.Errorf("the owner is asked for %v: %v", node.query.Service, err)
	}
	if got := serviceOf(table, port); got != list {
		t.Errorf("the port belongs to %s", got)
	}
}
