// Package mailbox brings the mail addresses of a configuration into the form that net/mail reads.
package mailbox

import "github.com/ipvs-ha/ipvs-ha/internal/text/lazy"

var untaggedIPv6 = lazy.MustCompile(`@\[([[:xdigit:]]*:[[:xdigit:]:.]*)\]`)

// Standard adds the tag that RFC 5321 wants before an IPv6 address, as in root@[IPv6:2001:db8::1].
// Releases up to 0.7.0 accept such an address without it.
func Standard(address string) string {
	return untaggedIPv6().ReplaceAllString(address, "@[IPv6:$1]")
}
