package conntrack

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
)

const fin, syn, rst, ack = 1, 2, 4, 16

// A packet goes to the server, unless it is an answer.
type packet struct {
	answer   bool
	flags    byte
	seq, ack uint32
	size     int
}

var handshake = []packet{{false, syn, 0, 0, 0}, {true, syn | ack, 0, 1, 0}, {false, ack, 1, 1, 0}}

// download has more data under way than a window without its scale.
func download(from uint32) []packet {
	return []packet{
		{false, ack, 1, from, 0},
		{true, ack, from, 1, 1000},
		{true, ack, from + 1000, 1, 1000},
		{true, ack, from + 2000, 1, 1000},
		{false, ack, 1, from + 3000, 0},
	}
}

// A wire passes packets through conntrack and a real rule of source NAT, and to no socket.
type wire struct {
	t     *testing.T
	table *Table
	one   Translation
	raw   net.PacketConn
}

func newWire(t *testing.T) *wire {
	w := &wire{t: t, table: isolated(t), one: samples()[1]}
	w.one.Service = w.one.Server // there is no IPVS
	lo := tracking(t)
	makeLocal(t, lo, w.one.Server.Addr())
	makeLocal(t, lo, w.one.Source.Addr())
	makeLocal(t, lo, w.one.Client.Addr())
	rules, table := &nftables.Conn{}, &nftables.Table{Family: nftables.TableFamilyINet, Name: "test"}
	rules.AddRule(&nftables.Rule{Table: table, Chain: &nftables.Chain{Name: "nat"}, Exprs: []expr.Any{
		&expr.Immediate{Register: 1, Data: w.one.Source.Addr().AsSlice()},
		&expr.Immediate{Register: 2, Data: binary.BigEndian.AppendUint16(nil, w.one.Source.Port())},
		&expr.NAT{Type: expr.NATTypeSourceNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1, RegProtoMin: 2},
	}})
	rules.AddChain(&nftables.Chain{
		Table: table, Name: "sink", Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookPrerouting,
		Priority: nftables.ChainPriorityRaw, Policy: new(nftables.ChainPolicyDrop),
	})
	must(t, rules.Flush())
	must(t, host.SetSysctl("net/netfilter/nf_conntrack_tcp_be_liberal", "1"))
	must(t, host.SetSysctl("net/netfilter/nf_conntrack_udp_timeout", "120")) // like that of a stream, as with an agent
	var err error
	w.raw, err = net.ListenPacket(fmt.Sprint("ip4:", unix.IPPROTO_RAW), "0.0.0.0")
	must(t, err)
	t.Cleanup(func() { w.raw.Close() })
	return w
}

func (w *wire) send(packets ...packet) {
	for _, p := range packets {
		way, shift, big := w.one.request(), byte(7), binary.BigEndian
		if p.answer {
			way, shift = w.one.reply(), 9
		}
		b := big.AppendUint16(big.AppendUint16(nil, way.from.Port()), way.to.Port())
		if way.protocol == unix.IPPROTO_UDP {
			b = append(b, 0, 8, 0, 0)
		} else {
			b = append(big.AppendUint32(big.AppendUint32(b, p.seq), p.ack), 7<<4, p.flags, 2, 0, 0, 0, 0, 0) // a window of 512
			b = append(b, 4, 2, 3, 3, shift, 1, 1, 1)                                                        // SACK and the scale, which count only in a SYN
		}
		_, err := w.raw.WriteTo(rawip.Packet(way.from.Addr(), way.to.Addr(), way.protocol, 64, append(b, make([]byte, p.size)...)), &net.IPAddr{IP: way.to.Addr().AsSlice()})
		must(w.t, err)
	}
}

// entry returns the entry as a Translation, and each of the kernel's fields that a copy must share.
func (w *wire) entry() (Translation, map[string]string) {
	w.table.out.about(msgGet, 0, 0, w.one.request())
	message, err := w.table.socket.ask(&w.table.out)
	must(w.t, err)
	var e entry
	one, _ := e.translation(message)
	if one.Protocol == unix.IPPROTO_UDP { // an agent assures each
		e.status |= assured
	}
	const synproxy = 24 // the kernel gives each entry from netlink an empty one
	fields := map[string]string{}
	for kind, value := range attributes(message[nl.SizeofNfgenmsg:]) {
		switch kind {
		case nl.CTA_ID, nl.CTA_USE, nl.CTA_TIMEOUT, synproxy:
		case nl.CTA_STATUS: // the answer may pass the owner at any time
			fields["status"] = fmt.Sprintf("%b", e.status|seenReply)
		case nl.CTA_PROTOINFO:
			const unacknowledged = 1 << 4
			const own = liberal | unacknowledged | seenACK // these belong to the sequence numbers
			either := (e.flags[0] | e.flags[1]) &^ own
			if one.State == nl.TCP_CONNTRACK_CLOSE { // the original remembers its reset instead
				either |= closeInit
			}
			fields["state"], fields["flags"] = fmt.Sprint(max(e.tcp.State, nl.TCP_CONNTRACK_ESTABLISHED)), fmt.Sprintf("%b", either)
			fields["scales"] = fmt.Sprint(e.shifts)
		default:
			fields[fmt.Sprint(kind)] = fmt.Sprintf("%x", value)
		}
	}
	return one, fields
}

