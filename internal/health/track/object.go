package track

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Object is an object that a director needs to be eligible. Either one of the first four fields is set,
// or a kind of Check.
type Object struct {
	Interface string // must exist, be up and have a carrier
	Process   string // name of a process, of which at least one must be running
	Unit      string // systemd unit, which must be active
	File      string // absolute path, which must exist
	Absent    bool   // File must not exist instead

	// Check must pass; its kind is ping, tcp, http or exec. Its interval, rise and fall apply to
	// processes, units and files too. Its name is ignored.
	Check   ipvs.Check
	Address netip.AddrPort // that Check probes; the port is 0 for ping

	Primary bool // only a node on which the object passes may have the VIPs
	Invert  bool // the object fails while its test passes; Check's rise and fall count the inverted results

	Optional bool // directors on which the object passes come first, but failing it is no fault

	Groups ipvs.GroupNames // the object counts only for these groups, of which default may be one; empty: for all

	// Match says how Process is compared: "" or "name" for the whole name. With "pattern" it is a regular
	// expression for a part of the name, and with "command_line" for a part of the command line.
	Match string

	// If Counted, the number of processes, or the number in File, must be from Min to Max.
	Counted  bool
	Min, Max int32

	// OwnerOnly means that the object counts only on the owner of its groups, once their hook active has had its time.
	OwnerOnly bool
	// AtOnce means that the owner does not wait for a Unit that systemd will not start again.
	AtOnce bool
	// MoveOnCrash means that the owner does not wait for a Unit that has ended by itself, even if systemd restarts it.
	MoveOnCrash bool
	// NoFaultHook means that hooks and FIFOs see a standby, and no fault, while the object fails.
	NoFaultHook bool
	// Required means that this director must not serve while the object fails, once it has passed here.
	Required bool
}

// Default timings of objects. A gateway has its own, because the network may lose pings.
const (
	interval     = ipvs.Duration(time.Second)
	fileInterval = ipvs.Duration(250 * time.Millisecond)
	// A switchover takes one interval and the retries on the old primary, and one interval on the new one.
	primaryInterval = ipvs.Duration(500 * time.Millisecond)
	primaryFall     = 2 // three timeouts on a former primary that hangs would take over 3 s

	pingInterval = ipvs.Duration(time.Second)
	pingFall     = 3
)

// probed reports whether a prober determines the state of o.
func (o Object) probed() bool { return o.Check.Kind() != "" }

// program reports whether o is a process or unit that must run.
func (o Object) program() bool {
	return (o.Process != "" || o.Unit != "") && !o.Invert && (!o.Counted || o.Min > 0)
}

// withDefaults returns o with a value for each timing and count that is 0. Processes, units and files
// do not fail spuriously, so the first failure counts.
func (o Object) withDefaults() Object {
	c := &o.Check
	if o.Primary && o.File == "" {
		c.Interval, c.Rise = cmp.Or(c.Interval, primaryInterval), cmp.Or(c.Rise, 1)
	}
	if o.OwnerOnly { // the program is up at its first success
		c.Rise = cmp.Or(c.Rise, 1)
	}
	if o.Primary && o.probed() && c.Fall == 0 {
		c.Fall, c.Retry = primaryFall, cmp.Or(c.Retry, c.Interval/2)
	}
	if o.Invert && o.probed() { // the prober would hurry while the object recovers, not while it fails
		c.Interval = cmp.Or(c.Interval, interval)
		c.Retry = cmp.Or(c.Retry, c.Interval)
	}
	switch {
	case c.Ping != nil:
		c.Interval, c.Timeout, c.Retry = cmp.Or(c.Interval, pingInterval), cmp.Or(c.Timeout, pingInterval), cmp.Or(c.Retry, c.Interval, pingInterval)
		c.Rise, c.Fall = cmp.Or(c.Rise, 1), cmp.Or(c.Fall, pingFall)
	case o.probed():
		c.Interval = cmp.Or(c.Interval, interval)
	default:
		if o.File != "" {
			c.Interval = cmp.Or(c.Interval, fileInterval)
		}
		c.Interval, c.Rise, c.Fall = cmp.Or(c.Interval, interval), cmp.Or(c.Rise, 1), cmp.Or(c.Fall, 1)
	}
	*c = c.WithDefaults()
	return o
}

// code returns the code of the fault that o may have.
func (o Object) code() fault.Code {
	switch {
	case o.Primary:
		return fault.NotPrimary
	case o.Interface != "":
		return fault.TrackedInterface
	case o.Process != "", o.Unit != "":
		return fault.TrackedProcess
	case o.File != "":
		return fault.TrackedFile
	case o.Check.Ping != nil:
		return fault.TrackedGateway
	}
	return fault.TrackedCheck
}

