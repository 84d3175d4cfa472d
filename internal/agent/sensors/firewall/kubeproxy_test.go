package firewall

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestKubeProxy(t *testing.T) {
	now := time.Now()
	for _, tt := range []struct {
		name        string
		before      time.Time
		runs, fault bool
	}{
		{"twice", now.Add(-30 * time.Second), true, true},
		{"once", time.Time{}, true, false},
		{"long ago", now.Add(-time.Hour), true, false},
		{"another program", now.Add(-30 * time.Second), false, false},
	} {
		r := reconcile.Restored{Service: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80")), Last: now, Before: tt.before}
		f := kubeProxy(r, now, func() bool { return tt.runs })
		if (f != nil) != tt.fault || f != nil && !strings.Contains(f.Remedy, "10.9.0.100/32, to ipvs.excludeCIDRs of kube-proxy, also 127.255.255.255/32") {
			t.Errorf("%s: %+v", tt.name, f)
		}
	}
}
