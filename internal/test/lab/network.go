package lab

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// A Network is a switch with hosts. The switch is a host of its own, so that its rules see no other network.
//
// The methods end T if they fail, and what they add lasts until T ends. The kernel has all the state, so a subtest may
// use a copy with its own T.
type Network struct {
	T      testing.TB
	Prefix string // short and unique in this process; the names of the hosts should begin with it
}

var networks atomic.Int32

// New returns a switch with these segments.
func New(t testing.TB, segments ...string) Network {
	t.Helper()
	n := Network{t, fmt.Sprint("l", networks.Add(1))}
	n.AddHost(n.Switch())
	for _, segment := range segments {
		n.AddSegment(segment)
	}
	return n
}

func (n Network) must(err error, what ...any) {
	n.T.Helper()
	if err != nil {
		n.T.Fatalf("%s: %v", strings.TrimSpace(fmt.Sprintln(what...)), err)
	}
}

// Switch returns the host that has a bridge for each segment, and a port for each link.
func (n Network) Switch() string { return n.Prefix + "switch" }

// Port returns the name of the port to which a device of a host is linked. It must not exceed 15 bytes.
func Port(host, device string) string { return host + strings.TrimPrefix(device, "eth0") }

// AddHost creates a host without links.
func (n Network) AddHost(host string) {
	n.T.Helper()
	n.must(createHost(host), "create the host", host)
	n.T.Cleanup(func() { forgetHost(host) })
	n.Change(host, "lo", netlink.LinkSetUp)
}

// RemoveHost removes a host and its links at once, so that a new one can have its name.
func (n Network) RemoveHost(host string) {
	n.T.Helper()
	n.changePorts(host, netlink.LinkDel)
	forgetHost(host)
}

// AddSegment adds a bridge of that name to the switch.
func (n Network) AddSegment(segment string) {
	n.T.Helper()
	bridge := &netlink.Bridge{LinkAttrs: netlink.NewLinkAttrs(), MulticastSnooping: new(false)}
	bridge.Name, bridge.Flags = segment, net.FlagUp
	n.must(Enter(n.Switch(), func() error { return netlink.LinkAdd(bridge) }), "add the segment", segment)
	n.T.Cleanup(func() { _ = Enter(n.Switch(), func() error { return netlink.LinkDel(bridge) }) }) // the test may have deleted it
}

// Link gives a host a device on a segment, with addresses such as 10.9.0.11/24. A nil mac is a random one.
func (n Network) Link(segment, host, device string, mac net.HardwareAddr, addresses ...string) {
	n.T.Helper()
	there, err := os.Open(hostsDir + host)
	n.must(err, "link", host)
	defer there.Close()
	n.Change(n.Switch(), segment, func(bridge netlink.Link) error {
		veth := netlink.NewVeth(netlink.NewLinkAttrs())
		veth.Name, veth.Flags, veth.MasterIndex = Port(host, device), net.FlagUp, bridge.Attrs().Index
		veth.PeerName, veth.PeerHardwareAddr, veth.PeerNamespace = device, mac, netlink.NsFd(there.Fd())
		return netlink.LinkAdd(veth)
	})
	n.Change(host, device, netlink.LinkSetUp)
	n.Address(host, device, addresses...)
}

// Address adds addresses to a device. They are usable at once.
func (n Network) Address(host, device string, addresses ...string) {
	n.T.Helper()
	for _, address := range addresses {
		prefix, err := netlink.ParseIPNet(address)
		n.must(err, "add an address to", host)
		n.Change(host, device, func(link netlink.Link) error {
			return netlink.AddrAdd(link, &netlink.Addr{IPNet: prefix, Flags: unix.IFA_F_NODAD})
		})
	}
}

// CrowdSize is the number of addresses in a Crowd.
const CrowdSize = 5

// Crowd has the new connections of a host to the ports 80 and 81 come from several addresses in turn, because the failures
// of one client prove no outage. first is the first of them with its prefix length. Deleting the table crowd ends that.
func (n Network) Crowd(host, device, first string) {
	n.T.Helper()
	prefix := netip.MustParsePrefix(first)
	var turns []string
	for i, a := 0, prefix.Addr(); i < CrowdSize; i, a = i+1, a.Next() {
		if !slices.Contains(Addresses(host, device, netlink.FAMILY_ALL), a.String()) {
			n.Address(host, device, netip.PrefixFrom(a, prefix.Bits()).String())
		}
		turns = append(turns, fmt.Sprintf("%d: %s", i, a))
	}

	family := map[bool]string{true: "ip", false: "ip6"}[prefix.Addr().Is4()]
	n.Run(host, "nft", fmt.Sprintf(`table %s crowd { chain out { type nat hook postrouting priority 0
		tcp dport { 80, 81 } tcp flags syn snat to numgen inc mod %d map { %s }; }; }`, family, CrowdSize, strings.Join(turns, ", ")))
}