func (w *wire) forget() { must(w.t, Forget(w.one.Protocol, w.one.Client, w.one.Service)) }

// TestKernelCopyIsLikeItsOriginal copies a real entry after each of its packets. The copy must have its fields at once, and
// after the remaining packets. So must a copy from release 0.4.0, but for the scales.
func TestKernelCopyIsLikeItsOriginal(t *testing.T) {
	w, open, states := newWire(t), slices.Concat(handshake, download(1)), map[uint8]bool{}
	for name, packets := range map[string][]packet{
		"udp":               {{}, {answer: true}},
		"idle":              slices.Concat(open, download(3001)),
		"reset":             slices.Concat(open, []packet{{false, rst, 1, 0, 0}}),
		"the server closes": slices.Concat(open, []packet{{true, fin | ack, 3001, 1, 0}, {false, fin | ack, 1, 3002, 0}, {true, ack, 3002, 2, 0}}),
		"half-closed": slices.Concat(open, []packet{
			{false, fin | ack, 1, 3001, 0}, {true, ack, 3001, 2, 1000}, {true, fin | ack, 4001, 2, 0}, {false, ack, 2, 4002, 0},
		}),
	} {
		if w.one.Protocol = unix.IPPROTO_TCP; name == "udp" {
			w.one.Protocol = unix.IPPROTO_UDP
		}
		w.send(packets...)
		last, lastFields := w.entry()
		w.forget()
		for i := range 2 * len(packets) {
			seen, older := 1+i/2, i%2 == 1
			w.send(packets[:seen]...)
			original, fields := w.entry()
			states[original.State] = true
			w.forget()
			record := Record{Translation: original}.Append(nil)
			if older {
				record[3] = 0
			}
			r, _, err := NextRecord(record)
			must(t, err)
			must(t, w.table.Put(r.Translation, true))
			compare := func(when string, timeout uint32, want map[string]string) {
				one, got := w.entry()
				if name != "udp" && (older || seen == 1) { // the server has not named its scale yet
					got["scales"] = want["scales"]
				}
				if !maps.Equal(got, want) || max(one.Timeout, timeout)-min(one.Timeout, timeout) > 20 {
					t.Errorf("%s, copied after %d packets (0.4.0: %t), %s:\n%d s %v, want\n%d s %v", name, seen, older, when, one.Timeout, got, timeout, want)
				}
			}
			compare("at once", original.Timeout, fields)
			w.send(packets[seen:]...)
			compare("in the end", last.Timeout, lastFields)
			w.forget()
		}
	}
	if len(states) != 1+nl.TCP_CONNTRACK_CLOSE {
		t.Errorf("only the states %v", states)
	}
}

// TestKernelRenewsAFormerOwnersEntry: a connection leaves with data under way, and returns much further on.
func TestKernelRenewsAFormerOwnersEntry(t *testing.T) {
	w := newWire(t)
	w.send(slices.Concat(handshake, download(1)[:3])...)
	stale, _ := w.entry()
	w.send(download(1 << 24)...)
	if one, _ := w.entry(); !stale.Used || one.Timeout > 300 {
		t.Fatalf("the entry is not stale: %+v", one)
	}
	must(t, w.table.applyOne(stale, Renew))
	fresh, _ := w.entry()
	w.send(download(1 << 25)...)
	if one, _ := w.entry(); fresh.Used || one.Timeout < 400_000 {
		t.Errorf("%+v, and after the return %+v", fresh, one)
	}

	// Only a true translation counts as the same entry.
	w.forget()
	w.one = samples()[1]
	must(t, w.table.Put(w.one, true))
	w.send(packet{true, ack, 1, 1, 10})
	for _, action := range []Action{Force, Renew} {
		must(t, w.table.applyOne(w.one, action))
		if one, _ := w.entry(); one.Used != (action == Force) {
			t.Errorf("after the action %d: %+v", action, one)
		}
	}
}

