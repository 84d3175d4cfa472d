// Package nodeaddr reads and resolves the addresses of nodes as operators write them: an IP address or a
// host name, with an optional port.
package nodeaddr

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// Timeout limits one lookup. It lets the resolver try a second name server after the first has been silent for 5 s.
const Timeout = 8 * time.Second

// maxAddresses limits the addresses of one name.
const maxAddresses = 32

var (
	name = lazy.MustCompile(`^(?:\w(?:[\w-]{0,61}\w)?(?:\.|$))+$`)
	// No top-level domain is a number, so such a name is a mistyped IP address, or one that only inet_aton(3) reads.
	number = lazy.MustCompile(`(?i)^\d+\.\d+\.\d+\.[^.]*$|(?:^|\.)(?:\d+|0x[0-9a-f]+)\.?$`)
)

// IsName reports whether text has the form of a host name.
func IsName(text string) bool {
	return len(text) <= 253 && name().MatchString(text) && !number().MatchString(text)
}

// SplitName splits NAME or NAME:PORT. port is the default. ok is false for all other texts, such as IP addresses.
func SplitName(text string, port uint16) (name string, _ uint16, ok bool) {
	name, digits, hasPort := strings.Cut(text, ":")
	if hasPort {
		n, err := strconv.ParseUint(digits, 10, 16)
		if err != nil || n == 0 {
			return "", 0, false
		}
		port = uint16(n)
	}
	return name, port, IsName(name)
}

// Lookup returns the addresses of a host name, sorted, IPv4 first. It takes at most Timeout.
func Lookup(ctx context.Context, name string) ([]netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
	if dns := (*net.DNSError)(nil); errors.As(err, &dns) {
		// Without the sockets, so that the same failure has the same text.
		cause := dns.Err[strings.LastIndex(dns.Err, ": ")+1:]
		err = errors.New(strings.TrimSpace(cause))
	}
	if err != nil {
		return nil, fmt.Errorf("%s does not resolve (%w)", name, err)
	}
	for i, a := range found {
		found[i] = a.Unmap()
	}
	slices.SortFunc(found, netip.Addr.Compare)
	found = slices.Compact(found)
	return found[:min(len(found), maxAddresses)], nil
}

// IsOwnName reports whether a name with these addresses is this host's own. Debian gives that name
// the address 127.0.1.1 in /etc/hosts, and other installers add it to the line of localhost.
func IsOwnName(addresses []netip.Addr) bool {
	return slices.ContainsFunc(addresses, netip.Addr.IsLoopback)
}

// Reachable returns those of the addresses to which a node at own can connect. A node has one address, so
// they are of its family. A loopback address stands for another node only if own is one too.
func Reachable(addresses []netip.Addr, own netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(addresses), func(a netip.Addr) bool {
		return a.Is4() != own.Unmap().Is4() || !a.IsGlobalUnicast() && (!a.IsLoopback() || !own.IsLoopback())
	})
}
