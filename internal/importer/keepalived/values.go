package keepalived

import (
	"math"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// number reads the first argument of s. keepalived ignores numbers out of range. Text after the
// digits makes it ignore the number too, if strict; otherwise it takes the digits.
func (c *converter) number(s *statement, low, high int64, strict bool) (int64, bool) {
	return c.numberAt(s, 1, low, high, strict)
}

// numberAt is like number, for the argument with index i.
func (c *converter) numberAt(s *statement, i int, low, high int64, strict bool) (int64, bool) {
	text := strings.TrimPrefix(strings.TrimSpace(s.Arg(i)), "+")
	digits := text[:len(text)-len(strings.TrimLeft(text, "0123456789"))]
	n, err := strconv.ParseInt(digits, 10, 64)
	if text == "" || strings.HasPrefix(text, "-") || err != nil && digits != "" || n < low || n > high || strict && digits != text {
		c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived ignores %q, because it is not a number from %d to %d", text, low, high)
		return 0, false
	}
	if digits != text {
		c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived reads %q as %d", text, n)
	}
	return n, true
}

// seconds reads the first argument of s as a time in seconds, which may have decimals.
func (c *converter) seconds(s *statement) (time.Duration, bool) {
	f, err := strconv.ParseFloat(s.Arg(1), 64)
	if err != nil || math.IsNaN(f) || f < 0 || f > 1e9 {
		c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived needs a number of seconds, not %q", s.Arg(1))
		return 0, false
	}
	return time.Duration(f * float64(time.Second)).Truncate(time.Millisecond), true
}

// boolean reads an optional true or false. Without it, the value is true.
func (c *converter) boolean(s *statement) (value, ok bool) {
	switch s.Arg(1) {
	case "", "true", "on", "yes":
		return true, true
	case "false", "off", "no":
		return false, true
	}
	c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived ignores this line, because %q is not true or false", s.Arg(1))
	return false, false
}

// hostPort reads an address and an optional port, 0 for none. It ignores a range or a length after the
// address.
func hostPort(host, port string) (netip.AddrPort, bool) {
	if at := strings.IndexAny(host, "-/"); at >= 0 {
		host = host[:at]
	}
	a, err := netip.ParseAddr(host)
	if err != nil || a.Zone() != "" {
		return netip.AddrPort{}, false
	}
	n := uint64(0)
	if port != "" {
		if n, err = strconv.ParseUint(port, 10, 16); err != nil {
			return netip.AddrPort{}, false
		}
	}
	return netip.AddrPortFrom(a, uint16(n)), true
}

// forwarding is the method of lb_kind.
type forwarding struct {
	method ipvs.Forward
	tunnel ipvs.TunnelOptions
}

// forwarding reads lb_kind and its other names. It returns old if keepalived ignores the line.
func (c *converter) forwarding(s *statement, old *forwarding) *forwarding {
	ignored := func(reason string) *forwarding {
		now := "NAT"
		if old != nil {
			now = old.method.String()
		}
		c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived ignores this line, because %s; the method is %s", reason, now)
		return old
	}
	f := forwarding{}
	switch s.Arg(1) {
	case "NAT":
		f.method = ipvs.Masq
	case "DR":
		f.method = ipvs.DRoute
	case "TUN":
		f.method = ipvs.Tunnel
	default:
		return ignored(strconv.Quote(s.Arg(1)) + " is not NAT, DR or TUN")
	}
	invalid := func(reason string) *forwarding { // keepalived has already taken the method
		c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived ignores the options in %q, because %s", s.Rest(), reason)
		if f.tunnel = (ipvs.TunnelOptions{}); old != nil && f.method == ipvs.Tunnel {
			f.tunnel = old.tunnel
		}
		return &f
	}
	for i := 2; i <= s.Count(); i++ {
		var err error
		switch word := s.Arg(i); word {
		case "type":
			i++
			err = f.tunnel.Type.UnmarshalText([]byte(s.Arg(i)))
		case "port":
			i++
			var n uint64
			n, err = strconv.ParseUint(s.Arg(i), 10, 16)
			f.tunnel.Port = uint16(n)
		default:
			err = f.tunnel.Checksum.UnmarshalText([]byte(word))
		}
		if err != nil || s.Arg(i) != strings.ToLower(s.Arg(i)) {
			return invalid("they are not valid")
		}
	}
	if (f.tunnel.Type == ipvs.GUE) != (f.tunnel.Port != 0) {
		return invalid("gue, and only gue, needs a port")
	}
	if t := f.tunnel; t.Type != ipvs.GUE && (t.Checksum == ipvs.RemCsum || t.Type != ipvs.GRE && t.Checksum == ipvs.Csum) {
		return invalid("this type of tunnel has no such checksum")
	}
	if f.method != ipvs.Tunnel && s.Count() > 1 {
		c.notes.add(Ignored, s.Line, s.Keyword(), "the options of a tunnel have no effect with %s", s.Arg(1))
		f.tunnel = ipvs.TunnelOptions{}
	}
	return &f
}
