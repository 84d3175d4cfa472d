package vip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mdlayher/netlink"
	vlink "github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

const (
	// maxBatch bounds the changes in one system call. The kernel queues a reply for each failed
	// change and drops replies that exceed the socket's buffer.
	maxBatch = 64
	// maxDumpAttempts is how many times a dump is attempted if changes interrupt it.
	maxDumpAttempts = 5
)

// rtnetlink reads and changes interfaces, addresses and routes in the network namespace that it was
// opened in.
type rtnetlink struct {
	handle *vlink.Handle // for reading; used by one goroutine
	conn   *netlink.Conn // for writing, and for what handle cannot read; nil: not open
}

var (
	_ network = (*rtnetlink)(nil)
	_ routes  = (*rtnetlink)(nil)
)

// openNetwork opens the sockets. Each goroutine needs its own rtnetlink.
func openNetwork() (*rtnetlink, error) {
	handle, err := vlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	n := &rtnetlink{handle: handle}
	if err = handle.SetSocketTimeout(netlinkTimeout); err == nil {
		err = n.openWriter()
	}
	if err != nil {
		n.close()
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	return n, nil
}

// openWriter opens the socket for writing unless it is open.
func (n *rtnetlink) openWriter() error {
	if n.conn != nil {
		return nil
	}
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, nil)
	if err == nil {
		n.conn = conn
	}
	return err
}

// closeWriter closes the socket for writing, so that a late reply is not mistaken for the reply to
// the next request.
func (n *rtnetlink) closeWriter() {
	if n.conn != nil {
		_ = n.conn.Close()
		n.conn = nil
	}
}

func (n *rtnetlink) close() {
	n.handle.Close()
	n.closeWriter()
}

// dump returns a complete list, and retries list if changes interrupted it.
func dump[T any](what string, list func() ([]T, error)) ([]T, error) {
	for try := 1; ; try++ {
		all, err := list()
		if err == nil {
			return all, nil
		}
		if try == maxDumpAttempts || !errors.Is(err, vlink.ErrDumpInterrupted) {
			return nil, fmt.Errorf("list the %s: %w", what, err)
		}
	}
}

// Read implements network.
func (n *rtnetlink) Read() (host, error) {
	h := host{links: map[string]link{}}
	links, err := dump("network interfaces", n.listLinks)
	if err != nil {
		return host{}, err
	}
	for _, l := range links {
		h.links[l.Name] = l
	}
	addresses, err := dump("addresses", func() ([]vlink.Addr, error) { return n.handle.AddrList(nil, vlink.FAMILY_ALL) })
	if err != nil {
		return host{}, err
	}
	subnets := map[int]bool{} // indexes of links with an IPv4 subnet
	for _, a := range addresses {
		addr, ok := netip.AddrFromSlice(a.IP)
		if !ok {
			continue
		}
		ones, _ := a.Mask.Size()
		if addr.Is4In6() { // the library may return IPv4 in 16 bytes
			addr = addr.Unmap()
		}
		if addr.Is4() && ones < 32 {
			subnets[a.LinkIndex] = true
		}
		valid := time.Duration(a.ValidLft) * time.Second
		if uint32(a.ValidLft) == infiniteLifetime { // 0 means less than a second
			valid = forever
		}
		if h.links[a.Label].Index == a.LinkIndex {
			a.Label = ""
		}
		h.addresses = append(h.addresses, hostAddress{Prefix: netip.PrefixFrom(addr, ones), Index: a.LinkIndex, Lifetime: valid, Label: a.Label})
	}
	if !arpIgnore("all") {
		for name, l := range h.links {
			l.AnswersForOthers = subnets[l.Index] && !l.NoARP && !arpIgnore(name)
			h.links[name] = l
		}
	}
	return h, nil
}

