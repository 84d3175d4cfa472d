package anycast

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// A zebraAddress is an address as zebra hears of it. Without a peer, both addresses are the same.
type zebraAddress struct {
	on          string
	local, peer netip.Addr
	noPrefix    bool
	metric      uint32
}

type zebraRoute struct {
	on     string
	local  bool // otherwise connected
	metric uint32
}

// A zebra models how FRR 8.4.4 or 10.3 chooses the route to one address. make anycast-test runs the real ones.
type zebra struct {
	version   int
	vip       netip.Addr
	addresses []zebraAddress
	routes    []zebraRoute // the newest first
}

func (z *zebra) leads(on string) bool {
	return slices.ContainsFunc(z.addresses, func(a zebraAddress) bool { return a.on == on })
}

func (z *zebra) find(a zebraAddress) int {
	return slices.IndexFunc(z.addresses, func(b zebraAddress) bool { return a.on == b.on && a.local == b.local })
}

func (z *zebra) add(a zebraAddress) {
	a.noPrefix = a.noPrefix && z.version == 10
	if i := z.find(a); i >= 0 && z.addresses[i] == a {
		return
	}
	z.remove(a)
	if !z.leads(a.on) {
		if !a.noPrefix {
			z.routes = slices.Insert(z.routes, 0, zebraRoute{a.on, false, a.metric})
		}
		if z.version == 10 && a.local == z.vip {
			z.routes = slices.Insert(z.routes, 0, zebraRoute{a.on, true, 0})
		}
	}
	z.addresses = append(z.addresses, a)
}

func (z *zebra) remove(a zebraAddress) {
	i := z.find(a)
	if i < 0 || a.local.Is6() && a.peer != a.local {
		return
	}
	switch z.addresses = slices.Delete(z.addresses, i, i+1); {
	case z.leads(a.on):
	case z.version == 8:
		z.routes = z.routes[1:]
	default:
		z.routes = slices.DeleteFunc(z.routes, func(r zebraRoute) bool { return r.on == a.on && (!r.local || a.local == z.vip) })
	}
}

// restart learns the addresses again, in the order of their interfaces.
func (z *zebra) restart() {
	addresses := z.addresses
	slices.SortStableFunc(addresses, func(a, b zebraAddress) int { return slices.Index(interfaces, a.on) - slices.Index(interfaces, b.on) })
	z.addresses, z.routes = nil, nil
	for _, a := range addresses {
		z.add(a)
	}
}

// announced returns the interface that the manual's route map sees and permits, or "".
func (z *zebra) announced() string {
	var best zebraRoute
	for i, r := range z.routes {
		if i == 0 || r.local != best.local || r.metric <= best.metric {
			best = r
		}
	}
	if best.local || best.on == Hidden {
		return ""
	}
	return best.on
}

// hear takes the messages that the kernel would pass on.
func (z *zebra) hear(t *testing.T, changes []change) {
	for _, m := range changes {
		if m.Header.Type != unix.RTM_NEWADDR && m.Header.Type != unix.RTM_DELADDR {
			continue
		}
		a := zebraAddress{on: interfaces[binary.NativeEndian.Uint32(m.Data[4:])]}
		d, err := netlink.NewAttributeDecoder(m.Data[unix.SizeofIfAddrmsg:])
		if err != nil {
			t.Fatal(err)
		}
		for d.Next() {
			switch d.Type() {
			case unix.IFA_LOCAL:
				a.local, _ = netip.AddrFromSlice(d.Bytes())
			case unix.IFA_ADDRESS:
				a.peer, _ = netip.AddrFromSlice(d.Bytes())
			case unix.IFA_FLAGS:
				a.noPrefix = d.Uint32()&unix.IFA_F_NOPREFIXROUTE != 0
			case unix.IFA_RT_PRIORITY:
				a.metric = d.Uint32()
			}
		}
		if m.Header.Type == unix.RTM_NEWADDR {
			z.add(a)
		} else {
			z.remove(a)
		}
	}
}

// round carries out the plan for a wish, and returns what was announced after each step.
func (z *zebra) round(t *testing.T, w Wish) (announced []string) {
	h := hostState{places: map[place]bool{}, bare: map[place]bool{}}
	for _, a := range z.addresses {
		if at := (place{a.on, z.vip}); a.local == z.vip {
			h.places[at], h.bare[at] = true, z.vip.Is4() && z.find(zebraAddress{on: a.on, local: marker}) < 0
		}
	}
	for _, s := range makePlan(h, []Wish{w}, allowed, true).steps {
		changes := removing
		if s.add {
			changes = adding
		}
		z.hear(t, changes(s.place, slices.Index(interfaces, s.on)))
		announced = append(announced, z.announced())
	}
	return announced
}

// TestZebra tries every sequence of four events, on an empty host and on what an older release has left.
func TestZebra(t *testing.T) {
	events := []string{"serve", "reserve", "serve without fallback", "hide", "expire", "restart"}
	for _, version := range []int{8, 10} {
		for _, vip := range []netip.Addr{addr, netip.MustParseAddr("2001:db8::6")} {
			for _, left := range []string{"", Reserve, Hidden} {
				for number := range 6 * 6 * 6 * 6 {
					z, base, story := &zebra{version: version, vip: vip}, left, fmt.Sprintf("FRR %d, %s left on %q", version, vip, left)
					if left != "" {
						z.add(zebraAddress{on: left, local: vip, peer: vip, metric: lastResort})
					}
					for range 4 {
						event := events[number%6]
						number, story = number/6, story+", "+event
						w := Wish{Addr: vip, Serve: event == "serve" || event == "serve without fallback", Reserve: event == "serve" || event == "reserve"}
						switch event {
						case "restart":
							z.restart()
							continue
						case "expire":
							z.remove(zebraAddress{on: Serve, local: vip, peer: vip})
						default:
							if during := z.round(t, w); base == Reserve && w.Reserve && slices.Contains(during, "") {
								t.Fatalf("%s: the route was gone for a moment: %q", story, during)
							}
							base = map[bool]string{true: Reserve, false: Hidden}[w.Reserve]
						}
						want := map[string]string{Reserve: Reserve}[base]
						if w.Serve {
							want = Serve
						}
						if got := z.announced(); got != want {
							t.Fatalf("%s: announces %q, want %q", story, got, want)
						}
					}
				}
			}
		}
	}
}
