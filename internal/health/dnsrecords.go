package health

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"
)

const (
	// maxAliases is the longest chain of CNAME records that a probe follows. It also ends a loop.
	maxAliases = 16
	// maxShown is the number of values in a reason.
	maxShown = 3
)

// wantedRecord is what a dns check requires of an answer.
type wantedRecord struct {
	name  string // see asReceived
	kind  uint16
	value string // empty = any
}

// asReceived spells a name as package dns does in an answer, where it escapes characters such as "@".
func asReceived(name string) string {
	wire := make([]byte, 256)
	if _, err := dns.PackDomainName(name, wire, 0, nil, false); err != nil {
		return name // the query fails too
	}
	name, _, _ = dns.UnpackDomainName(wire, 0)
	return name
}

// findIn returns nil if the answer has the record, and otherwise what it has instead.
func (w wantedRecord) findIn(answer *dns.Msg) error {
	owner := w.name
	records := recordsOf(answer, owner, w.kind)
	for followed := 0; len(records) == 0; followed++ {
		aliases := recordsOf(answer, owner, dns.TypeCNAME)
		if len(aliases) == 0 {
			break
		}
		if followed == maxAliases {
			return fmt.Errorf("the answer has a loop of CNAME records, or a chain of more than %d", maxAliases)
		}
		owner = valueOf(aliases[0])
		records = recordsOf(answer, owner, w.kind)
	}
	switch {
	case isReferral(answer):
		return fmt.Errorf("the answer has no %s record, only a referral to other servers", dns.Type(w.kind))
	case len(answer.Answer) == 0:
		return fmt.Errorf("the answer has no %s record", dns.Type(w.kind))
	case len(records) == 0 && owner != w.name:
		return fmt.Errorf("the answer has no %s record, only a CNAME to %s", dns.Type(w.kind), quote(owner))
	case len(records) == 0:
		other := answer.Answer[0].Header()
		return fmt.Errorf("the answer has no %s record for the name, but %s for %s", dns.Type(w.kind), dns.Type(other.Rrtype), quote(other.Name))
	case w.value == "" || slices.ContainsFunc(records, w.matches):
		return nil
	}
	return fmt.Errorf("the answer does not match: %s", listValues(records))
}

// isReferral tells a referral from the answer that a name has no such record, as in RFC 2308, 2.2.
func isReferral(answer *dns.Msg) bool {
	hasAuthority := func(kind uint16) bool {
		return slices.ContainsFunc(answer.Ns, func(r dns.RR) bool { return r.Header().Rrtype == kind })
	}
	return len(answer.Answer) == 0 && hasAuthority(dns.TypeNS) && !hasAuthority(dns.TypeSOA)
}

// recordsOf returns the records of the answer section that a client would use.
func recordsOf(answer *dns.Msg, owner string, kind uint16) (records []dns.RR) {
	for _, r := range answer.Answer {
		h := r.Header()
		usable := h.Class == dns.ClassINET && h.Rdlength > 0
		if usable && (h.Rrtype == kind || kind == dns.TypeANY) && strings.EqualFold(h.Name, owner) {
			records = append(records, r)
		}
	}
	return records
}

func (w wantedRecord) matches(r dns.RR) bool {
	value := valueOf(r)
	switch r := r.(type) {
	case *dns.A, *dns.AAAA:
		addr, err := netip.ParseAddr(w.value)
		return err == nil && addr.String() == value
	case *dns.TXT:
		asDigPrints := `"` + strings.Join(r.Txt, `" "`) + `"`
		return w.value == value || w.value == asDigPrints
	}
	return strings.EqualFold(dns.Fqdn(w.value), value)
}

// valueOf returns the address, name or text of a record whose type allows ipvs.DNSCheck.Expect.
func valueOf(r dns.RR) string {
	switch r := r.(type) {
	case *dns.A:
		return r.A.String()
	case *dns.AAAA:
		addr, _ := netip.AddrFromSlice(r.AAAA) // net.IP would print a mapped address as IPv4
		return addr.String()
	case *dns.CNAME:
		return r.Target
	case *dns.MX:
		return r.Mx
	case *dns.NS:
		return r.Ns
	case *dns.PTR:
		return r.Ptr
	case *dns.SRV:
		return r.Target
	case *dns.TXT:
		return unescape(strings.Join(r.Txt, ""))
	}
	return ""
}

// unescape undoes the \X and \DDD with which package dns returns the bytes of a TXT record.
func unescape(text string) string {
	var plain []byte
	for i := 0; i < len(text); i++ {
		b := text[i]
		if b == '\\' && i+1 < len(text) {
			if n, err := strconv.ParseUint(text[i+1:min(i+4, len(text))], 10, 8); err == nil {
				b, i = byte(n), i+3
			} else {
				b, i = text[i+1], i+1
			}
		}
		plain = append(plain, b)
	}
	return string(plain)
}

// listValues sorts the values, so that a server that rotates its records keeps its reason.
func listValues(records []dns.RR) string {
	var values []string
	for _, r := range records {
		value := valueOf(r)
		values = append(values, strconv.QuoteToASCII(value[:min(len(value), maxReason)]))
	}
	slices.Sort(values)
	if len(values) > maxShown {
		return fmt.Sprintf("%s and %d more", strings.Join(values[:maxShown], ", "), len(values)-maxShown)
	}
	return strings.Join(values, ", ")
}
