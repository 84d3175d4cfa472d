package anycast

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/host"
)

const (
	// lifetime is that of a served address. A dead agent syncs no connections, so its host must leave the route soon.
	lifetime = 5 * time.Second
	// lastResort is the metric of the other addresses. FRR exports only the best connected route for a prefix.
	lastResort = 1000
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
	h := hostState{places: map[place]bool{}, others: map[netip.Addr]bool{}}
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
		case slices.Contains(interfaces, on):
			h.places[place{on, a.Prefix.Addr()}] = true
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
	var c host.Conn
	defer c.Close()
	if errs := c.Apply(host.LockTimeout, k.address(p).Renew()); errs != nil {
		return fmt.Errorf("add it to %s: %w", p.on, errs[0])
	}
	return nil
}

func (k *kernel) remove(p place) error {
	var c host.Conn
	defer c.Close()
	if errs := c.Apply(host.LockTimeout, k.address(p).Remove()); errs != nil && !errors.Is(errs[0], unix.EADDRNOTAVAIL) { // it has just expired
		return fmt.Errorf("remove it from %s: %w", p.on, errs[0])
	}
	return nil
}

func (k *kernel) address(p place) host.Address {
	a := host.Address{Prefix: netip.PrefixFrom(p.addr, p.addr.BitLen()), Index: k.indexes[p.on], Lifetime: host.Forever, Metric: lastResort}
	if p.on == Serve {
		a.Lifetime, a.Metric = lifetime, 0
	}
	return a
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
