package configs

import (
	"strings"
	"testing"
	"time"
)

func TestFailback(t *testing.T) {
	for _, c := range []struct {
		role, value, problem string
		want                 time.Duration
	}{
		{"director", "30s", "", 30 * time.Second},
		{"director", "30", "", 30 * time.Second},
		{"director", "Off", "", 0},
		{"witness", "off", "", 0},
		{"witness", "30s", "a witness never has the VIPs", 0},
		{"director", "true", "such as 30s", 0},
		{"director", "0", "write off", 0},
		{"director", "10ms", "is not from 1s", 0},
		{"director", "[30s]", "a single value", 0},
	} {
		cfg, err := Parse([]byte("node: a\nrole: "+c.role+"\ncluster: {name: lb, address: 10.0.0.1, join: [10.0.0.2], failback: "+c.value+"}\n"), "config.yaml")
		if (err == nil) != (c.problem == "") || err != nil && !strings.Contains(err.Error(), c.problem) || err == nil && cfg.Cluster.Failback != c.want {
			t.Errorf("%s, %s: %v, %v; want %v, %q", c.role, c.value, cfg.Cluster.Failback, err, c.want, c.problem)
		}
	}
}
