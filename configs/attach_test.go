package configs

import (
	"strings"
	"testing"
	"time"
)

func TestAttach(t *testing.T) {
	const head, both = "cluster: {name: lb, address: 10.9.0.11, expect: 1}\nvip: ", "run: [/vip, attach], verify: [/vip, verify]"
	c, err := Parse([]byte(head+"{interface: eth0, attach: {"+both+"}}"), "c.yaml")
	if a := c.VIP.Attach; err != nil || !a.On() || a.Timeout != 90*time.Second || len(c.Commands()) != 2 {
		t.Errorf("%+v with the commands %v, %v", a, c.Commands(), err)
	}
	for vip, says := range map[string]string{
		"{interface: eth0, attach: {run: [/vip]}}":                       "vip.attach: needs verify",
		"{interface: eth0, attach: {verify: [/vip]}}":                    "vip.attach: needs run",
		"{interface: eth0, attach: {run: [/vip], verify: [/vip]}}":       "vip.attach.verify: is the same as run",
		"{interface: eth0, attach: {run: [vip], verify: [/vip, check]}}": "absolute",
		"{interface: eth0, attach: {" + both + ", timeout: 1h}}":         "vip.attach.timeout",
		"{attach: {" + both + "}}":                                       "vip.attach: needs vip.interface",
	} {
		if _, err := Parse([]byte(head+vip), "c.yaml"); err == nil || !strings.Contains(err.Error(), says) || strings.Count(err.Error(), "c.yaml:") != 1 {
			t.Errorf("%s: %v; want only %q", vip, err, says)
		}
	}
}
