package ipvsadm

import (
	"math"
	"net/netip"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Command is an ipvsadm command line. Verb determines which fields are used.
type Command struct {
	Verb        Verb
	Service     ipvs.Service     // its key is the zero value if the command names no service
	Destination ipvs.Destination // AddServer, EditServer; DeleteServer uses its address only
	Timeouts    ipvs.Timeouts    // SetTimeouts; 0 keeps a timeout
	Daemon      ipvs.Daemon      // StartDaemon, StopDaemon
	Format      Format           // List, Save
	// Ineffective has one reason for each given setting that has no effect in the kernel. The other
	// fields lack these settings.
	Ineffective []string
}

// persistentTimeout is the timeout of -p without a number.
const persistentTimeout ipvs.Seconds = 360

// Parse reads the arguments of ipvsadm 1.31. Without arguments, the command is a list. names
// translates the names of hosts and network services.
//
// The error is an *Error, with ipvsadm's message and exit status. Parse accepts more than ipvsadm in
// two cases: weights up to 2147483647, and names of IPv6 hosts in brackets. It refuses the
// abbreviated IPv4 addresses of inet_aton(3), such as 10.1.
func Parse(args []string, names Names) (*Command, error) {
	p := parser{names: names}
	return p.parse(args)
}

// parser collects what a command line says. Some values depend on options that may follow, and are
// translated at the end.
type parser struct {
	names Names
	saved bool // the line may be one that ipvsadm -S printed, which has signed firewall marks

	scanner scanner
	given   map[string]bool // topics
	command Command
	server  string // address
	mask    string
	flags   string // of the scheduler
}

func (p *parser) parse(args []string) (*Command, error) {
	p.scanner.args, p.given = args, map[string]bool{}
	p.command.Service.Scheduler = ipvs.DefaultScheduler
	p.command.Destination = ipvs.DefaultDestination
	if len(args) == 0 {
		p.command.Verb = List
		return &p.command, nil
	}
	first, value, err := p.scanner.scan()
	if err != nil || first == nil || first.verb == "" {
		return nil, refused(tryHelp)
	}
	p.command.Verb = first.verb
	switch first.verb {
	case StartDaemon, StopDaemon:
		if err := p.command.Daemon.State.UnmarshalText([]byte(value)); err != nil || value == "none" {
			if first.verb == StartDaemon {
				return nil, usagef("illegal start-daemon parameter specified")
			}
			return nil, usagef("illegal start_daemon specified")
		}
	case Help, Version:
		return &p.command, nil
	}
	for {
		o, value, err := p.scanner.scan()
		switch {
		case err != nil:
			return nil, err
		case o == nil:
			return p.finish()
		case o.verb != "":
			err = usagef("invalid option `%s'", p.scanner.word())
		case o.topic != "" && p.given[o.topic]:
			err = usagef("multiple '%s' options specified", o.topic)
		default:
			p.given[o.topic] = true
			err = p.set(o, value)
		}
		if err != nil {
			return nil, p.here(err)
		}
	}
}

// here adds the position of the last word to an error.
func (p *parser) here(err error) error {
	if e, ok := err.(*Error); ok {
		e.word = p.scanner.next - 1
	}
	return err
}

// set records an option.
func (p *parser) set(o *option, value string) error {
	c := &p.command
	switch o.long {
	case "tcp-service", "udp-service", "sctp-service", "fwmark-service":
		return p.setKey(o.long, value)
	case "ipv6":
		if c.Service.Key.FWMark == 0 {
			return usagef("-6 used before -f\n")
		}
		c.Service.Key.Family = ipvs.IPv6
	case "scheduler":
		c.Service.Scheduler = value
	case "persistent":
		c.Service.Persistence.Timeout = persistentTimeout
		if value != "" {
			return p.timeout(value, 1, &c.Service.Persistence.Timeout)
		}
	case "netmask":
		p.mask = value
	case "pe":
		c.Service.Persistence.Engine = value
	case "ops":
		c.Service.Flags |= ipvs.OnePacket
	case "sched-flags":
		p.flags = value
	case "sort": // the default
	default:
		if ok, err := p.setServer(o.long, value); ok {
			return err
		}
		if ok, err := p.setDaemon(o.long, value); ok {
			return err
		}
		c.Format.set(o.long)
	}
	return nil
}

// setKey records the service.
func (p *parser) setKey(option, value string) error {
	key := &p.command.Service.Key
	if option == "fwmark-service" {
		mark, err := strconv.ParseInt(value, 10, 64)
		if p.saved && mark < 0 && mark >= math.MinInt32 {
			mark += 1 << 32
		}
		if err != nil || mark <= 0 || mark > math.MaxUint32 {
			return usagef("invalid fwmark value `%s' specified", value)
		}
		*key = ipvs.ServiceMarked(ipvs.IPv4, uint32(mark))
		return nil
	}
	protocol := map[string]ipvs.Protocol{"tcp-service": ipvs.TCP, "udp-service": ipvs.UDP, "sctp-service": ipvs.SCTP}[option]
	addr, _, ok := p.address(value, protocol)
	if !ok {
		return usagef("illegal virtual server address[:port] specified")
	}
	*key = ipvs.ServiceAt(protocol, addr)
	return nil
}

// address reads HOST, HOST:PORT, an IPv6 address, or [HOST]:PORT for IPv6. The port may be a name.
func (p *parser) address(text string, protocol ipvs.Protocol) (addr netip.AddrPort, ported, ok bool) {
	if a, err := netip.ParseAddr(text); err == nil && a.Zone() == "" {
		return netip.AddrPortFrom(a, 0), false, true
	}
	host, port, family := text, "", ipvs.IPv4
	if at := strings.LastIndexByte(text, ':'); at >= 0 {
		host, port, ported = text[:at], text[at+1:], true
	}
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") && ported {
		host, family = host[1:len(host)-1], ipvs.IPv6
	}
	a, err := netip.ParseAddr(host)
	if err != nil {
		if strings.Trim(host, "0123456789.") == "" || strings.ContainsAny(host, ":[]") || p.names == nil {
			return netip.AddrPort{}, false, false
		}
		if a, ok = p.names.Addr(host, family); !ok {
			return netip.AddrPort{}, false, false
		}
	}
	if ipvs.FamilyOf(a) != family || a.Zone() != "" {
		return netip.AddrPort{}, false, false
	}
	if !ported {
		return netip.AddrPortFrom(a, 0), false, true
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		if p.names == nil {
			return netip.AddrPort{}, false, false
		}
		named, known := p.names.Port(port, protocol)
		return netip.AddrPortFrom(a, named), true, known
	}
	return netip.AddrPortFrom(a, uint16(number)), true, true
}