// arpIgnore reports whether sysctl arp_ignore of an interface, or of "all", restricts ARP replies
// to the interface that has the address. The kernel uses the larger of the two values.
func arpIgnore(name string) bool {
	value, err := os.ReadFile("/proc/sys/net/ipv4/conf/" + name + "/arp_ignore")
	return err != nil || strings.TrimSpace(string(value)) != "0"
}

// netlinkTimeout bounds the wait for a reply from the kernel.
const netlinkTimeout = 2 * time.Second

// infiniteLifetime is the kernel's value for an address that does not expire.
const infiniteLifetime = 1<<32 - 1

// Apply implements network. It sends the changes in batches, which the kernel processes in order.
func (n *rtnetlink) Apply(changes []change) []error {
	var errs []error
	failed := false
	for batch := range slices.Chunk(changes, maxBatch) {
		for _, err := range n.batch(batch) {
			errs = append(errs, err)
			failed = failed || err != nil
		}
	}
	if !failed {
		return nil
	}
	return errs
}

// batch carries out at most maxBatch changes in one system call. The kernel replies to each failed
// change and to the last one.
func (n *rtnetlink) batch(changes []change) []error {
	errs := make([]error, len(changes))
	if err := n.exchange(changes, errs); err != nil {
		n.closeWriter()
		for i := range errs {
			if errs[i] == nil {
				errs[i] = fmt.Errorf("no reply from the kernel: %w", err)
			}
		}
	}
	return errs
}

// exchange sends changes and stores the error of each in errs. If exchange itself fails, the
// outcome of the changes without an error is unknown.
func (n *rtnetlink) exchange(changes []change, errs []error) error {
	if err := n.openWriter(); err != nil {
		return err
	}
	if err := n.conn.SetDeadline(time.Now().Add(netlinkTimeout)); err != nil {
		return err
	}
	messages := make([]netlink.Message, len(changes))
	for i, c := range changes {
		messages[i] = c.message()
	}
	last := len(messages) - 1
	messages[last].Header.Flags |= netlink.Acknowledge
	sent, err := n.conn.SendMessages(messages)
	if err != nil {
		return err
	}
	for {
		sequence, failure, err := n.receiveAck()
		if err != nil {
			return err
		}
		i := slices.IndexFunc(sent, func(m netlink.Message) bool { return m.Header.Sequence == sequence })
		if i < 0 {
			return errors.New("the kernel replied to a different request")
		}
		errs[i] = failure
		if i == last {
			return nil
		}
	}
}

// receiveAck waits for a reply and returns the sequence number and the error of its request. The
// library cannot tell which of several requests failed.
func (n *rtnetlink) receiveAck() (sequence uint32, failure, err error) {
	raw, err := n.conn.SyscallConn()
	if err != nil {
		return 0, nil, err
	}
	const code = unix.SizeofNlMsghdr // offset of the error in struct nlmsgerr, a negative errno
	var buffer [code + 4]byte        // truncates the copy of the request
	var size int
	var failed error
	if err := raw.Read(func(fd uintptr) bool {
		size, _, failed = unix.Recvfrom(int(fd), buffer[:], unix.MSG_DONTWAIT)
		return failed != unix.EAGAIN
	}); err != nil {
		return 0, nil, err
	}
	if failed != nil {
		return 0, nil, failed
	}
	if size < len(buffer) || binary.NativeEndian.Uint16(buffer[4:]) != unix.NLMSG_ERROR {
		return 0, nil, errors.New("unexpected reply from the kernel")
	}
	if errno := -int32(binary.NativeEndian.Uint32(buffer[code:])); errno != 0 {
		failure = unix.Errno(errno)
	}
	return binary.NativeEndian.Uint32(buffer[8:]), failure, nil
}

