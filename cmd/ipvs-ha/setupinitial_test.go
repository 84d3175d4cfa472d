package main

import (
	"fmt"
	"testing"
)

func TestSetupPassesInitialVIPsOn(t *testing.T) {
	c := newCLI(t)
	_, one, out := c.setUp("--interface", "lo", "--others", "10.9.0.12", "--keep", "--initial-vip", "10.9.0.100, 10.9.0.101/24", "--initial-vip", "2001:db8::1")
	_, two, _ := c.setUp(printed(t, out, false)...)
	_, witness, _ := c.setUp(append(printed(t, out, false), "--witness")...)
	const list = "[10.9.0.100/32 10.9.0.101/24 2001:db8::1/128] "
	c.want("the lists", list+list+"[]", fmt.Sprint(one.VIP.Initial, two.VIP.Initial, witness.VIP.Initial))
}
