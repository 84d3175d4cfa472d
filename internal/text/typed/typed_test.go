package typed

import (
	"encoding"
	"fmt"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestUnmarshal(t *testing.T) {
	type value interface {
		encoding.TextUnmarshaler
		fmt.Stringer
	}
	for _, tt := range []struct {
		to       value
		in, want string
	}{
		{new(ipvs.Forward), "NAT", "masq"},
		{new(ipvs.Forward), "dr", "droute"},
		{new(ipvs.Forward), "Route", "droute"},
		{new(ipvs.Forward), "TUN", "tunnel"},
		{new(ipvs.Forward), "FNAT", `unknown forwarding method "FNAT"`},
		{new(ipvs.TunnelType), "GUE", "gue"},
		{new(ipvs.FailOpen), "Never", "never"},
		{new(ipvs.ServiceKey), "TCP://[2001:DB8::1]:80", "tcp://[2001:db8::1]:80"},
		{new(ipvs.ServiceKey), "UDP://10.9.0.300:53", `service "udp://10.9.0.300:53": "10.9.0.300:53" is not`},
		{new(ipvs.Seconds), "1d", "24h"},
		{new(ipvs.Seconds), "1D 12H", "36h"},
		{new(ipvs.Seconds), "0.1d", "144m"},
		{new(ipvs.Seconds), "5 min", "5m"},
		{new(ipvs.Seconds), "-1d", `duration "-24h0m0s" is negative`},
		{new(ipvs.Seconds), "213504d", `duration "213504d": must be`}, // 25 minutes, if it overflowed
		{new(ipvs.Seconds), "1 5m", `duration "1 5m": must be`},
		{new(ipvs.Seconds), "1 Fortnight", `duration "1 Fortnight": must be`},
		{new(ipvs.Seconds), "1week  2days", "216h"},
		{new(ipvs.Seconds), "1y 12month", "17532h"},
		{new(ipvs.Seconds), "5M", "5m"},
		{new(ipvs.Duration), "2000 usec", "2ms"},
		{new(ipvs.Duration), "500MS", "500ms"},
	} {
		err := Unmarshal(tt.to, tt.in)
		if err == nil && tt.to.String() != tt.want || err != nil && !strings.HasPrefix(err.Error(), tt.want) {
			t.Errorf("%q: got %s, %v; want %s", tt.in, tt.to, err, tt.want)
		}
		if tt.to.UnmarshalText([]byte(tt.in)) == nil {
			t.Errorf("%q is valid in a log entry, which older members refuse", tt.in)
		}
	}
}

func TestServer(t *testing.T) {
	for in, want := range map[string]string{
		"10.9.0.21":        "10.9.0.21:443",
		"10.9.0.21:0":      "10.9.0.21:0",
		"2001:db8::21":     "[2001:db8::21]:443",
		"2001:db8::1:a":    "[2001:db8::1:a]:443",
		"[2001:db8::1:80]": "[2001:db8::1:80]:443",
		"[2001:db8::1]:80": "[2001:db8::1]:80",
		"2001:db8::1:80":   `"2001:db8::1:80" may or may not end with a port; write "[2001:db8::1]:80" or "[2001:db8::1:80]"`,
		"10.9.0.21:":       `"10.9.0.21:" is not ADDRESS:PORT or [IPv6]:PORT: port "" is not a number from 0 to 65535`,
	} {
		addr, err := Server(in, 443)
		got := addr.String()
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%q: got %s, want %s", in, got, want)
		}
	}
}
