package ipvs

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// NeedsRecord reports whether an answer without records fails the check. It is false for a nil c.
func (c *DNSCheck) NeedsRecord() bool { return c != nil && (c.RequireAnswer || c.Expect != "") }

// recordlessTypes can be asked for, but are not the type of any record in a zone.
var recordlessTypes = []string{"AXFR", "IXFR", "MAILA", "MAILB", "OPT", "TKEY", "TSIG"}

func (c *DNSCheck) validate() error {
	var f fields
	f.add("name", checkPlain(c.Name, 253))
	if strings.Trim(c.Type, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789") != "" || len(c.Type) > 10 {
		f.addf("type", "%q is not a record type like A or SOA", c.Type)
	}
	if c.Over != "" && c.Over != "udp" && c.Over != "tcp" {
		f.addf("over", "%q is neither udp nor tcp", c.Over)
	}
	if c.RequireAnswer && slices.Contains(recordlessTypes, c.Type) {
		f.addf("require_answer", "no answer has a record of type %s: ask for a type like A or SOA", c.Type)
	}
	if c.Expect != "" {
		f.add("expect", checkRecordValue(c.Type, c.Expect))
	}
	return f.err()
}

// checkRecordValue reports why no record of that type can have the value.
func checkRecordValue(kind, value string) error {
	if len(value) > maxPattern {
		return fmt.Errorf("has %d bytes, the limit is %d", len(value), maxPattern)
	}
	addr, err := netip.ParseAddr(value)
	isAddress := err == nil && addr.Zone() == ""
	switch kind {
	case "A", "AAAA":
		switch {
		case !isAddress:
			return fmt.Errorf("must be one address for type %s, not a name, a subnet or a pattern", kind)
		case addr.Is4() && kind == "AAAA":
			return errors.New("is an IPv4 address, which needs type A")
		case addr.Is6() && kind == "A":
			return errors.New("is an IPv6 address, which needs type AAAA")
		}
	case "CNAME", "MX", "NS", "PTR", "SRV":
		switch {
		case isAddress:
			return fmt.Errorf("is an address, but a record of type %s has a name: write the name, or ask for type A or AAAA", kind)
		case !domainName().MatchString(value) || len(strings.TrimSuffix(value, ".")) > 253:
			return fmt.Errorf("must be one name in ASCII for type %s, such as host.example.org, without a priority, a port or a pattern", kind)
		}
	case "TXT":
	default:
		return fmt.Errorf("needs type A, AAAA, CNAME, MX, NS, PTR, SRV or TXT, not %s: set type, or use require_answer instead", cmp.Or(kind, "the default SOA"))
	}
	return nil
}

// domainName also allows the root, as in a null MX (RFC 7505), and the slash of a classless reverse zone (RFC 2317).
var domainName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(\.|[\w/-]{1,63}(\.[\w/-]{1,63})*\.?)$`)
})

// NeedRecords reports whether a definition is a dns check that requires a record.
func (c Checks) NeedRecords() bool {
	return slices.ContainsFunc(c, func(c Check) bool { return c.DNS.NeedsRecord() })
}

// refuseOptionalAnswer refuses "require_answer": false beside "expect" in the JSON form of Checks. Validation cannot
// tell false from an omitted key.
func refuseOptionalAnswer(checks []byte) error {
	var byName map[string]struct {
		DNS struct {
			RequireAnswer *bool `json:"require_answer"`
			Expect        string
		}
	}
	if err := json.Unmarshal(checks, &byName); err != nil {
		return err
	}
	for _, name := range sortedKeys(byName) {
		c := byName[name].DNS
		if optional := c.RequireAnswer != nil && !*c.RequireAnswer; optional && c.Expect != "" {
			return fmt.Errorf("checks: %s.dns.require_answer: is false, but expect needs a record: remove one of the two keys", name)
		}
	}
	return nil
}
