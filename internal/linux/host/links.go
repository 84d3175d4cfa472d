package host

import (
	"errors"
	"net"
	"slices"
	"time"

	"github.com/mdlayher/netlink"
	vlink "github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// GroupLink is the interface with the served addresses of anycast groups. They expire as VIPs do, but no fence may cover them.
const GroupLink = "ipvs-serve"

// A Link is a network interface.
type Link struct {
	Name       string
	AltNames   []string
	Kind       string // as in "ip link add type"; "device" for hardware and loopback
	Index      int
	MAC        net.HardwareAddr // empty on interfaces without one, such as loopback
	Flags      net.Flags
	Up         bool // administratively up (IFF_UP)
	Carrier    bool // operational (IFF_RUNNING)
	LowerUp    bool // the driver has a carrier (IFF_LOWER_UP), which Carrier may follow a second later
	Ethernet   bool
	NoARP      bool // neighbours do not resolve addresses here: loopback, point-to-point or IFF_NOARP
	Switches   bool // it passes frames to guests of this host without any cable: a bridge, macvlan or the like
	ActivePort int  // index of a bond's active port
	Parent     int  // index of the interface below a VLAN or the like
	Master     int  // index of its bond or bridge; 0 for the bridge ports of guests, which come and go

	CarrierChanges   uint32 // reveals a loss of the carrier between two lists; only in lists
	AnswersForOthers bool   // has an IPv4 subnet, and answers ARP for addresses of other interfaces; only in a Snapshot
	NoIPv6           bool   // is up, but accepts no IPv6 address; only in a Snapshot
}

// IsMissing reports whether a look-up has failed because there is no such interface.
func IsMissing(err error) bool { return errors.As(err, new(vlink.LinkNotFoundError)) }

// LinkNamed finds an interface by any of its names, as ip(8) does. Package net knows no alternative names.
func LinkNamed(name string) (Link, error) { return Reader{}.LinkNamed(name) }

// LinkNamed is like the function.
func (r Reader) LinkNamed(name string) (Link, error) { return linkOf(r.library().LinkByName(name)) }

// LinkAt returns the interface with that index.
func LinkAt(index int) (Link, error) { return Reader{}.LinkAt(index) }

// LinkAt is like the function.
func (r Reader) LinkAt(index int) (Link, error) { return linkOf(r.library().LinkByIndex(index)) }

func linkOf(device vlink.Link, err error) (Link, error) {
	if err != nil {
		return Link{}, err
	}
	a := device.Attrs()
	l := Link{
		Name: a.Name, AltNames: a.AltNames, Kind: device.Type(), Index: a.Index, MAC: a.HardwareAddr, Flags: a.Flags,
		Up:       a.RawFlags&unix.IFF_UP != 0,
		Carrier:  a.RawFlags&unix.IFF_RUNNING != 0,
		LowerUp:  a.RawFlags&unix.IFF_LOWER_UP != 0,
		Ethernet: a.EncapType == "ether" && len(a.HardwareAddr) == 6,
		NoARP:    a.RawFlags&(unix.IFF_LOOPBACK|unix.IFF_NOARP|unix.IFF_POINTOPOINT) != 0 || len(a.HardwareAddr) != 6,
		Switches: slices.Contains([]string{"bridge", "openvswitch", "macvlan", "macvtap", "ipvlan", "ipvtap"}, device.Type()),
	}
	if a.NetNsID < 0 { // otherwise the index is from another namespace
		l.Parent = a.ParentIndex
	}
	if _, bonded := a.Slave.(*vlink.BondSlave); bonded || device.Type() != "veth" && device.Type() != "tuntap" {
		l.Master = a.MasterIndex
	}
	if bond, ok := device.(*vlink.Bond); ok {
		l.ActivePort = bond.ActiveSlave
	}
	return l, nil
}

// LockTimeout includes the wait for the kernel's RTNL lock, which other programs can hold for seconds.
const LockTimeout = time.Minute

// Links returns all interfaces, or an error such as ErrInterrupted. The library's own list lacks the count of carrier changes.
func (c *Conn) Links() ([]Link, error) {
	const skipStats = 1 << 3 // RTEXT_FILTER_SKIP_STATS; with a filter, the kernel also makes room for large replies
	e := netlink.NewAttributeEncoder()
	e.Uint32(unix.IFLA_EXT_MASK, skipStats)
	messages, err := c.execute(LockTimeout, Request(unix.RTM_GETLINK, netlink.Dump, make([]byte, unix.SizeofIfInfomsg), e))
	if err != nil {
		return nil, err
	}
	links := make([]Link, len(messages))
	for i, m := range messages {
		if m.Header.Flags&netlink.DumpInterrupted != 0 {
			return nil, ErrInterrupted
		}
		if links[i], err = decodeLink(m.Data); err != nil {
			return nil, err
		}
	}
	return links, nil
}

func decodeLink(data []byte) (Link, error) {
	l, err := linkOf(vlink.LinkDeserialize(nil, data))
	if err != nil {
		return l, err
	}
	attributes, err := netlink.NewAttributeDecoder(data[unix.SizeofIfInfomsg:])
	if err != nil {
		return l, err
	}
	for attributes.Next() {
		if attributes.Type() == unix.IFLA_CARRIER_CHANGES {
			l.CarrierChanges = attributes.Uint32()
		}
	}
	return l, attributes.Err()
}

// Primary returns the primary name of an interface, or name if it finds none.
func Primary(name string) string {
	if l, err := LinkNamed(name); err == nil {
		return l.Name
	}
	return name
}

// Short returns a name of the interface that fits into an ioctl or a socket option, or name if it finds
// none. It asks the kernel only about a long name.
func Short(name string) string {
	if len(name) < unix.IFNAMSIZ {
		return name
	}
	return Primary(name)
}

// Problem describes the fault of the named interface, or returns "" if there is none.
func Problem(name string, flags net.Flags, exists bool) string {
	switch {
	case !exists:
		return "there is no interface " + name
	case flags&net.FlagUp == 0:
		return "interface " + name + " is switched off"
	case flags&net.FlagRunning == 0:
		return "interface " + name + " has no carrier"
	}
	return ""
}