// TestKernelApplyKeepsTheOrder: a batch of an owner's changes, which share many tuples, ends as they would one by one.
func TestKernelApplyKeepsTheOrder(t *testing.T) {
	table, random := isolated(t), rand.New(rand.NewPCG(1, 2))
	want := map[Translation]uint8{}
	for round := range 10 {
		changes := make([]Change, 150)
		for i := range changes {
			one, ports := samples()[1+2*random.IntN(2)], 2+round*round
			one.Client, one.Source = port(one.Client, 4000+random.IntN(ports)), port(one.Source, 2000+random.IntN(ports))
			one.State = uint8(3 + random.IntN(5))
			changes[i] = Change{Translation: one, Action: Force + Action(random.IntN(3))}
			if changes[i].Hint = Hint(random.IntN(3)); changes[i].Hint == Present && want[one.Identity()] == 0 {
				changes[i].Hint = Absent
			}
			if delete(want, one.Identity()); changes[i].Action != Remove {
				maps.DeleteFunc(want, func(o Translation, _ uint8) bool { return o.Client == one.Client || o.Source == one.Source })
				want[one.Identity()] = one.State
			}
		}
		table.Apply(changes)
		for _, c := range changes {
			must(t, c.Err)
		}
		got := map[Translation]uint8{}
		must(t, table.Each(func(one Translation) error { got[one.Identity()] = one.State; return nil }))
		if !maps.Equal(got, want) {
			t.Fatalf("round %d: %v, want\n%v", round, got, want)
		}
	}
}

func TestKernelFiltersEvents(t *testing.T) {
	table, other := isolated(t), another(t)
	events, err := table.Listen()
	must(t, err)
	defer events.Close()
	one := samples()[1]
	for one.State = 3; one.State <= 8; one.State++ {
		must(t, other.Put(one, true))
	}
	one.State, one.Timeout = 7, Expiring
	must(t, other.Put(one, true))
	must(t, other.Remove(one))
	must(t, events.Mark(1))
	b, err := events.Read(make([]Event, 16))
	var states []uint8
	for _, e := range b.Events {
		if e.State != 0 { // before Linux 5.11, the filter cannot recognise an expiry
			states = append(states, e.State)
		}
	}
	if want := []uint8{3, 5, 7, 8, 7}; !slices.Equal(states, want) || err != nil {
		t.Errorf("the states %v, want %v: %v", states, want, err)
	}
}

// TestKernelLateRecordSetsNothingBack: the connection has ended here, and the former owner still tells of its past.
func TestKernelLateRecordSetsNothingBack(t *testing.T) {
	w := newWire(t)
	w.one = samples()[1]
	for _, c := range []struct {
		used       bool
		action     Action
		late, want uint8
	}{{true, Offer, 5, 7}, {true, Force, 5, 7}, {true, Offer, 3, 7}, {false, Offer, 5, 7}, {false, Force, 5, 5}, {true, Renew, 3, 3}} {
		w.one.State = nl.TCP_CONNTRACK_TIME_WAIT
		if must(t, w.table.applyOne(w.one, Renew)); c.used {
			w.send(packet{true, ack, 1, 1, 0})
		}
		w.one.State = c.late
		must(t, w.table.applyOne(w.one, c.action))
		if got, _ := w.entry(); got.State != c.want {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

// TestKernelScalesAnOlderCopy: without the flag, which release 0.4.0 does not set, the scales read like the largest.
func TestKernelScalesAnOlderCopy(t *testing.T) {
	w := newWire(t)
	w.one = samples()[1]
	w.one.State, w.one.Scales = nl.TCP_CONNTRACK_ESTABLISHED, 0
	r := &w.table.out
	r.create(0, &w.one)
	r.nest(nl.CTA_PROTOINFO, func() { // the last one counts
		r.nest(nl.CTA_PROTOINFO_TCP, func() { r.add(nl.CTA_PROTOINFO_TCP_STATE, w.one.State) })
	})
	must(t, w.table.socket.exchange(r, func(_ uint32, _ []byte, refusal error) { must(t, refusal) }))
	old, _ := w.entry()
	must(t, w.table.Put(old, true))
	if got, fields := w.entry(); !old.Unscaled || got.Unscaled || fields["scales"] != "[14 14]" {
		t.Errorf("%+v, and then %+v %v", old, got, fields)
	}
}
