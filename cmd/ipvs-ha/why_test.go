package main

import (
	"strings"
	"testing"
)

func TestWhy(t *testing.T) {
	c := newCLI(t)
	for _, tt := range []struct {
		args string
		code int
		want string
	}{
		{"10.9.0.51 tcp://10.9.0.100:80", exitOK, `tcp://10.9.0.100:80 (web)
  d2 has 10.9.0.100
cause: 10.9.0.21:80 has weight 0
  remedy: set another one

attention: connections of the client may be missing: the kernel has too many connections
`},
		{"10.9.0.51", exitOK, "d2 has no connection of 10.9.0.51; name a service to learn more: ipvs-ha why 10.9.0.51 SERVICE\n"},
		{"10.9.0.51 tcp://10.9.0.100:80 -o json", exitOK, `"code": "weight-0"`},
		{"10.9.0.51 10.9.0.100:80", exitOK, "tcp://10.9.0.100:80 (web)"},
		{"client", exitUsage, `client "client": must be an IP address`},
		{"10.9.0.51 -o table", exitUsage, "must be text, json or yaml"},
	} {
		out, errOut, code := c.run("", append([]string{"why"}, strings.Fields(tt.args)...)...)
		if code != tt.code || !strings.Contains(out+errOut, tt.want) {
			t.Errorf("why %s: exit %d\n%s%swant %d\n%s", tt.args, code, out, errOut, tt.code, tt.want)
		}
	}
}
