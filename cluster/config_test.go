package cluster

import (
	"net/netip"
	"strings"
	"testing"
)

func TestConfigIsChecked(t *testing.T) {
	good := newBed(t, 1).config(1, 1)
	fsm := &list{}
	good.FSM, good.Applied = fsm, fsm.applied
	tests := []struct {
		name   string
		change func(*Config)
		want   string
	}{
		{"name", func(c *Config) { c.Cluster = "" }, "cluster name"},
		{"node", func(c *Config) { c.Node = strings.Repeat("x", 64) }, "node name"},
		{"address", func(c *Config) { c.Address = netip.IPv4Unspecified() }, "unicast"},
		{"port", func(c *Config) { c.Port = 70000 }, "port 70000"},
		{"gossip port", func(c *Config) { c.GossipPort = c.Port }, "gossip port"},
		{"expect", func(c *Config) { c.Expect = 8 }, "expect 8"},
		{"join", func(c *Config) { c.Join = []string{"10.9.0.300"} }, `peer "10.9.0.300"`},
		{"profile", func(c *Config) { c.Profile.Election = 1 }, "timing election: 1ns: must be at least heartbeat, 200ms"},
		{"machine", func(c *Config) { c.FSM = nil }, "state machine"},
		{"largest command", func(c *Config) { c.MaxCommand = 1 << 20 }, "largest command of 1048576 bytes: must be 0 to 327680"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := good
			tt.change(&c)
			if _, err := New(c); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
		})
	}
}
