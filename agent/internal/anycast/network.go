package anycast

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

const (
	// lifetime is that of a served address. A dead agent syncs no connections, so its host must leave the route soon.
	lifetime = 5 * time.Second
	// lastResort is the metric of the other addresses. FRR exports only the best connected route for a prefix.
	lastResort = 1000
)

// A network reads and changes the interfaces of a host.
type network interface {
	read() (host, error)
	add(place) error // creates the interfaces if necessary
	remove(place) error
}

// kernel is the network of the calling thread's namespace.
type kernel struct {
	indexes  map[string]int // of the interfaces that exist and are up, as of the last read
	readOnly bool           // read sets no interface up
}

// read tries again if a change has interrupted a list.
func (k *kernel) read() (h host, err error) {
	for range 5 {
		if h, err = k.readOnce(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	return h, err
}

func (k *kernel) readOnce() (host, error) {
	h := host{places: map[place]bool{}, others: map[netip.Addr]bool{}}
	links, err := netlink.LinkList()
	if err != nil {
		return h, fmt.Errorf("list the interfaces: %w", err)
	}
	names := map[int]string{}
	k.indexes = map[string]int{}
	for _, l := range links {
		if a := l.Attrs(); slices.Contains(interfaces, a.Name) && !k.readOnly {
			if err := setUp(l); err != nil {
				return h, err
			}
			k.indexes[a.Name] = a.Index
		}
		names[l.Attrs().Index] = l.Attrs().Name
	}
	addresses, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return h, fmt.Errorf("list the addresses: %w", err)
	}
	for _, a := range addresses {
		addr, _ := netip.AddrFromSlice(a.IP)
		bits, _ := a.Mask.Size()
		if !slices.Contains(interfaces, names[a.LinkIndex]) {
			h.others[addr.Unmap()] = true
		}
		switch prefix, on := netip.PrefixFrom(addr.Unmap(), bits), names[a.LinkIndex]; {
		case !prefix.IsSingleIP():
			h.subnets = append(h.subnets, subnet{prefix.Masked(), on})
		case slices.Contains(interfaces, on):
			h.places[place{on, prefix.Addr()}] = true
		}
	}
	return h, nil
}

func setUp(l netlink.Link) error {
	if l.Attrs().RawFlags&unix.IFF_UP != 0 {
		return nil
	}
	if err := netlink.LinkSetUp(l); err != nil {
		return fmt.Errorf("set %s up: %w", l.Attrs().Name, err)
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
	return link.Attrs().Index, setUp(link)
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
	life, metric := nl.IfaCacheInfo{}, uint32(lastResort)
	if life.Valid = math.MaxUint32; p.on == Serve {
		life.Valid, metric = uint32(lifetime/time.Second), 0
	}
	if p.addr.Is4() { // an IPv6 address stays deprecated, so that the host's own connections never use it
		life.Prefered = life.Valid
	}
	request := k.request(unix.RTM_NEWADDR, unix.NLM_F_CREATE|unix.NLM_F_REPLACE, p) // the library's AddrAdd has no metric
	request.AddData(nl.NewRtAttr(unix.IFA_CACHEINFO, life.Serialize()))
	request.AddData(nl.NewRtAttr(unix.IFA_RT_PRIORITY, nl.Uint32Attr(metric)))
	if _, err := request.Execute(unix.NETLINK_ROUTE, 0); err != nil {
		return fmt.Errorf("add it to %s: %w", p.on, err)
	}
	return nil
}

func (k *kernel) remove(p place) error {
	_, err := k.request(unix.RTM_DELADDR, 0, p).Execute(unix.NETLINK_ROUTE, 0)
	if err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) { // it has just expired
		return fmt.Errorf("remove it from %s: %w", p.on, err)
	}
	return nil
}

func (k *kernel) request(kind, flags int, p place) *nl.NetlinkRequest {
	message := nl.NewIfAddrmsg(nl.GetIPFamily(p.addr.AsSlice()))
	message.Index, message.Prefixlen, message.Flags = uint32(k.indexes[p.on]), uint8(p.addr.BitLen()), unix.IFA_F_NODAD
	request := nl.NewNetlinkRequest(kind, flags|unix.NLM_F_ACK)
	request.AddData(message)
	request.AddData(nl.NewRtAttr(unix.IFA_LOCAL, p.addr.AsSlice()))
	return request
}

// Release removes the served addresses of an agent that is not running. With all, it removes the interfaces, so that
// this host announces and accepts no address of a group. Release succeeds if there is nothing to remove.
func Release(all bool) error {
	var errs []error
	for _, name := range slices.Backward(interfaces) {
		link, err := netlink.LinkByName(name)
		switch {
		case errors.As(err, &netlink.LinkNotFoundError{}):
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