// timeout reads a number of seconds from low to 31 days.
func (p *parser) timeout(text string, low int64, to *ipvs.Seconds) error {
	n, ok := number(text, low, int64(ipvs.MaxTimeout))
	if !ok {
		return usagef("invalid timeout value `%s' specified", text)
	}
	*to = ipvs.Seconds(n)
	return nil
}

func number(text string, low, high int64) (int64, bool) {
	n, err := strconv.ParseInt(text, 10, 64)
	return n, err == nil && n >= low && n <= high
}

// finish checks and translates what depends on several options.
func (p *parser) finish() (*Command, error) {
	c := &p.command
	free := p.scanner.free
	if c.Verb == SetTimeouts {
		if len(free) < 3 {
			return nil, usagef("--set option requires 3 timeout values")
		}
		for i, to := range []*ipvs.Seconds{&c.Timeouts.TCP, &c.Timeouts.TCPFin, &c.Timeouts.UDP} {
			if err := p.timeout(free[i], 0, to); err != nil {
				return nil, err
			}
		}
		free = free[3:]
	}
	if len(free) > 0 {
		return nil, usagef("unexpected argument %s", free[0])
	}
	for _, step := range []func() error{p.finishFlags, p.checkTopics, p.finishService, p.finishServer} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func (p *parser) checkTopics() error {
	if err := verbRules[p.command.Verb].check(topics, p.given, "'"+string(p.command.Verb)+"' command"); err != nil {
		return err
	}
	f := p.command.Format
	special := f.Connections || f.Timeouts || f.Daemons
	if special && (f.Stats || f.Rate || f.Thresholds) || (f.Timeouts || f.Daemons) && f.PersistentConns {
		return usagef("options conflicts in the list command")
	}
	return nil
}

// finishFlags translates the scheduler's flags.
func (p *parser) finishFlags() error {
	s := &p.command.Service
	for name := range strings.SplitSeq(p.flags, ",") {
		if name == "" {
			continue
		}
		flag, err := ipvs.ParseFlag(name)
		owner, _, _ := strings.Cut(name, "-")
		switch {
		case err != nil || flag == ipvs.OnePacket:
			return usagef("invalid scheduler flag `%s'", name)
		case owner != "flag" && owner != s.Scheduler:
			return usagef("incompatible scheduler flag `%s'", name)
		}
		s.Flags |= flag
	}
	return nil
}

func (p *parser) finishService() error {
	c := &p.command
	s := &c.Service
	if c.Verb != AddService && c.Verb != EditService {
		return nil
	}
	persistent := s.Persistence.Timeout != 0
	switch {
	case s.Key.FWMark == 0 && s.Key.Port == 0 && !persistent:
		return usagef("Zero port specified for non-persistent service")
	case s.Key.FWMark == 0 && s.Key.Protocol != ipvs.UDP && s.Flags&ipvs.OnePacket != 0:
		return usagef("One-Packet Scheduling is only for UDP virtual services")
	}
	if err := p.finishMask(); err != nil {
		return err
	}
	if !persistent {
		for _, topic := range []string{"netmask", "pe"} {
			if p.given[topic] {
				c.Ineffective = append(c.Ineffective, topic+" has no effect without -p")
			}
		}
		s.Persistence = ipvs.Persistence{}
	}
	if s.Persistence.Engine == "sip" && s.Key.FWMark == 0 && s.Key.Protocol != ipvs.UDP {
		c.Ineffective = append(c.Ineffective, "pe sip has no effect on "+s.Key.Protocol.String()+" services")
		s.Persistence.Engine = ""
	}
	*s = s.Normalize()
	return nil
}

// finishMask translates the netmask, whose form depends on the address family.
func (p *parser) finishMask() error {
	s := &p.command.Service
	if !p.given["netmask"] {
		return nil
	}
	if s.Key.Family == ipvs.IPv6 {
		n, ok := number(p.mask, 1, 128)
		if !ok {
			return usagef("illegal ipv6 netmask specified")
		}
		s.Persistence.Prefix = uint8(n)
		return nil
	}
	mask, err := netip.ParseAddr(p.mask)
	if err != nil || !mask.Is4() {
		return usagef("illegal virtual server persistent mask specified")
	}
	s.Persistence.Netmask = mask
	return nil
}
