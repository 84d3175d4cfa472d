package ipvsadm

import (
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// hasService reports whether commands with v change a service or a real server.
func (v Verb) hasService() bool {
	return slices.Contains(verbRules[v].required, "service-address")
}

// hasServer reports whether commands with v name a real server.
func (v Verb) hasServer() bool {
	return slices.Contains(verbRules[v].required, "real-server")
}

// setServer records an option of a real server. It returns false if the option is not one.
func (p *parser) setServer(option, value string) (bool, error) {
	d := &p.command.Destination
	var err error
	switch option {
	case "real-server":
		p.server = value
	case "masquerading":
		d.Forward = ipvs.Masq
	case "ipip":
		d.Forward = ipvs.Tunnel
	case "gatewaying":
		d.Forward = ipvs.DRoute
	case "weight":
		err = within(value, 0, math.MaxInt32, "weight", &d.Weight)
	case "u-threshold":
		err = within(value, 0, math.MaxInt32, "u_threshold", &d.Upper)
	case "l-threshold":
		err = within(value, 0, math.MaxInt32, "l_threshold", &d.Lower)
	case "tun-type":
		if d.Tunnel.Type.UnmarshalText([]byte(value)) != nil {
			err = usagef("illegal tunnel type specified")
		}
	case "tun-port":
		err = within(value, 1, math.MaxUint16, "tunnel port", &d.Tunnel.Port)
	case "tun-nocsum":
	case "tun-csum":
		d.Tunnel.Checksum = ipvs.Csum
	case "tun-remcsum":
		d.Tunnel.Checksum = ipvs.RemCsum
	default:
		return false, nil
	}
	return true, err
}

// within reads a number from low to high. name is what ipvsadm calls it.
func within[T int32 | uint32 | uint16 | uint8](text string, low, high int64, name string, to *T) error {
	n, ok := number(text, low, high)
	if !ok {
		return usagef("illegal %s specified", name)
	}
	*to = T(n)
	return nil
}

// finishServer translates the address of the real server, which may lack a port, and checks the
// settings that depend on each other.
func (p *parser) finishServer() error {
	c := &p.command
	if !c.Verb.hasServer() {
		return nil
	}
	key, d := c.Service.Key, &c.Destination
	addr, ported, ok := p.address(p.server, key.Protocol)
	if !ok {
		return usagef("illegal real server address[:port] specified")
	}
	if !ported {
		addr = netip.AddrPortFrom(addr.Addr(), key.Port)
	}
	d.Addr = addr
	if c.Verb == DeleteServer {
		return nil
	}
	if d.Forward != ipvs.Masq && key.FWMark == 0 && addr.Port() != key.Port {
		c.Ineffective = append(c.Ineffective, "only -m can change the port, so the real server gets the packets at the service's port")
		d.Addr = netip.AddrPortFrom(addr.Addr(), key.Port)
	}
	if d.Forward == ipvs.Tunnel {
		name := d.Tunnel.Type.String()
		return tunnelRules[name].check([]string{"tun-port", "tun-nocsum", "tun-csum", "tun-remcsum"}, p.given, "'"+name+"' tunnel type")
	}
	if ipvs.FamilyOf(addr.Addr()) != key.Family {
		return usagef("Different address family is allowed only for tunneling servers")
	}
	for topic := range p.given {
		if strings.HasPrefix(topic, "tun-") {
			return usagef("Tunnel options conflict with forward method")
		}
	}
	return nil
}
