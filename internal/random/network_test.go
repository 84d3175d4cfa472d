package random

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
)

// The clients' network is 10.77.0.0/23, on eth0. A separate cluster network is 10.78.0.0/24, on eth1.
const (
	mainVIP  = "10.77.0.100"
	groupVIP = "192.0.2.6"

	gatewayNumber = 1
	clientNumber  = 60
)

func frontAddress(number int) string { return fmt.Sprintf("10.77.0.%d", number) }

func frontMAC(number int) net.HardwareAddr { return net.HardwareAddr{2, 0, 0, 0, 0, byte(number)} }

// namespace is a network namespace without a name.
type namespace struct {
	*netlink.Handle
	fd netns.NsHandle
}

// onOwnThread runs do on a thread that ends with it, so that do may change the thread's namespace.
func onOwnThread(do func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread()
		result <- do()
	}()
	return <-result
}

// enter runs do in the namespace. Its sockets and processes stay there.
func (n *namespace) enter(do func() error) error {
	return onOwnThread(func() error {
		if err := netns.Set(n.fd); err != nil {
			return err
		}
		return do()
	})
}

func (n *namespace) close() {
	n.Close()
	n.fd.Close()
}

func (r *run) newNamespace() *namespace {
	n := &namespace{}
	r.must(onOwnThread(func() (err error) {
		if n.fd, err = netns.New(); err == nil {
			n.Handle, err = netlink.NewHandle()
		}
		return err
	}))
	r.must(n.LinkSetUp(r.link(n, "lo")))
	return n
}

func (r *run) link(n *namespace, name string) netlink.Link {
	r.t.Helper()
	link, err := n.LinkByName(name)
	r.must(err)
	return link
}

func (r *run) prefix(text string) *net.IPNet {
	prefix, err := netlink.ParseIPNet(text)
	r.must(err)
	return prefix
}

func (r *run) addAddress(n *namespace, device, prefix string) {
	r.t.Helper()
	r.must(n.AddrAdd(r.link(n, device), &netlink.Addr{IPNet: r.prefix(prefix)}))
}

func (r *run) sysctl(n *namespace, key, value string) {
	r.t.Helper()
	r.must(n.enter(func() error {
		return os.WriteFile("/proc/sys/"+strings.ReplaceAll(key, ".", "/"), []byte(value), 0)
	}))
}

// buildNetwork creates the switch, the gateway and the client.
func (r *run) buildNetwork() {
	r.fabric = r.newNamespace()
	r.t.Cleanup(r.fabric.close)
	for _, name := range []string{"eth0", "eth1"} {
		r.must(r.fabric.LinkAdd(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: name, Flags: net.FlagUp}, MulticastSnooping: new(false)}))
	}
	r.sysctl(r.newMachine("gateway", gatewayNumber), "net.ipv4.ip_forward", "1")
	r.client = r.newMachine("client", clientNumber)
	r.askSoon(r.client)
}

// askSoon makes a machine verify its neighbours often. A director that is cut off while it announces a VIP must not cost it a minute.
func (r *run) askSoon(n *namespace) {
	r.sysctl(n, "net.ipv4.neigh.eth0.base_reachable_time_ms", "3000")
	r.sysctl(n, "net.ipv4.neigh.eth0.delay_first_probe_time", "1")
}

// newMachine returns a machine on the clients' network that runs until the test ends.
func (r *run) newMachine(name string, number int) *namespace {
	n := r.newNamespace()
	r.t.Cleanup(n.close)
	r.plug(n, name, "eth0", frontMAC(number), frontAddress(number)+"/23")
	return n
}

// port is the name of a machine's port on the switch.
func port(machine, device string) string { return machine + "-" + device }

// plug connects a device to the bridge of the same name.
func (r *run) plug(n *namespace, machine, device string, mac net.HardwareAddr, prefix string) {
	veth := netlink.NewVeth(netlink.NewLinkAttrs())
	veth.Name, veth.Flags, veth.MasterIndex = port(machine, device), net.FlagUp, r.link(r.fabric, device).Attrs().Index
	veth.PeerName, veth.PeerHardwareAddr, veth.PeerNamespace = device, mac, netlink.NsFd(n.fd)
	r.must(r.fabric.LinkAdd(veth))
	r.addAddress(n, device, prefix)
	r.must(n.LinkSetUp(r.link(n, device)))
}

// A cut drops the frames from one host to another. With only, which is a match of nftables, it drops just some.
type cut struct {
	from, to *host
	only     string
}

// program makes the switch drop what the model says.
func (r *run) program() {
	if r.contactLost() {
		r.eye.excuse(true)
	}
	var rules strings.Builder
	rules.WriteString("flush ruleset\ntable bridge lab { chain forward { type filter hook forward priority 0;\n")
	for _, c := range r.cuts {
		fmt.Fprintf(&rules, "iifname \"%s-*\" oifname \"%s-*\" %s drop\n", c.from.name, c.to.name, c.only)
		fmt.Fprintf(&rules, "iifname \"gateway-*\" oifname \"%s-*\" ip saddr { %s, %s } %s drop\n",
			c.to.name, frontAddress(c.from.number), r.clusterAddress(c.from), c.only)
	}
	for _, h := range r.hosts {
		if h.frontLost {
			fmt.Fprintf(&rules, "iifname %[1]q drop\noifname %[1]q drop\n", port(h.name, "eth0"))
		}
	}
	nft := exec.Command(r.nft, "-f", "-")
	nft.Stdin = strings.NewReader(rules.String() + "}\n}\n")
	r.must(r.fabric.enter(func() error {
		if out, err := nft.CombinedOutput(); err != nil {
			return fmt.Errorf("nft: %w: %s", err, out)
		}
		return nil
	}))
}

// cable connects or disconnects all cables of a host.
func (r *run) cable(h *host, connected bool) {
	r.note("cables of %s connected: %t", h, connected)
	h.unplugged = !connected
	if r.contactLost() {
		r.eye.excuse(true)
	}
	set := r.fabric.LinkSetDown
	if connected {
		set = r.fabric.LinkSetUp
	}
	for _, device := range r.devices() {
		r.must(set(r.link(r.fabric, port(h.name, device))))
	}
}

func (r *run) devices() []string {
	if r.clusterNetwork {
		return []string{"eth0", "eth1"}
	}
	return []string{"eth0"}
}

func (r *run) clusterAddress(h *host) string {
	if r.clusterNetwork {
		return fmt.Sprintf("10.78.0.%d", h.number)
	}
	return frontAddress(h.number)
}
