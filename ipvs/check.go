package ipvs

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"time"
)

// Check is the definition of a health check. Services and destinations refer to it by its name.
// Exactly one kind of check is set. A definition is never modified once it is in a Table.
type Check struct {
	Name string `json:"-"` // 1 to MaxName characters; the key in a document

	TCP  *TCPCheck  `json:"tcp,omitempty"`
	TLS  *TLSCheck  `json:"tls,omitempty"`
	HTTP *HTTPCheck `json:"http,omitempty"`
	GRPC *GRPCCheck `json:"grpc,omitempty"`
	DNS  *DNSCheck  `json:"dns,omitempty"`
	UDP  *UDPCheck  `json:"udp,omitempty"`
	Ping *PingCheck `json:"ping,omitempty"`
	SMTP *SMTPCheck `json:"smtp,omitempty"`
	Exec *ExecCheck `json:"exec,omitempty"`

	Interval Duration `json:"interval,omitzero"`       // between the starts of two probes, 200 ms to 1 h; 0 = DefaultInterval
	Timeout  Duration `json:"timeout,omitzero"`        // a probe fails if unanswered for this long, 10 ms to 1 min; 0 = DefaultTimeout
	Retry    Duration `json:"retry_interval,omitzero"` // until the next probe while failures are being counted, 100 ms to Interval; 0 = Interval/4
	Rise     int      `json:"rise,omitzero"`           // successes in a row that bring a destination back, 1 to 100; 0 = DefaultRise
	Fall     int      `json:"fall,omitzero"`           // failures in a row that take a destination out, 1 to 100; 0 = DefaultFall

	Address netip.Addr `json:"address,omitzero"` // probed instead of the destination's address
	Port    uint16     `json:"port,omitzero"`    // probed instead of the destination's port; required if that is 0
	Network string     `json:"network,omitzero"` // leave by the interface that each director maps this name to; see VIP.Network
	Mark    uint32     `json:"mark,omitzero"`    // SO_MARK of the probe's packets, for the operator's routing rules
	Through Through    `json:"through,omitzero"`
	Source  string     `json:"source,omitzero"` // name of a source address in each agent's configuration; empty = the host's routes decide
}

// Defaults of a Check.
const (
	DefaultInterval = Duration(2 * time.Second)
	DefaultTimeout  = Duration(time.Second)
	DefaultRise     = 2
	DefaultFall     = 3

	minRetry = 100 * time.Millisecond
)

// Through selects where a probe connects.
type Through string

// The destinations of a probe.
const (
	ThroughServer  Through = ""        // the destination's own address
	ThroughService Through = "service" // the address of the virtual service, by way of the destination, as clients' packets go
)

// MarshalText implements encoding.TextMarshaler.
func (t Through) MarshalText() ([]byte, error) { return []byte(cmp.Or(string(t), "server")), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *Through) UnmarshalText(b []byte) error {
	switch string(b) {
	case "server":
		*t = ThroughServer
	case "service":
		*t = ThroughService
	default:
		return fmt.Errorf("%q is neither server nor service", b)
	}
	return nil
}

// WithDefaults returns c with a value for each timing and count that is 0.
func (c Check) WithDefaults() Check {
	c.Interval = cmp.Or(c.Interval, DefaultInterval)
	c.Timeout = cmp.Or(c.Timeout, DefaultTimeout)
	c.Rise, c.Fall = cmp.Or(c.Rise, DefaultRise), cmp.Or(c.Fall, DefaultFall)
	if c.Retry == 0 {
		c.Retry = max(c.Interval/4, Duration(minRetry)).truncate()
	}
	return c
}

func (d Duration) truncate() Duration { return Duration(time.Duration(d).Truncate(time.Millisecond)) }

// Equal reports whether c and o are the same in every field.
func (c Check) Equal(o Check) bool { return reflect.DeepEqual(c, o) }

// Kind returns the name of the kind of check, such as "http", or "" if none is set.
func (c Check) Kind() string {
	if kinds := c.kinds(); len(kinds) > 0 {
		return kinds[0].name
	}
	return ""
}

// checkKind is one of the kinds of checks.
type checkKind struct {
	name  string
	check interface{ validate() error }
}

// kinds returns the kinds that are set.
func (c Check) kinds() []checkKind {
	var set []checkKind
	add := func(name string, isSet bool, check interface{ validate() error }) {
		if isSet {
			set = append(set, checkKind{name, check})
		}
	}
	add("tcp", c.TCP != nil, c.TCP)
	add("tls", c.TLS != nil, c.TLS)
	add("http", c.HTTP != nil, c.HTTP)
	add("grpc", c.GRPC != nil, c.GRPC)
	add("dns", c.DNS != nil, c.DNS)
	add("udp", c.UDP != nil, c.UDP)
	add("ping", c.Ping != nil, c.Ping)
	add("smtp", c.SMTP != nil, c.SMTP)
	add("exec", c.Exec != nil, c.Exec)
	return set
}

// Validate reports all invalid fields of c, as joined FieldErrors with paths relative to it.
func (c Check) Validate() error {
	var f fields
	f.add("", CheckCheckName(c.Name))
	switch kinds := c.kinds(); len(kinds) {
	case 0:
		f.addf("", "has no kind; must have one of tcp, tls, http, grpc, dns, udp, ping, smtp and exec")
	case 1:
		f.addAll(kinds[0].name, kinds[0].check.validate())
	default:
		f.addf("", "has the kinds %s and %s; a check has one kind", kinds[0].name, kinds[1].name)
	}
	full := c.WithDefaults()
	f.add("interval", c.Interval.checkBetween(200*time.Millisecond, time.Hour))
	f.add("timeout", c.Timeout.checkBetween(10*time.Millisecond, time.Minute))
	f.add("retry_interval", c.Retry.checkBetween(minRetry, time.Duration(full.Interval)))
	for _, count := range []struct {
		name  string
		value int
	}{{"rise", c.Rise}, {"fall", c.Fall}} {
		if count.value < 0 || count.value > 100 {
			f.addf(count.name, "%d is not from 1 to 100", count.value)
		}
	}
	if c.Address.IsValid() {
		f.add("address", CheckUnicast(c.Address))
	}
	if c.Network != "" {
		f.add("network", CheckNetwork(c.Network))
	}
	if c.Source != "" {
		f.add("source", CheckCheckName(c.Source))
		if c.Exec != nil || c.Through == ThroughService {
			f.addf("source", "is not possible for exec, or with through: service")
		}
	}
	if c.Mark >= FirstProbeMark && c.Mark <= ForwardedMark {
		f.addf("mark", "%d is reserved, as all from %d to %d are", c.Mark, FirstProbeMark, ForwardedMark)
	}
	if c.Through == ThroughService {
		if c.Address.IsValid() || c.Port != 0 || c.Mark != 0 {
			f.addf("through", "service excludes address, port and mark: the probe goes where clients' packets go")
		}
		if c.Ping != nil || c.Exec != nil {
			f.addf("through", "service is not possible for %s", c.Kind())
		}
	}
	return f.err()
}

// CheckCheckName reports why name is not a valid name of a check. A valid name has 1 to MaxName
// characters from a-z, 0-9, '.', '_' and '-'.
func CheckCheckName(name string) error {
	switch {
	case name == "":
		return errors.New("the name of a check is empty")
	case len(name) > MaxName:
		return fmt.Errorf("the name of a check has %d characters, the limit is %d", len(name), MaxName)
	case strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789._-") != "":
		return fmt.Errorf("check %q: the name has a character other than a-z, 0-9, '.', '_' and '-'", name)
	}
	return nil
}