// Addresses returns the addresses of a family on a device, such as 10.9.0.11. A missing host or device has none, and
// a change at the same time may hide some.
func Addresses(host, device string, family int) (list []string) {
	_ = Enter(host, func() error {
		link, err := netlink.LinkByName(device)
		if err != nil {
			return err
		}
		addresses, err := netlink.AddrList(link, family)
		for _, a := range addresses {
			list = append(list, a.IP.String())
		}
		return err
	})
	return list
}

// Change calls change on a host, with one of its devices.
func (n Network) Change(host, device string, change func(netlink.Link) error) {
	n.T.Helper()
	n.must(Enter(host, func() error {
		link, err := netlink.LinkByName(device)
		if err != nil {
			return err
		}
		return change(link)
	}), device, "on", host)
}

// MAC returns the hardware address of a device.
func (n Network) MAC(host, device string) (mac net.HardwareAddr) {
	n.T.Helper()
	n.Change(host, device, func(link netlink.Link) error { mac = link.Attrs().HardwareAddr; return nil })
	return mac
}

// PacketSocket returns a socket on a device, which the caller closes. It receives the frames of one EtherType, or
// none with 0.
func (n Network) PacketSocket(host, device string, kind int, etherType uint16) (fd int) {
	n.T.Helper()
	n.Change(host, device, func(link netlink.Link) (err error) {
		if fd, err = unix.Socket(unix.AF_PACKET, kind|unix.SOCK_CLOEXEC, 0); err != nil {
			return err
		}
		onWire := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, etherType))
		return unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: onWire, Ifindex: link.Attrs().Index})
	})
	return fd
}

// Sysctl changes settings of a host, such as net.ipv4.ip_forward=1.
func (n Network) Sysctl(host string, settings ...string) {
	n.T.Helper()
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		file := "/proc/sys/" + strings.ReplaceAll(key, ".", "/")
		n.must(Enter(host, func() error { return os.WriteFile(file, []byte(value), 0) }), "set", setting, "on", host)
	}
}

// devices returns all devices of a host.
func (n Network) devices(host string) (links []netlink.Link) {
	n.T.Helper()
	var err error = netlink.ErrDumpInterrupted
	for errors.Is(err, netlink.ErrDumpInterrupted) { // a device has come or gone meanwhile
		err = Enter(host, func() (err error) { links, err = netlink.LinkList(); return err })
	}
	n.must(err, "list the devices of", host)
	return links
}

// changePorts changes the ports of a host's devices eth0, eth1 and so on.
func (n Network) changePorts(host string, change func(netlink.Link) error) {
	n.T.Helper()
	ports := slices.DeleteFunc(n.devices(n.Switch()), func(port netlink.Link) bool {
		return port.Attrs().Name != host && !strings.HasPrefix(port.Attrs().Name, host+"eth")
	})
	if len(ports) == 0 {
		n.T.Fatalf("%s has no link to the switch", host)
	}
	for _, port := range ports {
		n.must(Enter(n.Switch(), func() error { return change(port) }), "change the port", port.Attrs().Name)
	}
}

// Cable connects or disconnects the links of a host. Its devices lose their carrier, but stay up.
func (n Network) Cable(host string, connected bool) {
	n.T.Helper()
	if connected {
		n.changePorts(host, netlink.LinkSetUp)
	} else {
		n.changePorts(host, netlink.LinkSetDown)
	}
}

// Cut makes the switch drop the frames that match any of these expressions of nft, such as "iifname PORT". They replace
// those of the last call in one step.
func (n Network) Cut(frames ...string) {
	n.T.Helper()
	rules := "flush ruleset\n"
	if len(frames) > 0 {
		rules += "table bridge lab { chain forward { type filter hook forward priority 0;\n" + strings.Join(frames, " drop\n") + " drop\n}\n}\n"
	}
	n.Run(n.Switch(), testenv.Program(n.T, "nft"), rules)
}

// An Impairment is what a link does to the frames of one direction. The zero value is a perfect link.
type Impairment struct {
	Delay, Jitter time.Duration
	Loss          float32 // in percent
}

// Impair sets what happens to the frames that a device sends. For those that it receives, name the [Network.Switch] and
// the [Port]. It needs a kernel with netem.
func (n Network) Impair(host, device string, i Impairment) {
	n.T.Helper()
	n.Change(host, device, func(link netlink.Link) error {
		queue := netlink.NewNetem(netlink.QdiscAttrs{LinkIndex: link.Attrs().Index, Parent: netlink.HANDLE_ROOT}, netlink.NetemQdiscAttrs{
			Latency: uint32(i.Delay.Microseconds()), Jitter: uint32(i.Jitter.Microseconds()), Loss: i.Loss, Limit: 10_000,
		})
		if i == (Impairment{}) {
			return netlink.QdiscDel(queue)
		}
		return netlink.QdiscReplace(queue)
	})
}
