// Package typed reads values as people type them, in files and on the command line. The parsers of
// package ipvs stay strict, because they also read log entries, which every release must interpret alike.
package typed

import (
	"cmp"
	"encoding"
	"fmt"
	"math"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Bool reads true, yes or on, and false, no or off, in any letter case.
func Bool(s string) (value, ok bool) {
	switch strings.ToLower(s) {
	case "true", "yes", "on":
		return true, true
	case "false", "no", "off":
		return false, true
	}
	return false, false
}

// Off reports whether s is none, or a word for false.
func Off(s string) bool {
	on, ok := Bool(s)
	return ok && !on || strings.EqualFold(s, "none")
}

// Duration is time.ParseDuration with any letter case, and the units of systemd.time(7), as in "1 week 5min".
// M is minutes; see MayMeanMonths.
func Duration(s string) (time.Duration, error) { return time.ParseDuration(duration(s)) }

// WithUnit returns s with the unit of seconds if it is a bare whole number, and otherwise unchanged.
func WithUnit(s string) string {
	if _, err := strconv.ParseUint(s, 10, 32); err == nil {
		return s + "s"
	}
	return s
}

// Seconds is ipvs.ParseSeconds with the forms of Duration.
func Seconds(s string) (ipvs.Seconds, error) { return ipvs.ParseSeconds(duration(s)) }

var (
	quantity = lazy.MustCompile(`([0-9.]+) *([a-zµμ]+) *`)
	units    = map[string]string{
		"nsec": "ns", "usec": "us", "msec": "ms", "sec": "s", "secs": "s", "second": "s", "seconds": "s",
		"min": "m", "mins": "m", "minute": "m", "minutes": "m", "hr": "h", "hrs": "h", "hour": "h", "hours": "h",
	}
	// longUnits are those that time.ParseDuration lacks, with systemd's lengths.
	longUnits = map[string]time.Duration{
		"d": day, "day": day, "days": day, "w": 7 * day, "week": 7 * day, "weeks": 7 * day,
		"month": year / 12, "months": year / 12, "y": year, "year": year, "years": year,
	}
	capitalM = lazy.MustCompile(`(\d *)M([^a-zA-Z]|$)`)
)

const (
	day  = 24 * time.Hour
	year = 365*day + day/4
)

// MayMeanMonths reports whether a duration has the unit M and no other capital, so that systemd would read months.
func MayMeanMonths(s string) bool {
	rest := capitalM().ReplaceAllString(s, "$2")
	return rest != s && rest == strings.ToLower(rest)
}

// duration returns s in the units of time.ParseDuration, or unchanged if it is no duration.
func duration(s string) string {
	if len(s) > 64 {
		return s
	}
	text := quantity().ReplaceAllStringFunc(strings.ToLower(s), func(part string) string {
		match := quantity().FindStringSubmatch(part)
		number, unit := match[1], cmp.Or(units[match[2]], match[2])
		// A count of seconds keeps the fraction exact.
		count, err := time.ParseDuration(number + "s")
		if seconds := longUnits[unit] / time.Second; seconds > 0 && err == nil && count < math.MaxInt64/seconds {
			return (count * seconds).String()
		}
		return number + unit
	})
	if _, err := time.ParseDuration(text); err != nil {
		return s
	}
	return text
}

// Service is ipvs.ParseServiceKey with the protocol in any letter case, the forms of Host, and spaces after the
// commas of a port list.
func Service(s string) (ipvs.ServiceKey, error) {
	if scheme, rest, ok := strings.Cut(s, "://"); ok {
		host, err := Host(strings.ReplaceAll(rest, ", ", ","))
		if err != nil {
			return ipvs.ServiceKey{}, err
		}
		s = strings.ToLower(scheme) + "://" + host
	}
	return ipvs.ParseServiceKey(s)
}

// Flag is ipvs.ParseFlag in any letter case, with underscores for dashes, and with ipvsadm's "ops".
func Flag(s string) (ipvs.Flags, error) {
	if strings.EqualFold(s, "ops") {
		return ipvs.OnePacket, nil
	}
	return ipvs.ParseFlag(strings.ReplaceAll(strings.ToLower(s), "_", "-"))
}

// forwards holds the names that keepalived, ipvsadm and ldirectord have for the forwarding methods.
var forwards = map[string]string{
	"nat": "masq", "masquerading": "masq",
	"dr": "droute", "route": "droute", "gate": "droute", "gatewaying": "droute",
	"tun": "tunnel", "ipip": "tunnel",
}

// Unmarshal reads s into to, like its UnmarshalText. It also takes the forms of Duration and Service, other
// programs' names for the forwarding methods, and words in any letter case.
func Unmarshal(to encoding.TextUnmarshaler, s string) (err error) {
	if err = to.UnmarshalText([]byte(s)); err == nil {
		return nil
	}
	word := strings.ToLower(s)
	switch to := to.(type) {
	case *ipvs.ServiceKey:
		*to, err = Service(s)
		return err
	case *ipvs.Seconds, *ipvs.Duration:
		return to.UnmarshalText([]byte(duration(s)))
	case *ipvs.Checksum:
		if on, ok := Bool(s); ok {
			word = map[bool]ipvs.Checksum{false: ipvs.NoCsum, true: ipvs.Csum}[on].String()
		}
	case *ipvs.Forward:
		word = cmp.Or(forwards[word], word)
	}
	if to.UnmarshalText([]byte(word)) == nil {
		return nil
	}
	return err // it quotes what was typed
}

// Server reads ADDRESS:PORT, or an address alone, which gets port.
func Server(s string, port uint16) (netip.AddrPort, error) {
	host, err := Host(s)
	if err != nil {
		return netip.AddrPort{}, err
	}
	addr, err := netip.ParseAddr(unbracketed(host))
	if err != nil {
		return ipvs.ParseAddrPort(host)
	}
	if i := strings.LastIndexByte(s, ':'); i > 0 && unbracketed(host) == s {
		_, noAddress := netip.ParseAddr(s[:i])
		if _, noPort := strconv.ParseUint(s[i+1:], 10, 16); noAddress == nil && noPort == nil {
			return netip.AddrPort{}, fmt.Errorf(`%q may or may not end with a port; write "[%s]%s" or "[%s]"`, s, s[:i], s[i:], s)
		}
	}
	return netip.AddrPortFrom(addr, port), nil
}

// NoService says that t lacks the service k, and names the port list that was probably meant.
func NoService(t ipvs.Table, k ipvs.ServiceKey) string {
	for list := range t.Lists() {
		for _, p := range k.Protocols() {
			if list.Covers(p, netip.AddrPortFrom(k.Addr, k.PortRanges()[0].First)) {
				return fmt.Sprintf("no virtual service %s; did you mean %s?", k, list)
			}
		}
	}
	return fmt.Sprintf("no virtual service %s", k)
}