// message returns the request for c: struct ifaddrmsg and attributes.
func (c change) message() netlink.Message {
	if c.kind == addSubnetRoute {
		return c.routeMessage()
	}
	m := netlink.Message{Header: netlink.Header{Type: unix.RTM_NEWADDR, Flags: netlink.Request}}
	switch c.kind {
	case addAddress:
		m.Header.Flags |= netlink.Create | netlink.Excl
	case renewAddress:
		m.Header.Flags |= netlink.Create | netlink.Replace
	case removeAddress:
		m.Header.Type = unix.RTM_DELADDR
	}
	// VIPs have one owner at a time, so duplicate address detection would only cause a delay.
	flags := uint32(unix.IFA_F_NODAD)
	if c.prefix.IsSingleIP() {
		flags |= unix.IFA_F_NOPREFIXROUTE
	}
	family := byte(unix.AF_INET)
	valid := uint32(infiniteLifetime)
	if c.lifetime != forever {
		valid = uint32(c.lifetime / time.Second)
	}
	preferred := valid
	if c.prefix.Addr().Is6() {
		family = unix.AF_INET6
		preferred = 0 // keeps the host from using the VIP as a source address
	}
	m.Data = append(m.Data, family, byte(c.prefix.Bits()), unix.IFA_F_NODAD, unix.RT_SCOPE_UNIVERSE)
	m.Data = binary.NativeEndian.AppendUint32(m.Data, uint32(c.index))
	e := netlink.NewAttributeEncoder()
	e.Bytes(unix.IFA_LOCAL, c.prefix.Addr().AsSlice())
	e.Bytes(unix.IFA_ADDRESS, c.prefix.Addr().AsSlice())
	if c.kind != removeAddress {
		if c.label != "" {
			e.String(unix.IFA_LABEL, c.label)
		}
		e.Uint32(unix.IFA_FLAGS, flags)
		life := binary.NativeEndian.AppendUint32(nil, preferred)
		life = binary.NativeEndian.AppendUint32(life, valid)
		e.Bytes(unix.IFA_CACHEINFO, append(life, make([]byte, 8)...)) // two timestamps that only the kernel sets
	}
	attributes, err := e.Encode()
	if err != nil {
		panic(fmt.Sprintf("vip: %v", err)) // only if an attribute exceeds 64 KiB
	}
	m.Data = append(m.Data, attributes...)
	return m
}

// subnetRouteMetric ranks the route to a VIP's subnet behind any route that the host gets from an
// address of its own. Those have metric 0 or 256.
const subnetRouteMetric = 1 << 20

// routeMessage returns the request for a route to the subnet of c: struct rtmsg and attributes.
func (c change) routeMessage() netlink.Message {
	m := netlink.Message{Header: netlink.Header{Type: unix.RTM_NEWROUTE, Flags: netlink.Request | netlink.Create | netlink.Replace}}
	family, scope := byte(unix.AF_INET), byte(unix.RT_SCOPE_LINK)
	if c.prefix.Addr().Is6() {
		family, scope = unix.AF_INET6, unix.RT_SCOPE_UNIVERSE
	}
	m.Data = append(m.Data, family, byte(c.prefix.Bits()), 0, 0, unix.RT_TABLE_MAIN, unix.RTPROT_STATIC, scope, unix.RTN_UNICAST, 0, 0, 0, 0)
	e := netlink.NewAttributeEncoder()
	e.Bytes(unix.RTA_DST, c.prefix.Masked().Addr().AsSlice())
	e.Uint32(unix.RTA_OIF, uint32(c.index))
	e.Uint32(unix.RTA_PRIORITY, subnetRouteMetric)
	if c.prefix.Addr().Is4() {
		e.Bytes(unix.RTA_PREFSRC, c.prefix.Addr().AsSlice()) // the kernel removes the route with this address
	} else {
		e.Uint32(unix.RTA_EXPIRES, uint32(c.lifetime/time.Second))
	}
	attributes, err := e.Encode()
	if err != nil {
		panic(fmt.Sprintf("vip: %v", err)) // only if an attribute exceeds 64 KiB
	}
	m.Data = append(m.Data, attributes...)
	return m
}
