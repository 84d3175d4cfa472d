package anycast

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// A network reads and changes the interfaces of a host.
type network interface {
	read() (hostState, error)
	add(place) error // creates the interfaces if necessary
	remove(place) error
}

// kernel is the network of the calling thread's namespace.
type kernel struct {
	indexes  map[string]int // of the interfaces that exist and are up, as of the last read
	readOnly bool           // read sets no interface up
}

func (k *kernel) read() (hostState, error) {
	var c host.Conn
	defer c.Close()
	h := hostState{places: map[place]bool{}, bare: map[place]bool{}, others: map[netip.Addr]bool{}}
	links, err := host.Complete("interfaces", c.Links)
	if err != nil {
		return h, err
	}
	names := map[int]string{}
	k.indexes = map[string]int{}
	for _, l := range links {
		if slices.Contains(interfaces, l.Name) && !k.readOnly {
			if err := setUp(l); err != nil {
				return h, err
			}
			k.indexes[l.Name] = l.Index
		}
		names[l.Index] = l.Name
	}
	addresses, err := host.Complete("addresses", c.Addresses)
	for _, a := range addresses {
		on := names[a.Index]
		if !slices.Contains(interfaces, on) {
			h.others[a.Prefix.Addr()] = true
		}
		switch {
		case !a.Prefix.IsSingleIP():
			h.subnets = append(h.subnets, subnet{a.Prefix.Masked(), on})
		case !slices.Contains(interfaces, on):
		case a.Prefix.Addr() == marker && a.Peer.IsValid():
			if at := (place{on, a.Peer}); !h.places[at] {
				h.places[at] = false
			}
		default:
			at := place{on, a.Prefix.Addr()}
			h.places[at], h.bare[at] = true, at.addr.Is4() && a.Flags&unix.IFA_F_SECONDARY == 0
		}
	}
	return h, err
}

func setUp(l host.Link) error {
	if l.Up {
		return nil
	}
	if err := netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: l.Index}}); err != nil {
		return fmt.Errorf("set %s up: %w", l.Name, err)
	}
	return nil
}

// create adds an interface that leads nowhere. A kernel without the dummy driver gets a bridge without ports.
func create(name string) (index int, err error) {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	var link netlink.Link = &netlink.Dummy{LinkAttrs: attrs}
	if err = netlink.LinkAdd(link); errors.Is(err, unix.EOPNOTSUPP) {
		link = &netlink.Bridge{LinkAttrs: attrs}
		err = netlink.LinkAdd(link)
	}
	if err != nil {
		return 0, fmt.Errorf("create the dummy interface %s: %w", name, err)
	}
	return link.Attrs().Index, setUp(host.Link{Name: name, Index: link.Attrs().Index})
}

func (k *kernel) add(p place) (err error) {
	for _, name := range interfaces {
		if k.indexes[name] != 0 {
			continue
		}
		if k.indexes[name], err = create(name); err != nil {
			return err
		}
	}
	if err := send(adding(p, k.indexes[p.on]), unix.EEXIST); err != nil {
		return fmt.Errorf("add it to %s: %w", p.on, err)
	}
	return nil
}

func (k *kernel) remove(p place) error {
	if err := send(removing(p, k.indexes[p.on]), unix.EADDRNOTAVAIL, unix.ESRCH); err != nil { // it may just have expired
		return fmt.Errorf("remove it from %s: %w", p.on, err)
	}
	return nil
}

// send makes the changes in one system call, so that a crash cannot part them. It returns the first error that is not
// harmless.
func send(changes []change, harmless ...error) error {
	var c host.Conn
	defer c.Close()
	for _, err := range c.Apply(host.LockTimeout, changes...) {
		if err != nil && !slices.ContainsFunc(harmless, func(e error) bool { return errors.Is(err, e) }) {
			return err
		}
	}
	return nil
}

// Release removes the served addresses of an agent that is not running. With all, it removes the interfaces, so that
// this host announces and accepts no address of a group. Release succeeds if there is nothing to remove.
func Release(all bool) error {
	var errs []error
	for _, name := range slices.Backward(interfaces) {
		link, err := netlink.LinkByName(name)
		switch {
		case host.IsMissing(err):
			continue
		case err == nil && all:
			err = netlink.LinkDel(link)
		case err == nil && name == Serve:
			err = stopServing(&kernel{})
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("release %s: %w", name, err))
		}
	}
	return errors.Join(errs...)
}

// stopServing removes the served addresses, and leaves the others.
func stopServing(n network) error {
	h, err := n.read()
	for p := range h.places {
		if p.on == Serve {
			err = errors.Join(err, n.remove(p))
		}
	}
	return err
}