// instant reports whether the exit of o is noticed at once, and is a fault at once.
func (o Object) instant() bool {
	return o.program() && o.Check.Fall == 1 && !o.Counted
}

// outcome returns what is wrong with o, given what its test has found wrong. Both are "" for nothing.
func (o Object) outcome(problem string) string {
	switch {
	case !o.Invert:
		return problem
	case problem != "":
		return ""
	}
	return o.String() + " passes, and is tracked with invert: true"
}

// lag returns how much later another director may notice the same fault, or this one its end.
func (o Object) lag() time.Duration {
	switch {
	case o.Interface != "":
		return 0
	case o.instant():
		return minPause
	}
	return time.Duration(o.Check.Interval)
}

// String names o for people. It leaves out arguments and queries, which may contain passwords, so two objects can have
// the same name.
func (o Object) String() string {
	c := o.Check
	switch {
	case o.Interface != "":
		return "interface " + o.Interface
	case o.Process != "":
		return "process " + o.Process
	case o.Unit != "":
		return "unit " + o.Unit
	case o.File != "":
		return "file " + o.File
	case c.Ping != nil:
		return "gateway " + o.Address.Addr().String()
	case c.HTTP != nil:
		scheme := "http://"
		if c.HTTP.TLS != nil {
			scheme = "https://"
		}
		path, _, _ := strings.Cut(c.HTTP.Path, "?")
		return scheme + cmp.Or(c.HTTP.Host, o.Address.String()) + cmp.Or(path, "/")
	case c.Exec != nil:
		return "command " + source.Escape(withheld.Program(withheld.Command(c.Exec.Run)[0]))
	}
	return c.Kind() + " " + o.Address.String()
}

// ID tells apart objects with the same name. It is the Tracked of their faults.
func (o Object) ID() string {
	if secrets := withheld.OfCheck(o.Check); len(secrets) > 0 {
		return fmt.Sprintf("%s %x", o, sha256.Sum256(fmt.Appendf(nil, "%q", secrets)))
	}
	return o.String()
}

// spacedPath matches what follows the first space in a path such as /opt/My Tools/check.
var spacedPath = lazy.MustCompile(`^\w[\w .]*(/[\w.-]+)+$`)

// Summary returns the key of o in a configuration, and a name by which hosts can compare it. The name
// leaves out the host's own address, and arguments and queries, which may contain passwords.
func (o Object) Summary(own netip.Addr) (kind, name string) {
	kind, name = o.summary(own)
	if o.Counted {
		name += " (" + o.bounds() + ")"
	}
	if o.Invert {
		name += " (inverted)"
	}
	return kind, name
}

func (o Object) summary(own netip.Addr) (kind, name string) {
	c, host := o.Check, o.Address.Addr().WithZone("")
	address := netip.AddrPortFrom(host, o.Address.Port()).String()
	if host == own {
		address = fmt.Sprintf("OWN-ADDRESS:%d", o.Address.Port())
	}
	switch {
	case c.Ping != nil:
		return "gateway", host.String()
	case c.TCP != nil:
		return "tcp", address
	case c.HTTP != nil:
		path, _, _ := strings.Cut(c.HTTP.Path, "?")
		return "http", address + path
	case c.Exec != nil:
		program, _, _ := strings.Cut(strings.TrimPrefix(c.Exec.Run, `["`), `"`)
		// Arguments may be in the same item by mistake. A directory with a space must keep its name from older releases.
		if first, rest, _ := strings.Cut(program, " "); !spacedPath().MatchString(rest) {
			program = first
		}
		return "exec", program
	case o.Absent:
		return "file", o.File + " (absent)"
	}
	kind, name, _ = strings.Cut(o.String(), " ")
	return kind, name
}

// failure returns the fault message for o, whose probe failed for the given reason.
func (o Object) failure(reason string) string {
	message := o.String() + " fails: " + reason
	if o.Check.Ping != nil {
		message = o.String() + " does not answer"
	}
	if a := o.Address.Addr(); a.Is6() && a.IsLinkLocalUnicast() && a.Zone() == "" {
		message += "; a link-local address needs its interface, as in " + a.WithZone("eth1").String()
	}
	return message
}

// uncertainty returns the fault message for o, which has no result for the given reason.
func (o Object) uncertainty(reason string) string {
	return "the state of " + o.String() + " is unknown: " + reason
}
